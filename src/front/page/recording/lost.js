// @ts-check
// Reads the lost writes from the events of a recording. The cluster has counted and explained them.

import { AFTERMATH } from "./times.js";
import { isSameId, isWrite, requestOf } from "./traffic.js";
import { asInLog } from "./values.js";

/** @import { Entry, Recording } from "./recording.js" */
/** @import { ClientRequest } from "./traffic.js" */

/** The page shows the writes of this many latest losses. */
const MAX_LOSSES = 20;

/**
 * `explained` is the write as `GET /api/lost` has it. `holders` had `entry` at `index` of their logs.
 * @typedef {{event: any, key: string, value: string | null | undefined, index: number, entry: Entry | undefined,
 *   holders: string[], operation: any, explained: any}} LostWrite
 */

/** @type {WeakMap<object, LostWrite[]>} */
const lostByEvent = new WeakMap();

/** Returns whether a request made one of the writes that an event names. @param {Recording} recording @param {any} event @param {ClientRequest} request */
export function namesWrite(recording, event, request) {
  const isNamed = event.writes.some(
    (/** @type {any} */ write) => asInLog(write.key) === request.key && isSameId(write.entry, request.entry),
  );
  if (isNamed) return request.outcome === "done";

  return writesOf(recording, event).some(({ operation }) => operation?.invoked === request.invoked);
}

/** @param {Recording} recording @param {any} write */
function operationOf({ header, operations }, write) {
  const key = asInLog(write.key);

  // Both times are rounded to milliseconds.
  const acknowledged = (Date.parse(write.acknowledgedAt) - header.startedAt + 1) * 1000;

  return operations.findLast((operation) => {
    if (operation.key !== key || operation.outcome !== "done" || !isWrite(operation)) return false;

    // Without entries, the leader and the time tell the writes of a key apart.
    const { node, entry, invoked } = requestOf(operation);
    return entry && write.entry?.index
      ? isSameId(entry, write.entry)
      : node === write.entry?.leader && invoked <= acknowledged;
  });
}

/** @param {Recording} recording @param {any} event @param {any} write @returns {LostWrite} */
function lostWrite(recording, event, write) {
  const { key, value, entry: id, discarded = [] } = write;
  const explained = event.explained && write;
  const entry =
    explained && id.index ? { ...id, op: value === null ? "delete" : "put", key, value: value ?? "" } : undefined;
  const holders = [event.node, ...discarded.map((/** @type {{node: string}} */ discard) => discard.node)];

  return {
    event,
    key,
    value,
    index: id?.index ?? 0,
    entry,
    holders,
    operation: operationOf(recording, write),
    explained,
  };
}

/** @param {Recording} recording @param {any} event @returns {LostWrite[]} */
function writesOf(recording, event) {
  const known = lostByEvent.get(event);
  if (known) return known;

  // A cluster cannot explain what it acknowledged before its start.
  /** @type {any[]} */
  const recorded = event.explained ?? event.writes;
  const writes = recorded.map((write) => lostWrite(recording, event, write));

  // The operation of a write may be recorded after its loss.
  if (recording.last > event.t + AFTERMATH || writes.every((write) => write.operation)) lostByEvent.set(event, writes);
  return writes;
}

/** Returns the latest writes that are lost at `t`, oldest first. @param {Recording} recording @param {number} t @returns {LostWrite[]} */
export function lostWrites(recording, t) {
  const events = recording.losses.filter((one) => one.t <= t);
  const finds = events.filter((one) => one.event === "found");
  const losses = events.filter((one) => one.event === "lost").slice(-MAX_LOSSES);

  const isFound = (/** @type {LostWrite} */ { event, key, explained }) =>
    finds.some(
      (find) =>
        find.t > event.t &&
        find.writes.some((/** @type {any} */ write) => write.key === key && isSameId(write.entry, explained?.entry)),
    );

  return losses.flatMap((event) => writesOf(recording, event)).filter((write) => !isFound(write));
}
