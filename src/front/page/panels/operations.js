// The operations of clients in "What happened". They must not push faults, elections and losses out of sight. So a long
// series of them, and the earlier ones of many, are only counted above the list, until the user asks for them.

import { NUMBERS, plural } from "../base/format.js";
import { say } from "../base/words.js";
import { store } from "../recording/store.js";
import { plainValue, requestText } from "../story/texts.js";

/** @import { Recording } from "../recording/recording.js" */

/** The list has at most this many operations. A longer series is only counted. */
const MAX_OPERATIONS = 15;

/** The same once the user has asked for all, and for those of steps: a script types them faster than a series ends. */
const MAX_ASKED_OPERATIONS = 500;

/** A pause of this many microseconds ends a series. */
const SERIES_PAUSE = 2e6;

/** Names a version by its entry, as the picture does. The diagram of messages has the whole version. @param {any} operation */
function exchangeText(operation) {
  const { call, value, version, outcome, text } = operation;
  if (!store.isBuiltIn || !version || outcome !== "done") return text;

  const answer = call === "get" && value !== undefined ? `→ ${plainValue(value)}` : "✓";
  return `${requestText(operation)} ${answer} (${say("entry #{index}", { index: version.index })})`;
}

/** @param {any} operation */
export function listedText(operation) {
  return exchangeText(operation) + (operation.missed ? ` ⚠ ${say("stale read")}` : "");
}

/**
 * Chooses the operations that get a row. Also returns whether the cluster has had a long series of them.
 * @param {any[]} begun In the order of their beginnings.
 * @param {boolean} listsAll Whether the user has asked for those that are only counted.
 */
export function chooseOperations(begun, listsAll) {
  const stepped = begun.filter((one) => one.invokedUs !== undefined);
  const operations = begun.filter((one) => one.invokedUs === undefined);

  const single = [];
  let first = 0;
  for (let next = 1; next <= operations.length; next++) {
    if (operations[next]?.invoked - operations[next - 1].invoked < SERIES_PAUSE) continue;

    if (next - first <= MAX_OPERATIONS) single.push(...operations.slice(first, next));
    first = next;
  }

  const latest = listsAll ? operations.slice(-MAX_ASKED_OPERATIONS) : single.slice(-MAX_OPERATIONS);
  return { chosen: [...latest, ...stepped.slice(-MAX_ASKED_OPERATIONS)], isLoaded: single.length < operations.length };
}

/** Returns the line for the operations without a row; it is empty if there are none. @param {any[]} unlisted @param {Recording} recording */
export function unlistedText(unlisted, recording) {
  if (unlisted.length === 0) return "";

  const count = (outcome) => unlisted.filter((one) => one.outcome === outcome).length;
  const [refused, unknown] = [count("refused"), count("unknown")];
  const operations = plural(unlisted.length, say("operation"), say("operations"));

  const parts = [say("Not listed: {operations} since {time}", { operations, time: recording.clock(unlisted[0].invoked, 0) })];
  if (refused > 0) parts.push(say("{count} refused", { count: NUMBERS.format(refused) }));
  if (unknown > 0) parts.push(say("{count} unknown", { count: NUMBERS.format(unknown) }));
  return parts.join(", ");
}
