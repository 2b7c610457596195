// @ts-check
// Finds the writes that a node discards for the log of its leader, and those that only dead nodes have.
//
// The cluster reports a loss only when the last node discards a write. Until then, the views of the logs show its fate.

import { say } from "../base/words.js";
import { entryAt, isSameEntry, lastIndex } from "./recording.js";
import { isSameId } from "./traffic.js";

/** @import { Entry, Recording, State, View } from "./recording.js" */
/** @import { EntryId } from "./traffic.js" */

/**
 * @typedef {Entry & {index: number}} LoggedWrite
 * @typedef {{t: number, node: string, leader: string, writes: LoggedWrite[]}} Discard
 */

/** @param {View | undefined} view @returns {LoggedWrite[]} */
function loggedWrites(view) {
  const entries = view?.log?.entries.map((entry, at) => ({ ...entry, index: view.log.first + at })) ?? [];
  return entries.filter(({ key }) => key !== undefined);
}

/** @param {State} state @param {LoggedWrite} write */
export function holdersOf({ entries, views }, write) {
  return [...entries.keys()].filter((node) => {
    const entry = entryAt(views.get(node), write.index);
    return entry !== undefined && isSameEntry(entry, write);
  });
}

/** Returns whether a node surely lacks a write. @param {State} state @param {string} node @param {LoggedWrite} write */
function lacksWrite({ views }, node, write) {
  const own = views.get(node);
  if (!own?.log) return false;

  // A snapshot hides its entries, but they are those of the leader.
  const view = write.index < own.log.first ? (views.get(own.leader ?? node) ?? own) : own;
  const entry = entryAt(view, write.index);

  return entry ? !isSameEntry(entry, write) : write.index > lastIndex(view);
}

/**
 * Returns what a node has discarded since its view `before`.
 * @param {State} state
 * @param {string} node
 * @param {View | undefined} before
 * @param {number} t
 * @returns {Discard | undefined}
 */
export function findDiscard(state, node, before, t) {
  const view = state.views.get(node);
  if (!view?.leader || view.leader === node || view.log === before?.log) return undefined;

  // A leader never replaces its own entries, although its view may show them late.
  const { leader, term } = view;
  const last = entryAt(before, lastIndex(before));
  if (last?.leader === leader && last.term === term) return undefined;

  const writes = loggedWrites(before).filter(
    (write) => lacksWrite(state, node, write) && lacksWrite(state, leader, write),
  );

  return writes.length > 0 ? { t, node, leader, writes } : undefined;
}

/** Returns an event for a discard that the cluster does not report. @param {State} state @param {Discard} discard @param {View} before */
export function discardEvent(state, { t, node, leader, writes }, before) {
  const unreported = writes.filter((write) => write.index <= before.commit && holdersOf(state, write).length > 0);
  if (unreported.length === 0) return undefined;

  const { key = "", value } = unreported[unreported.length - 1];
  const last = value === undefined ? say("delete {key}", { key }) : `${key} = ${value}`;
  const count = unreported.length - 1;
  const named = count > 0 ? say("{write} and {count} more", { write: last, count }) : last;

  const text = say("discards {writes}, which its leader {leader} does not have", { writes: named, leader });
  return { t, event: "discarded", node, text };
}

/** @param {Recording} recording @param {EntryId} id @param {number} [until] */
export function discardsOf({ discards }, id, until = Infinity) {
  return discards.filter(({ t, writes }) => t <= until && writes.some((write) => isSameId(write, id)));
}

/** Returns whether dead nodes have a write, and no others. @param {State} state @param {LoggedWrite} write */
export function isOnlyOnDeadNodes(state, write) {
  const alive = state.cluster.nodes.filter((node) => node.state !== "killed" && node.state !== "down");
  return holdersOf(state, write).length > 0 && alive.every(({ id }) => lacksWrite(state, id, write));
}

/** Returns the writes that their leader has applied, and that only dead nodes have. @param {State} state */
export function missingWrites(state) {
  if (!state.cluster.missing) return [];

  return [...state.views].flatMap(([node, view]) => {
    const applied = loggedWrites(view).filter((write) => write.leader === node && write.index <= view.commit);
    return applied.filter((write) => isOnlyOnDeadNodes(state, write));
  });
}
