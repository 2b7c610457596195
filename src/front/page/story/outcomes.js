// @ts-check
// Ends the replay of a write with what its client could not know: the write was committed late, was overwritten, or is
// only on dead nodes. The last picture decides. A lost write has its step in `faults.js`.

import { say } from "../base/words.js";
import { discardsOf, holdersOf, isOnlyOnDeadNodes } from "../recording/discards.js";
import { entryAt, isSameEntry } from "../recording/recording.js";
import { names, plainValue, sentences, writeText } from "./texts.js";

/** @import { LoggedWrite } from "../recording/discards.js" */
/** @import { ClientRequest } from "../recording/traffic.js" */
/** @import { FoundEntry } from "./periods.js" */
/** @import { Story } from "./story.js" */

/** @param {Story} story @param {ClientRequest} request @param {FoundEntry} found */
export function tellOutcome(story, { outcome }, { entry, index }) {
  const write = { ...entry, index };

  if (outcome === "done" && isOnlyOnDeadNodes(story.picture.state, write)) tellMissing(story, write);

  const decision = outcome === "unknown" && story.store.hasCommits && decisionText(story, write);
  if (decision) story.add(story.until, decision);
}

/** Returns the note below a node that has discarded a write. @param {LoggedWrite} write */
export function discardNote(write) {
  return say("discarded {value}", { value: write.value === undefined ? writeText(write) : plainValue(write.value) });
}

/** @param {Story} story @param {LoggedWrite} write */
function tellMissing(story, write) {
  const values = { write: writeText(write), nodes: names(holdersOf(story.picture.state, write)) };
  const text = say("{write} was acknowledged, and now no running node has it, only {nodes}. It may be lost.", values);

  story.add(story.until, text);
}

/** @param {Story} story @param {LoggedWrite} write */
function decisionText(story, write) {
  const { picture, recording, until } = story;
  const { index } = write;
  const values = { write: writeText(write), index };

  const views = [...picture.state.views.values()].filter((view) => view.commit >= index);
  const committed = views.flatMap((view) => entryAt(view, index) ?? []);
  if (committed.some((entry) => isSameEntry(entry, write))) {
    return say("Entry {index} ({write}) is committed, although the client got no acknowledgement.", values);
  }
  if (committed.length === 0 || discardsOf(recording, write, until).length === 0) return "";

  const { term } = committed[0];
  const text = say("{write} is overwritten: entry {index} of term {term} is committed in its place.", {
    ...values,
    term,
  });
  return sentences(text, oldTermText(story, write));
}

/** Explains figure 8 of the Raft paper. @param {Story} story @param {LoggedWrite} write */
function oldTermText({ steps, nodeCount, store }, write) {
  const hadMajority = steps.some(({ state }) => 2 * holdersOf(state, write).length > nodeCount);
  if (!store.isRaft || !hadMajority) return "";

  return say("A majority had it, but that does not commit an entry of an earlier term.");
}
