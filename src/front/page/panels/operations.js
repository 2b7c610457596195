// The operations of clients in "What happened". They must not push faults, elections and losses out of sight. So a long
// series of them is only counted, in one line above the list. The diagram of messages has each of them.

import { NUMBERS } from "../base/format.js";
import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { store } from "../recording/store.js";
import { plainValue, requestText } from "../story/texts.js";

/** @import { Recording } from "../recording/recording.js" */

/** The list has at most this many operations. A longer series is only counted. */
const MAX_OPERATIONS = 15;

/** The same for those of steps, which are never counted: a script types them faster than a series ends. */
const MAX_STEPPED_OPERATIONS = 500;

/** A pause of this many microseconds ends a series. */
const SERIES_PAUSE = 2e6;

/** Names a version by its entry, as the picture does. The diagram of messages has the whole version. @param {any} operation */
export function listedText(operation) {
  const { call, value, version, outcome, text } = operation;
  if (!store.isBuiltIn || !version || outcome !== "done") return text;

  const answer = call === "get" && value !== undefined ? `→ ${plainValue(value)}` : "✓";
  return `${requestText(operation)} ${answer} (${say("entry #{index}", { index: version.index })})`;
}

/**
 * Parts the operations up to `t` into those that get a row, and those that are only counted.
 * @param {any[]} all In the order of their beginnings.
 * @param {number} t
 */
export function foldOperations(all, t) {
  const begun = all.slice(0, firstWhere(all, (one) => one.invoked > t));
  const stepped = begun.filter((one) => one.invokedUs !== undefined);
  const operations = begun.filter((one) => one.invokedUs === undefined);

  const end = operations.length;
  const single = [];
  const folded = { since: Infinity, done: 0, refused: 0, unknown: 0 };

  let first = 0;
  for (let next = 1; next <= end; next++) {
    if (next < end && operations[next].invoked - operations[next - 1].invoked < SERIES_PAUSE) continue;

    const series = operations.slice(first, next);
    first = next;
    if (series.length <= MAX_OPERATIONS) {
      single.push(...series);
      continue;
    }
    folded.since = Math.min(folded.since, series[0].invoked);
    for (const { outcome } of series) folded[outcome] += 1;
  }
  return { single: [...single.slice(-MAX_OPERATIONS), ...stepped.slice(-MAX_STEPPED_OPERATIONS)], folded };
}

/**
 * Returns the line for the operations that are only counted; it is empty if there are none.
 * @param {ReturnType<typeof foldOperations>["folded"]} folded
 * @param {Recording} recording
 */
export function foldedText({ since, done, refused, unknown }, recording) {
  const total = done + refused + unknown;
  if (total === 0) return "";

  const parts = [say("{count} operations since {time}", { count: NUMBERS.format(total), time: recording.clock(since, 0) })];
  if (refused > 0) parts.push(say("{count} refused", { count: NUMBERS.format(refused) }));
  if (unknown > 0) parts.push(say("{count} unknown", { count: NUMBERS.format(unknown) }));
  return parts.join(", ");
}
