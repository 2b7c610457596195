// @ts-check
// Makes the arrows of the space-time diagram of our own nodes, so that it reads like the sequence diagram of
// `cluster save`. Each operation becomes two arrows of one client, and each arrow has the caption from the recording.

import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { timestampOf } from "../recording/happenings.js";
import { StaleReads } from "../recording/stale.js";
import { isWrite } from "../recording/traffic.js";

/** @import { Happening } from "../recording/happenings.js" */
/** @import { Recording } from "../recording/recording.js" */
/** @import { Message, Operation } from "../recording/traffic.js" */
/** @import { Row } from "./diagram_loops.js" */

/**
 * The arrows of a client have their `operation`. The response to a stale read has the write that it has `missed`.
 * @typedef {Message & Row & {operation?: Operation, missed?: Operation}} Arrow
 */

/** A heartbeat may be idle, and so may the ping of a leader. */
const KINDS_WITH_IDLE = ["heartbeats", "elections"];

/** An idle message can cause these events, and is then part of the story. */
const REACTIONS = ["following", "stepped-down"];

/** @param {Operation} operation */
export function isSuccessfulWrite(operation) {
  return isWrite(operation) && operation.outcome === "done";
}

/**
 * A request and its response fold only together, so that no response is drawn without its request.
 * @param {Operation} operation
 * @param {Recording} recording
 * @param {Operation | undefined} missed
 * @returns {Arrow[]}
 */
function operationArrows(operation, { lateResponses }, missed) {
  const { node = "", invoked, invokedUs, ended, endedUs, status, text, request = text, response = text } = operation;
  const client = say("client");
  const fate = status && lateResponses.get(invoked) !== null ? "arrived" : "lost";
  const exchange = JSON.stringify([node, request, ended !== null && [response, fate], missed?.invoked]);

  /** @param {string} from @param {string} to @param {string} label @param {number} t @param {number} [nowUs] */
  const arrow = (from, to, label, t, nowUs) => {
    const times = { sent: t, arrives: t, sentUs: nowUs, arrivesUs: nowUs };
    const span = { began: invoked, beganUs: invokedUs, ended: t, endedUs: nowUs };
    const texts = { text: `${from} → ${to}: ${label}`, label, wording: label };
    const identity = isSuccessfulWrite(operation) ? undefined : `${from} ${exchange}`;

    return { from, to, kind: "clients", fate: "arrived", operation, identity, ...texts, ...times, ...span };
  };

  const arrows = [arrow(client, node, request, invoked, invokedUs)];
  if (ended === null) return arrows;

  return [...arrows, { ...arrow(node, client, response, ended, endedUs), fate, missed, isResponse: true }];
}

/** @param {Operation[]} operations @param {Recording} recording */
export function clientArrows(operations, recording) {
  const stale = new StaleReads(recording);

  return operations.flatMap((operation) => operationArrows(operation, recording, stale.missedWrite(operation)));
}

/**
 * Returns the idle messages that belong to the story: those that a step has a line for, those that have made a node
 * follow or step down, and the idle requests that have a response in the diagram.
 * @param {Message[]} messages
 * @param {Happening[]} happenings
 */
function messagesWithEffect(messages, happenings) {
  const arrived = messages.filter(({ fate }) => fate === "arrived").sort((one, other) => one.arrives - other.arrives);
  const byReceiver = Map.groupBy(arrived, ({ to }) => to);

  /** @param {string} node @param {number} t @param {(message: Message) => boolean} [isWanted] */
  const lastReceived = (node, t, isWanted = () => true) => {
    const received = byReceiver.get(node) ?? [];
    let at = firstWhere(received, ({ arrives }) => arrives > t) - 1;

    while (at >= 0 && !isWanted(received[at])) at -= 1;
    return received[at];
  };

  const numbers = new Set(happenings.map(({ number }) => number));
  const reported = messages.filter(({ number }) => number !== undefined && numbers.has(number));

  const reactions = happenings.filter(({ event }) => REACTIONS.includes(event));
  const causes = reactions.map((one) => lastReceived(one.node ?? "", timestampOf(one)));
  const effective = new Set([...reported, ...causes]);

  const responses = messages.filter((one) => one.isResponse && (effective.has(one) || !one.isIdle));
  for (const { from, to, kind, sent } of responses.filter(({ kind }) => KINDS_WITH_IDLE.includes(kind))) {
    effective.add(lastReceived(from, sent, (one) => one.from === to && one.kind === kind && !one.isResponse));
  }
  return effective;
}

/**
 * Terms and numbers may differ between repeats. The entries that a message carries or confirms may not.
 * @param {Message} message
 * @param {string | undefined} outcome What a step has said about it.
 */
function messageIdentity(message, outcome) {
  const { from, to, type, fate, pre, granted, rejection, stored, count, entries, writes } = message;

  return JSON.stringify([from, to, type, fate, outcome, pre, granted, rejection, stored, count, entries, writes]);
}

/**
 * Returns the arrows between nodes, and apart from them the idle heartbeats, which the diagram only counts.
 * @param {Message[]} messages
 * @param {Happening[]} happenings
 * @param {number} end A message that arrives later is in flight.
 */
export function nodeArrows(messages, happenings, end) {
  const withEffect = messagesWithEffect(messages, happenings);
  const outcomes = new Map(happenings.map(({ number, outcome }) => [number, outcome]));

  /** @type {Arrow[]} */
  const arrows = [];
  const heartbeats = [];

  for (const message of messages) {
    const { kind, number, sent, sentUs, arrives, arrivesUs, text, caption = text } = message;
    const isIdle = Boolean(message.isIdle) && !withEffect.has(message);
    if (isIdle && kind === "heartbeats") {
      heartbeats.push(message);
      continue;
    }

    const outcome = number === undefined ? undefined : outcomes.get(number);
    const identity = messageIdentity(message, arrives > end ? "in flight" : outcome);
    const label = number === undefined ? caption : `[${number}] ${caption}`;
    const row = { identity, began: sent, beganUs: sentUs, ended: arrives, endedUs: arrivesUs, wording: caption };

    arrows.push({ ...message, ...row, isIdle, label, term: message.forTerm ?? message.term });
  }
  return { arrows, heartbeats };
}

/**
 * With `async`, a leader does not wait for its followers. But in running time, they can be faster than its response,
 * which then looks like a quorum. So this moves each delivered OK up, past the messages between nodes.
 * @param {Arrow[]} ofClients
 * @param {Arrow[]} ofNodes
 * @param {number[]} landmarks The times of faults and changes of leader. An OK passes neither these nor a client's arrow.
 * @returns {Arrow[]}
 */
export function withEarlyResponses(ofClients, ofNodes, landmarks) {
  const barriers = [...landmarks, ...ofClients.map(({ sent }) => sent)].sort((one, other) => one - other);
  const arrivals = ofNodes.toSorted((one, other) => one.arrives - other.arrives);

  return ofClients.map((arrow) => {
    const { operation, isResponse, fate, sent } = arrow;
    if (!operation || !isSuccessfulWrite(operation) || !isResponse || fate !== "arrived") return arrow;

    const barrier = barriers[firstWhere(barriers, (t) => t >= sent) - 1];
    const first = arrivals[firstWhere(arrivals, ({ arrives }) => arrives > barrier)];
    if (!first || first.arrives > sent) return arrow;

    // Timestamps are whole numbers, so nothing else has this one.
    const t = first.arrives - 0.5;
    const nowUs = arrow.sentUs === undefined ? undefined : first.arrivesUs;
    return { ...arrow, sent: t, arrives: t, sentUs: nowUs, arrivesUs: nowUs };
  });
}
