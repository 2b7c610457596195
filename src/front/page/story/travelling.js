// @ts-check
// The labels of the messages that are on their way while the time is stopped or slow.

import { say } from "../base/words.js";
import { ballotOf, isHeartbeat, isRejection } from "../recording/traffic.js";
import { copyLabel } from "./copies.js";
import { ballotLabel } from "./rounds.js";

/** @import { Travelling } from "../recording/cluster_time.js" */

/** @param {Travelling} message @returns {{label: string, brief?: string, tone: string}} */
export function describeTravelling(message) {
  const { type, stored, granted, pre, forTerm = 0 } = message;

  if (isRejection(message) || (type === "vote-ack" && !granted)) return { label: say("no"), tone: "no" };
  if (granted) return { label: pre ? say("yes") : say("vote, term {term}", { term: forTerm }), tone: "yes" };
  if (typeof stored === "number") return { label: say("stored #{index}", { index: stored }), tone: "yes" };
  if (type === "probe-ack" || type === "heartbeat-ack") return { label: say("alive"), tone: "yes" };

  // Many requests for votes travel at once, so they leave out their term.
  const label = travellingRequest(message);
  if (type === "vote") return { label, brief: say("vote?"), tone: "ask" };
  if (type === "pre-vote") return { label, brief: say("pre-vote?"), tone: "ask" };

  return { label, tone: "ask" };
}

/** @param {Travelling} message @returns {string} */
function travellingRequest(message) {
  const { type, entries = [], commit = 0, text } = message;
  const ballot = ballotOf(message);

  if (ballot) return ballotLabel(ballot);
  if (isHeartbeat(message)) return say("heartbeat");
  if (entries.length > 0) return copyLabel({ entries }, message.count);
  if (type === "append") return say("commit #{index}", { index: commit });
  if (type === "install-snapshot") return say("snapshot");
  if (type === "read-index") return say("committed?");

  return type ?? text;
}
