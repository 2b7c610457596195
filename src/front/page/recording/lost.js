// What the recording knows of each lost write.

import { entryAt, isSameEntry } from "./recording.js";
import { AFTERMATH, VIEW_DELAY } from "./times.js";
import { isSameId, isWrite, requestOf } from "./traffic.js";
import { asInLog } from "./values.js";

/** @import { Entry, Recording } from "./recording.js" */
/** @import { ClientRequest } from "./traffic.js" */

/** The page follows this many writes of each of this many latest losses. */
const MAX_LOST = 10;

/**
 * `explained` is the write as `GET /api/lost` has it. `holders` had `entry` at `index` of their logs.
 * @typedef {{event: any, key: string, value: string | null | undefined, index: number, entry: Entry | undefined,
 *   holders: string[], operation: any, explained: any}} LostWrite
 */

/** @type {WeakMap<object, LostWrite[]>} */
const lostByEvent = new WeakMap();

/** Returns whether two events name the same write. An engine names no entries. */
function isSameWrite(one, other) {
  return one.key === other.key && (!one.entry || !other.entry || (one.entry.index === other.entry.index && isSameEntry(one.entry, other.entry)));
}

/** Returns whether a request made one of the writes that an event names. @param {Recording} recording @param {any} event @param {ClientRequest} request */
export function namesWrite(recording, event, request) {
  return event.writes.some((write) => asInLog(write.key) === request.key && isLostRequest(recording, event, write, request) && lostOperation(recording, event, write)?.invoked === request.invoked);
}

/** @param {Recording} recording @param {any} event @param {any} write */
function lostOperation(recording, event, write) {
  const key = asInLog(write.key);
  return recording.operations.findLast((one) => one.key === key && isWrite(one) && isLostRequest(recording, event, write, requestOf(one)));
}

/** Without entries, the leader and the time tell the writes of a key apart. @param {Recording} recording @param {any} event @param {any} write @param {ClientRequest} request */
function isLostRequest({ header }, event, write, { node, entry, outcome, invoked }) {
  if (outcome !== "done" || invoked > event.t) return false;
  if (entry && write.entry?.index) return isSameId(entry, write.entry);

  const explained = event.explained?.findLast((one) => isSameWrite(one, write));
  if (!explained || explained.entry.leader !== node) return false;

  // Both times are rounded to milliseconds.
  return invoked <= (Date.parse(explained.acknowledgedAt) - header.startedAt + 1) * 1000;
}

/** Finds the entry and the operation of a write that an event names. @param {Recording} recording @returns {LostWrite} */
function traceLoss(recording, event, write) {
  const { key, entry: id } = write;
  const explained = event.explained?.findLast((one) => isSameWrite(one, write));
  // The node has recorded its new log shortly before the event.
  const views = id?.index ? [1, VIEW_DELAY, 10 * VIEW_DELAY].flatMap((ago) => [...recording.at(event.t - ago).views]) : [];
  const held = views.flatMap(([node, view]) => {
    const entry = entryAt(view, id.index);
    return entry && isSameEntry(entry, id) ? [{ node, entry }] : [];
  });
  const known = held[0]?.entry;
  const value = explained ? explained.value : known && (known.value ?? null);
  const entry = known ?? (id?.index && explained ? { ...id, op: value === null ? "delete" : "put", key, value: value ?? "" } : undefined);
  const holders = [event.node, ...held.map((one) => one.node), ...(explained?.discarded ?? []).map((one) => one.node)];
  return { event, key, value, index: id?.index ?? 0, entry, holders, operation: lostOperation(recording, event, write), explained };
}

/** Returns the latest writes that are lost at `t`, oldest first. @param {Recording} recording @param {number} t @returns {LostWrite[]} */
export function lostWrites(recording, t) {
  const events = recording.losses.filter((one) => one.t <= t);
  const found = events.filter((one) => one.event === "found").flatMap((one) => one.writes);
  return events.filter((one) => one.event === "lost").slice(-MAX_LOST).flatMap((event) => {
    const writes = event.writes.slice(0, MAX_LOST);
    const traced = lostByEvent.get(event) ?? writes.map((write) => traceLoss(recording, event, write));
    // The operation of a write may be recorded after its loss.
    if (recording.last > event.t + AFTERMATH || traced.every((one) => one.operation)) lostByEvent.set(event, traced);
    return traced.filter((_, at) => !found.some((one) => isSameWrite(one, writes[at])));
  });
}
