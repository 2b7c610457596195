// @ts-check
// Chooses how much the box of a node shows. It shrinks in steps until all nodes fit: it loses its log, then it becomes
// one line, and at last a mark. The sizes are those of a projector of 1280 × 720, and `zoom` scales the whole drawing.

import { store } from "../recording/store.js";
import { textWidth } from "./labels.js";
import { groupRows, neededExtent } from "./places.js";

/** @import { Focus } from "../story/story.js" */

/** The heights of the parts of a box. `picture.css` repeats them. */
export const PLATE_HEAD = 48;
const PLATE_VALUE = 36;
const PLATE_STAMP = 20;
const PLATE_LOG = 52;

/** A box shows at most so many keys. */
const MAX_PLATE_KEYS = 3;

export const NAME_SIZE = 20;

/** A longer name widens all boxes, up to the second width. After that, its font shrinks. */
const NAME_ROOM = { usual: 110, most: 260 };

/** The height below the nodes for the figure of the client, and for the legend of the logs. */
export const CLIENT_STRIP = 36;

/** A drawing below this width is on a phone. */
export const NARROW_DRAWING = 480;

/** The gaps between the boxes shrink first. Only then do names and values get smaller than 18 px. */
const READABLE_ZOOM = 0.91;

/** Below this zoom, the next smaller box is easier to read. */
const LEAST_ZOOM = { wide: 0.72, narrow: 0.55 };

/** The room that a drawing would like to leave for messages. */
const MESSAGE_ROOM = { width: 200, height: 110 };

/**
 * @typedef {{width: number, height: number}} Extent
 * The box of a node. It shows so many `keys` and `entries`, and needs the height `below` for its note.
 * If a ring is too wide for the drawing, each group `isStacked` in one column.
 * @typedef {Extent & {kind: "full" | "line" | "dot", keys: number, entries: number, below: number, isStacked?: boolean}} Plate
 * @typedef {Extent & {zoom: number, plate: Plate}} Frame
 */

/** With siblings, version vectors decide a conflict, and the timestamps mean nothing. */
export function showsTimestamps() {
  return store.hasSites && !store.info.promise.siblings;
}

/** Returns the boxes to try, the largest first. @param {string[]} ids @param {Focus} focus @param {boolean} isNarrow */
function plateSteps(ids, focus, isNarrow) {
  const longest = Math.max(NAME_ROOM.usual, ...ids.map((id) => textWidth(id, NAME_SIZE)));
  const extra = Math.ceil(Math.min(longest, NAME_ROOM.most)) - NAME_ROOM.usual;
  const keys = Math.min(focus.keys.length, MAX_PLATE_KEYS);
  const height = PLATE_HEAD + keys * (PLATE_VALUE + (showsTimestamps() ? PLATE_STAMP : 0)) + 4;
  const isRoomy = ids.length <= 3 && !isNarrow;

  /** @type {Plate} */
  const plain = { kind: "full", width: 248 + extra, height, keys, entries: 0, below: 22 };
  const withLog = { ...plain, height: height + PLATE_LOG, entries: 3 };
  const withLongLog = { ...withLog, width: 328 + extra, entries: 4 };

  /** @type {Plate} */
  const line = { kind: "line", width: 210 + extra, height: 30, keys: Math.min(keys, 1), entries: 0, below: 5 };

  if (!focus.showsLogs) return [plain, line];
  return isRoomy ? [withLongLog, withLog, plain, line] : [withLog, plain, line];
}

/** @param {Extent} size @param {string[][]} groups @returns {Plate} */
function markPlate({ width, height }, groups) {
  const diameter = Math.min(width / groupRows(groups)[0].length, height - CLIENT_STRIP);
  const count = Math.max(...groups.map((group) => group.length));
  const side = Math.max(6, Math.min(32, Math.floor((2 * diameter) / (count + 4))));

  return { kind: "dot", width: side, height: side, keys: 0, entries: 0, below: 4 };
}

/**
 * @param {Extent} size Of the drawing, in pixels.
 * @param {string[][]} groups The nodes that stand together.
 * @param {Focus} focus
 * @returns {Frame}
 */
export function frameOf({ width, height }, groups, focus) {
  const isNarrow = width < NARROW_DRAWING;
  const steps = plateSteps(groups.flat(), focus, isNarrow);
  const plates = groups.length > 1 ? steps.flatMap((plate) => [plate, { ...plate, isStacked: true }]) : steps;

  for (const plate of plates) {
    const least = neededExtent(groups, plate);
    const most = Math.min(width / least.width, height / least.height);
    if (most < (isNarrow ? LEAST_ZOOM.narrow : LEAST_ZOOM.wide)) continue;

    const roomy = Math.min(width / (least.width + MESSAGE_ROOM.width), height / (least.height + MESSAGE_ROOM.height));
    const zoom = Math.min(most, Math.max(READABLE_ZOOM, roomy));
    return { width: width / zoom, height: height / zoom, zoom, plate };
  }

  return { width, height, zoom: 1, plate: markPlate({ width, height }, groups) };
}
