// @ts-check
// Lists what has happened in causal order: events, requests and responses. While time does not run, the list also has the
// lines of each step, which are facts and the outcomes of messages.
//
// Records arrive late, so their own order says little. Each has a timestamp from the moment of its cause, which is `at`
// here (`model/recording/timestamps.rs`).

import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";

/** @import { Recording } from "./recording.js" */
/** @import { Operation } from "./traffic.js" */

/**
 * `t` is a moment at which the picture shows it. `nowUs` is the virtual time, unless time ran.
 * @typedef {{t: number, at?: number, nowUs?: number, event: string, node?: string, text: string, hasFacts?: boolean,
 *   refusal?: string | null, number?: number, why?: string | null, operation?: Operation, term?: number,
 *   outcome?: string, fact?: {fact: string, term?: number, pre?: boolean, candidate?: string, refusal?: unknown}}} Happening
 */

/** How many events and lines a list looks at. Nodes that are cut off repeat theirs several times a second. */
const MAX_SEARCHED = 2000;

/** A simulated run has no timestamps. @param {Happening} happening */
export function timestampOf({ t, at }) {
  return at ?? t;
}

/** Whether it has happened while time was stopped or slow. @param {{nowUs?: number}} happening */
export function isStepped({ nowUs }) {
  return nowUs !== undefined;
}

/** @param {Happening[]} happenings In the order of their records. @param {number} t */
function latestUntil(happenings, t) {
  const end = firstWhere(happenings, (/** @type {Happening} */ one) => one.t > t);
  return happenings.slice(Math.max(0, end - MAX_SEARCHED), end);
}

/** @param {Operation} operation @returns {Happening[]} */
function requestAndResponse(operation) {
  const { node, invoked, invokedUs, ended, endedUs, request, outcome, text } = operation;
  const happenings = [];

  if (request) {
    const received = say("receives {request}", { request });
    happenings.push({ t: invoked, nowUs: invokedUs, event: "request", node, text: received, operation });
  }
  if (ended !== null) {
    happenings.push({ t: ended, nowUs: endedUs, event: `operation ${outcome}`, node, text, operation });
  }
  return happenings;
}

/**
 * Returns what has happened up to `t`, the oldest first.
 * @param {Recording} recording
 * @param {number} t
 * @param {Operation[]} operations Those that the list shall have.
 */
export function happeningsUntil(recording, t, operations) {
  const events = latestUntil(recording.told, t).filter((event) => !(event.hasFacts && isStepped(event)));
  const exchanges = operations.flatMap(requestAndResponse).filter((one) => one.t <= t);

  const all = [...events, ...latestUntil(recording.steps, t), ...latestUntil(recording.violations, t), ...exchanges];
  all.sort((one, other) => timestampOf(one) - timestampOf(other));

  // A request needs a line of its own only if something happens before its response.
  return all.filter((one, at) => one.event !== "request" || all[at + 1]?.operation !== one.operation);
}
