// @ts-check
// Folds what repeats itself in the space-time diagram: retries, pings, pre-votes, resent entries, and their notes.
//
// Successful writes, faults and changes of leader cut a run into stretches. In a stretch with a loop, each repeated arrow
// or note is drawn only the first time, with its count. Nothing moves, so what happens once keeps its causal place. The
// loop lasts from the first of the repeats to the last.

import { NUMBERS } from "../base/format.js";
import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";

/**
 * An arrow or a note. Those with the same `identity` are repeats, and one without an identity never folds. `began` decides
 * the stretch, and `beganUs` and `endedUs` are virtual times. `wording` and `term` tell how repeats differ.
 * The first of several gets `repeats`, which has all of them.
 * @typedef {{identity?: string, began: number, ended: number, beganUs?: number, endedUs?: number, wording: string,
 *   term?: number, repeats?: Row[], isInLoop?: boolean}} Row
 * @typedef {{from: number, to: number, fromUs?: number, toUs?: number}} Loop
 */

/** A stretch has a loop once something happens this often. A single resend is easier to read in full. */
const MIN_ROUNDS = 4;

/** Returns the groups of repeats in a stretch; none if it has no loop. @param {Row[]} stretch */
function repeatsIn(stretch) {
  const foldable = stretch.filter(({ identity }) => identity !== undefined);
  const groups = [...Map.groupBy(foldable, ({ identity }) => identity).values()];

  const hasLoop = groups.some((group) => group.length >= MIN_ROUNDS);
  return hasLoop ? groups.filter((group) => group.length > 1) : [];
}

/** A delayed repeat may arrive in the next stretch, where the loop must not follow it. @param {Row[]} rows @param {number} limit */
function loopAround(rows, limit) {
  const beginnings = rows.map(({ began, beganUs }) => ({ t: began, nowUs: beganUs }));
  const ends = rows.map(({ ended, endedUs }) => ({ t: ended, nowUs: endedUs })).filter(({ t }) => t < limit);

  const moments = [...beginnings, ...ends].sort((one, other) => one.t - other.t);
  const [first, last] = [moments[0], moments[moments.length - 1]];
  return { from: first.t, fromUs: first.nowUs, to: last.t, toUs: last.nowUs };
}

/**
 * Returns the loops, and for each repeated row all rows that are the same.
 * @param {Row[]} rows
 * @param {number[]} cuts The times at which stretches begin, in order.
 * @param {number} end The last moment of the diagram.
 */
export function findLoops(rows, cuts, end) {
  const inOrder = rows.toSorted((one, other) => one.began - other.began);
  const stretches = Map.groupBy(inOrder, ({ began }) => firstWhere(cuts, (cut) => cut > began));

  /** @type {Loop[]} */
  const loops = [];
  /** @type {Map<Row, Row[]>} */
  const repeatsOf = new Map();

  for (const [number, stretch] of stretches) {
    const groups = repeatsIn(stretch);
    if (groups.length > 0) loops.push(loopAround(groups.flat(), cuts[number] ?? end));

    for (const group of groups) for (const row of group) repeatsOf.set(row, group);
  }
  return { loops, repeatsOf };
}

/**
 * Keeps the first of all repeats.
 * @template {Row} Item
 * @param {Item[]} rows
 * @param {Map<Row, Row[]>} repeatsOf
 * @returns {Item[]}
 */
export function withoutRepeats(rows, repeatsOf) {
  return rows.flatMap((row) => {
    const repeats = repeatsOf.get(row);
    if (!repeats) return [row];

    return repeats[0] === row ? [{ ...row, repeats }] : [];
  });
}

/**
 * Marks the arrows inside a frame. One that happens only once then says so, or it would seem to repeat.
 * @template {Row} Item
 * @param {Item[]} arrows
 * @param {Loop[]} loops
 * @returns {Item[]}
 */
export function markedInLoops(arrows, loops) {
  return arrows.map((arrow) => {
    const loop = loops[firstWhere(loops, ({ to }) => to >= arrow.ended)];
    return loop && loop.from <= arrow.ended ? { ...arrow, isInLoop: true } : arrow;
  });
}

/** Returns what follows the text of a row: its count, and a sign if that text does not fit all repeats. @param {Row} row */
export function countText({ repeats, isInLoop, wording, term }) {
  if (!repeats) return isInLoop ? ` (${say("once")})` : "";

  const count = `×${NUMBERS.format(repeats.length)}`;
  if (repeats.every((row) => row.wording === wording)) return ` ${count}`;

  const last = repeats[repeats.length - 1].term;
  return last === undefined || last === term
    ? ` … ${count}`
    : ` ${count} (${say("up to term {term}", { term: last })})`;
}
