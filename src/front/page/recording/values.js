// @ts-check
// What a node has recorded about a key or an entry. Nothing here works out a value: what a view lacks is unknown.

/** @import { StoredData, View } from "./recording.js" */
/** @import { EntryId } from "./traffic.js" */

/**
 * What a node holds for a key. `values` has the JSON text of each sibling, and is empty if the node lacks the key.
 * `version` is the entry that wrote it. With several leaders, `stamps` has the timestamp of each value.
 * @typedef {{key: string, values: string[], version?: EntryId, stamps?: Stamp[]}} Held
 * @typedef {{ms: number, counter: number, node: string}} Stamp
 * @typedef {"condition-failed" | "no-such-key" | "repeated"} NoEffect
 */

/** A log, a message and an operation have this many characters of a key or value. */
export const MAX_LOGGED = 40;

/**
 * Orders keys as the nodes do. JavaScript's own order differs from that of the bytes for emoji.
 * @param {string} one
 * @param {string} other
 */
export function byBytes(one, other) {
  const [left, right] = [one, other].map((key) => new TextEncoder().encode(key));
  const at = left.findIndex((byte, index) => byte !== right[index]);

  return at < 0 ? left.length - right.length : left[at] - (right[at] ?? -1);
}

/** @param {StoredData} data @param {string} key */
export function storedValue(data, key) {
  return data.keys.find((one) => one.key === key)?.value;
}

/**
 * Returns what a node holds for a key; null if that is unknown.
 * @param {View | undefined} view
 * @param {string} key
 * @returns {Held | null}
 */
export function heldAt(view, key) {
  const used = view?.used?.find((one) => one.key === key);
  if (used) return used;

  // A cut key among the first ones may be another key with the same beginning.
  if (!view?.data || (view.used && [...key].length > MAX_LOGGED)) return null;

  const { count, keys } = view.data;
  const [first, second] = keys.filter((one) => one.key === key);
  if (second) return null;
  if (first) return { key, values: first.values ?? [first.value] };

  const isCovered = count === keys.length || keys.some((one) => byBytes(one.key, key) > 0);
  return isCovered ? { key, values: [] } : null;
}

/**
 * Returns why an entry has changed nothing, once the node has applied it.
 * @param {View | undefined} view
 * @param {number} index
 */
export function noEffectAt(view, index) {
  if (!view || index > view.commit) return undefined;

  return view.noEffect?.find((one) => one.index === index)?.reason;
}

/** Returns a key or value as a log has it. A node's value of a key in use is cut later. @param {string} text */
export function asInLog(text) {
  const letters = [...text];
  return letters.length > MAX_LOGGED ? `${letters.slice(0, MAX_LOGGED).join("")}…` : text;
}

/**
 * Returns whether a node holds what a write has left, alone or among siblings.
 * @param {Held | null} held
 * @param {{value?: string, stamp?: Stamp}} write
 */
export function hasWrite(held, { value, stamp }) {
  if (!held) return false;
  if (value === undefined) return held.values.length === 0;
  if (stamp && held.stamps) return held.stamps.some((own) => JSON.stringify(own) === JSON.stringify(stamp));

  return held.values.some((own) => asInLog(own) === asInLog(value));
}

/** @param {Held | null} one @param {Held | null} other */
export function hasSameValues(one, other) {
  return JSON.stringify(one?.values) === JSON.stringify(other?.values);
}
