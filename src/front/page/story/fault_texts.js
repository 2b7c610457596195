// @ts-check
// Says in a plain sentence what a fault does. A rare fault keeps the short description that the server has recorded.

import { duration } from "../base/format.js";
import { say } from "../base/words.js";
import { partsOf } from "../recording/links.js";
import { LISTS, names } from "./texts.js";

/** @import { Fault } from "../recording/recording.js" */

/** @param {Fault | undefined} fault @param {string[]} ids All nodes. @param {string} what */
export function faultBeginningText(fault, ids, what) {
  return (fault && plainFaultText(fault, ids)) || say("A fault is injected — {what}.", { what });
}

/** @param {Fault | undefined} fault @param {string[]} ids @param {string} what */
export function faultEndText(fault, ids, what) {
  if (fault?.kind === "pause" && fault.struck.length === 1) return say("{node} resumes.", { node: fault.struck[0] });

  const way = fault?.links?.length && wayText(fault.links, ids);
  if (way)
    return say("The fault that affected {messages} is healed.", { messages: `${affectedMessages(fault)} ${way}` });

  return say("This fault is healed — {what}.", { what });
}

/** @param {Fault} fault @param {string[]} ids */
function plainFaultText(fault, ids) {
  const { kind, struck, links = [] } = fault;
  if (kind === "pause" && struck.length === 1)
    return say("{node} is paused and does not respond.", { node: struck[0] });
  if (links.length === 0) return "";

  const parts = partsOf(ids, [fault]).sort((one, other) => one.length - other.length);
  if (parts.length === 2) {
    return say("A network partition separates {nodes} from {others}.", {
      nodes: names(parts[0]),
      others: names(parts[1]),
    });
  }

  const way = wayText(links, ids);
  return way ? linkEffectText(fault, `${affectedMessages(fault)} ${way}`) : "";
}

/** @param {Fault} fault */
function affectedMessages({ only = [] }) {
  /** @type {Record<string, string | undefined>} */
  const texts = {
    replicate: say("replication messages"),
    heartbeats: say("the heartbeats"),
    votes: say("election messages"),
    snapshots: say("the snapshots"),
    reads: say("the messages for reads"),
  };
  return only.length === 0 ? say("the messages") : LISTS.format(only.map((kind) => texts[kind] ?? kind));
}

/** Names links if a few words can. @param {{from: string, to: string}[]} links @param {string[]} ids */
function wayText(links, ids) {
  const senders = [...new Set(links.map((link) => link.from))];
  const receivers = [...new Set(links.map((link) => link.to))];
  if (links.length === senders.length * receivers.length) {
    return say("from {nodes} to {others}", { nodes: names(senders), others: names(receivers) });
  }

  const ends = [...new Set([...senders, ...receivers])];
  if (links.length !== ends.length * (ends.length - 1)) return "";
  return ends.length === ids.length ? say("between all nodes") : say("between {nodes}", { nodes: names(ends) });
}

/** @param {Fault} fault @param {string} messages */
function linkEffectText({ kind, cut, held, loss, delayMs, jitterMs, bytesPerSecond }, messages) {
  if (kind !== "links" || cut || loss === 100) return say("From now on, the network drops {messages}.", { messages });

  const effects = [loss, delayMs, bytesPerSecond].filter(Boolean);
  if (held && effects.length === 0) return say("From now on, the network holds back {messages}.", { messages });
  if (effects.length !== 1 || held || jitterMs) return "";

  if (loss) return say("From now on, the network drops {messages} with a probability of {loss} %.", { messages, loss });
  if (!delayMs) return say("From now on, {messages} have a bandwidth limit.", { messages });
  return say("From now on, {messages} are delayed by {time}.", { messages, time: duration(delayMs * 1000) });
}
