// Numbers, time spans and long texts, in the language of the page.

import { LANGUAGE } from "./words.js";

export const NUMBERS = new Intl.NumberFormat(LANGUAGE);

const TENTHS = new Intl.NumberFormat(LANGUAGE, { minimumFractionDigits: 1, maximumFractionDigits: 1 });

/** French uses the singular for 0, too. */
const PLURALS = new Intl.PluralRules(LANGUAGE);

export function plural(count, one, many = `${one}s`) {
  return `${NUMBERS.format(count)} ${PLURALS.select(count) === "one" ? one : many}`;
}

/** Formats a time span in microseconds: `340 ms`, `2.1 s`, `3 min 5 s`. */
export function duration(micros) {
  const ms = Math.round(micros / 1000);
  if (ms < 1000) return `${ms} ms`;
  if (ms < 60_000) return `${TENTHS.format(ms / 1000)} s`;
  return `${Math.floor(ms / 60_000)} min ${Math.floor((ms / 1000) % 60)} s`;
}

export function shortened(text, most) {
  return text.length > most ? `${text.slice(0, most - 1)}…` : text;
}
