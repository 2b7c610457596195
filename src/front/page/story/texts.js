// @ts-check
// Nodes, keys, values and requests in the sentences and labels of a story.

import { plural } from "../base/format.js";
import { LANGUAGE, say } from "../base/words.js";

/** @import { NoEffect } from "../recording/values.js" */

/** The longest key or value in a sentence or a label. */
const MAX_SHOWN = 16;

export const LISTS = new Intl.ListFormat(LANGUAGE === "fr" ? "fr" : "en-GB");

/** Lists nodes by name, or counts them if they are many. @param {string[]} ids */
export function names(ids) {
  const sorted = [...new Set(ids)].sort((one, other) => one.localeCompare(other, "en", { numeric: true }));
  return sorted.length > 4 ? plural(sorted.length, say("node"), say("nodes")) : LISTS.format(sorted);
}

/** Joins sentences, of which some may be empty. @param {...string} parts */
export function sentences(...parts) {
  return parts.filter(Boolean).join(" ");
}

/** Returns JSON text without the quotes of a string. A blank string keeps them, or nobody would see it. @param {string} json */
export function bareValue(json) {
  if (!json.startsWith('"')) return json;

  // The recording may have cut the closing quote.
  const content = json.endsWith('"') ? json.slice(1, -1) : json.slice(1);
  return content.trim() === "" ? json : content.replace(/\\(["\\])/g, "$1");
}

/** Leaves out the middle of a long text, because many values and keys differ only at their ends. @param {string} text */
export function abridged(text) {
  const letters = [...text];
  if (letters.length <= MAX_SHOWN) return text;

  const endLength = text.endsWith("…") ? 0 : MAX_SHOWN / 2;
  const beginning = letters.slice(0, MAX_SHOWN - endLength - 1);
  return [...beginning, "…", ...letters.slice(letters.length - endLength)].join("");
}

/**
 * Cuts a long text around the first place at which it differs from the others.
 * @param {string} text
 * @param {string[]} others
 * @param {number} most
 */
export function distinctPart(text, others, most) {
  const letters = [...text];
  if (letters.length <= most) return text;

  // A text that differs from its beginning must not hide the difference to a similar one.
  const shared = others.filter((other) => other !== text).map((other) => sharedLength(letters, [...other]));
  const place = Math.max(0, ...shared);
  if (place < most - 2) return `${letters.slice(0, most - 1).join("")}…`;

  const first = place - Math.floor((most - 2) / 2);
  if (first + most - 1 >= letters.length) return `…${letters.slice(1 - most).join("")}`;
  return `…${letters.slice(first, first + most - 2).join("")}…`;
}

/** @param {string[]} one @param {string[]} other */
function sharedLength(one, other) {
  const at = one.findIndex((letter, index) => letter !== other[index]);
  return at < 0 ? one.length : at;
}

/** Returns a value, or several siblings. @param {...string} values As JSON. */
export function plainValue(...values) {
  return values.map((json) => abridged(bareValue(json))).join(" | ");
}

/** Returns a write as in `name = Ann`. @param {{key?: string, value?: string}} write */
export function writeText({ key = "", value }) {
  const name = abridged(key);
  return value === undefined ? say("delete {key}", { key: name }) : `${name} = ${plainValue(value)}`;
}

/**
 * Returns a request as in `put name = Ann (if absent)`.
 * @param {{call: string, key: string, value?: string, level?: string, condition?: string}} request
 */
export function requestText({ call, key, value, level, condition = "" }) {
  /** @type {Record<string, string | undefined>} */
  const conditions = {
    absent: say("if absent"),
    present: say("if present"),
    version: say("if the version matches"),
    "other-version": say("if the version differs"),
  };
  const subject = call === "put" && value !== undefined ? writeText({ key, value }) : abridged(key);
  const demand = call === "get" && level !== "local" ? level : conditions[condition];

  return demand ? `${call} ${subject} (${demand})` : `${call} ${subject}`;
}

/** @param {NoEffect} reason */
export function noEffectText(reason) {
  const texts = {
    "condition-failed": say("condition failed"),
    "no-such-key": say("no such key"),
    repeated: say("idempotency key used"),
  };
  return texts[reason];
}
