// @ts-check
// Why a node refuses its vote. Live and simulated nodes record the reason as a fact.

import { say } from "../base/words.js";
import { entryAt, lastIndex } from "../recording/recording.js";
import { VIEW_DELAY } from "../recording/times.js";

/** @import { Message } from "../recording/traffic.js" */
/** @import { VoteFact } from "./history.js" */
/** @import { Round } from "./rounds.js" */
/** @import { Story } from "./story.js" */

/** @param {Story} story @param {Round} round @param {Message} answer */
export function refusalReason(story, round, answer) {
  const { from, sent, leader, term = 0 } = answer;
  const view = story.recording.at(sent).views.get(from);
  const vote = voteOf(story, from, round.term, sent);
  const last = entryAt(view, lastIndex(view));

  switch (recordedRefusal(story, round, answer)) {
    case "leads":
      return say("it leads term {term} itself", { term });
    case "lost-disk":
      return say("it lost its disk and may not vote yet");
    case "old-term":
      return say("it is already in term {term}", { term });
    case "has-voted":
      if (vote === from) return say("it has voted for itself in this term");
      return say("it has voted for {node} in this term", { node: vote ?? say("another node") });
    case "older-log":
      if (!last) return say("its log is more up to date");
      return say("its log is more up to date, with entry {index} of term {term}", {
        index: lastIndex(view),
        term: last.term,
      });
    case "higher-id":
      return say("it has a higher id");
    case "less-data":
      return say("{candidate} has restarted and may lack data", { candidate: round.candidate });
    case "hears-leader":
      return leader ? say("it still follows {leader}", { leader }) : say("its own timeout has not expired");
    default:
      return say("the recording does not show why");
  }
}

/** A node notes its decision before its answer leaves. @param {Story} story @param {Round} round @param {Message} answer */
function recordedRefusal({ history }, { candidate, kind, term }, { from, sent }) {
  const own = history.votes.filter((fact) => fact.node === from && fact.candidate === candidate);
  const earlier = own.filter((fact) => timeOf(fact) <= sent);

  return earlier.findLast((fact) => fact.term === term && fact.pre === (kind === "pre-vote"))?.refusal;
}

/** The fact of a simulated node has only its virtual time. @param {VoteFact & {nowUs?: number}} fact */
function timeOf({ at, nowUs }) {
  return at ?? nowUs;
}

/**
 * Returns the vote of a node in a term. A view shows it later than the message that grants it.
 * @param {Story} story
 * @param {string} node
 * @param {number} term
 * @param {number} t
 */
function voteOf({ recording }, node, term, t) {
  const answers = recording.messagesBetween(t - VIEW_DELAY, t).filter((one) => one.from === node);
  const grant = answers.find((one) => one.granted && !one.pre && one.forTerm === term);
  const view = recording.at(t).views.get(node);

  return grant?.to ?? (view?.term === term ? view.vote : null);
}
