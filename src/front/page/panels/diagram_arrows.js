// @ts-check
// Prepares a period of a recording of our own nodes for the space-time diagram, so that it reads like the sequence diagram
// of `cluster save`. Each operation becomes two arrows of one client, and each arrow has the caption from the recording.

import { say } from "../base/words.js";
import { happeningsUntil, timestampOf } from "../recording/happenings.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { Message, Operation } from "../recording/traffic.js" */

/** @typedef {{began: number, ended: number}} Span */

/** @param {Operation} operation @param {Recording} recording @returns {Message[]} */
function clientArrows(operation, { lostResponses }) {
  const { node = "", invoked, invokedUs, ended, endedUs, status, text, request, response = text } = operation;
  const client = say("client");

  /** @param {string} from @param {string} to @param {string} label @param {number} t @param {number} [nowUs] */
  const arrow = (from, to, label, t, nowUs) => {
    const times = { sent: t, arrives: t, sentUs: nowUs, arrivesUs: nowUs };
    return { from, to, kind: "clients", fate: "arrived", text: `${from} → ${to}: ${label}`, label, ...times };
  };

  const arrows = [arrow(client, node, request ?? text, invoked, invokedUs)];
  if (ended === null) return arrows;

  const fate = status && !lostResponses.has(invoked) ? "arrived" : "lost";
  return [...arrows, { ...arrow(node, client, response, ended, endedUs), fate }];
}

/** @param {Message} message @param {boolean} isIdle @returns {Message} */
function withLabel(message, isIdle) {
  const { number, caption } = message;
  if (isIdle || !caption) return { ...message, isIdle, label: undefined };

  return { ...message, isIdle, label: number === undefined ? caption : `[${number}] ${caption}` };
}

/** A heartbeat is not idle if a step has a line for it, or for its response. @param {Message[]} messages @param {Recording} recording */
function labelledMessages(messages, { steps }) {
  const numbers = new Set(steps.map(({ number }) => number));
  const isReported = (/** @type {Message} */ { number }) => number !== undefined && numbers.has(number);

  const responses = messages.filter((one) => one.isIdle && one.isResponse && isReported(one));
  const exchanges = new Set(responses.map(({ from, to, sentUs }) => `${to} ${from} ${sentUs}`));
  const hasReportedResponse = (/** @type {Message} */ { from, to, arrivesUs, isResponse }) =>
    !isResponse && exchanges.has(`${from} ${to} ${arrivesUs}`);

  return messages.map((one) => withLabel(one, Boolean(one.isIdle) && !isReported(one) && !hasReportedResponse(one)));
}

/** Returns the sentences beside the diagram. An ordinary arrival needs none. @param {Recording} recording @param {number} from @param {number} to */
function sentencesBetween(recording, from, to) {
  const happenings = happeningsUntil(recording, to, []).filter((one) => timestampOf(one) >= from);
  const told = happenings.filter(({ event, number, why }) => event !== "listening" && (number === undefined || why));

  return told.map((one) => ({ ...one, t: timestampOf(one), text: `${one.node ?? ""} ${one.text}`.trim() }));
}

/**
 * @template {{from: number, to: number, operations: Operation[]}} Part
 * @param {Part} part A result of `Recording.period`.
 * @param {Recording} recording
 * @param {Span[]} [readSpans] Leaves out the reads that begin at other times: those with which a lesson checks the nodes.
 */
export function withArrows(part, recording, readSpans) {
  const { from, to } = part;
  const open = [...recording.requests.values()].filter(({ invoked }) => from <= invoked && invoked <= to);
  const isWanted = (/** @type {Operation} */ { call, invoked }) =>
    call !== "get" || !readSpans || readSpans.some(({ began, ended }) => began <= invoked && invoked < ended);
  const ofClients = [...part.operations, ...open].filter(isWanted).flatMap((one) => clientArrows(one, recording));

  // A message that was in flight at the beginning of the period has its effect in it.
  const ofNodes = recording.sentBetween(0, to).filter(({ arrives }) => arrives >= from);
  const messages = [...labelledMessages(ofNodes, recording), ...ofClients.filter(({ sent }) => sent <= to)];
  messages.sort((one, other) => one.sent - other.sent);

  return { ...part, hasCaptions: true, messages, operations: [], story: sentencesBetween(recording, from, to) };
}
