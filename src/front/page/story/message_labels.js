// @ts-check
// The short label and the colour of a message in the picture.
//
// A message has one name, which `model/recording/message_text.rs` gives it: "a request for a vote for term 2". Where
// that is too long, a label leaves out words of the name, and adds none: "vote? term 2".

import { say } from "../base/words.js";
import { ballotOf, isHeartbeat, isRejection } from "../recording/traffic.js";

/** @import { Message } from "../recording/traffic.js" */

const RESPONSE_TYPES = ["heartbeat-ack", "probe-ack", "append-ack", "vote-ack", "snapshot-ack", "read-at"];

/** `copyLabel` labels a copy by its content, where that is known. @param {Message} message @returns {string} */
export function messageLabel(message) {
  const { type = "", count = 0, commit = 0, stored, caption, label, text } = message;
  const ballot = ballotOf(message);

  if (ballot) return ballotLabel(ballot);
  if (isHeartbeat(message)) return say("heartbeat");
  if (isRejection(message)) return say("rejection");
  if (typeof stored === "number") return say("confirmation");

  const commitIndex = say("commit index {index}", { index: commit });
  /** @type {Record<string, string | undefined>} */
  const labels = {
    "heartbeat-ack": say("answer to a heartbeat"),
    append: count > 0 ? say("copy") : commitIndex,
    "install-snapshot": say("snapshot"),
    "read-index": say("commit index?"),
    "read-at": commitIndex,
  };
  return labels[type] ?? caption ?? label ?? text;
}

/** @param {{kind: string, term: number, isRequest: boolean, isGranted: boolean}} ballot */
function ballotLabel({ kind, term, isRequest, isGranted }) {
  const isPreVote = kind === "pre-vote";

  if (kind === "ping") return isRequest ? say("ping") : say("answer to a ping");
  if (isRequest) return isPreVote ? say("pre-vote? term {term}", { term }) : say("vote? term {term}", { term });
  if (!isGranted) return say("refusal");

  return isPreVote ? say("pre-vote") : say("vote, term {term}", { term });
}

/** Labels a message from which its receiver learns a term. @param {Message} message */
export function labelWithTerm(message) {
  const label = messageLabel(message);
  const { term } = message;

  return term === undefined || ballotOf(message) ? label : `${label}, ${say("term {term}", { term })}`;
}

/** Returns whether a message asks, accepts or refuses. @param {Message} message @returns {"ask" | "yes" | "no"} */
export function messageTone(message) {
  const { type = "", granted } = message;

  if (isRejection(message) || (type === "vote-ack" && !granted)) return "no";
  return RESPONSE_TYPES.includes(type) ? "yes" : "ask";
}
