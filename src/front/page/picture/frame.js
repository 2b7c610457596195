// How a drawing with a focus divides its room. Each node is then a plate with its values, and the client has a strip at
// the bottom. The sizes here are those of a projector of 1280 × 720; `zoom` scales the whole drawing for other windows.

import { store } from "../recording/store.js";
import { MAX_CAPTIONED, siteColumns } from "./places.js";

/** @import { Focus } from "../story/story.js" */

/** The width of a plate, in a wide drawing and on a phone. */
const PLATE_WIDTH = { wide: 224, narrow: 184 };

/** The heights of the parts of a plate. */
export const PLATE_HEAD = 50;
const PLATE_VALUE = 36;
const PLATE_LOG = 48;

/** A plate shows at most so many keys. */
export const MAX_PLATE_KEYS = 3;

/** The heights in the strip: the client, one of its requests, the frame around those, and the legend of the logs. */
export const CLIENT_HEIGHT = 32;
export const EXCHANGE_HEIGHT = 27;
export const EXCHANGES_FRAME = 11;
export const LEGEND_HEIGHT = 24;

/** A drawing below this width is on a phone. */
const NARROW_DRAWING = 480;

/** The gaps between plates shrink first, and only then do names get smaller than 18 px, or 14 px on a phone. */
const READABLE_ZOOM = { wide: 0.9, narrow: 0.7 };

/**
 * `strip` is the height that the nodes leave to the client, and `exchanges` is how many requests it shows.
 * @typedef {{width: number, height: number}} Extent
 * @typedef {Extent & {zoom: number, plate: Extent | null, strip: number, exchanges: number}} Frame
 */

/** Returns how many plates of a ring stand side by side, and how many above each other. @param {number} count */
export function ringGrid(count) {
  if (count <= 2) return { columns: 1, rows: count };
  if (count === 3) return { columns: 2, rows: 2 };
  if (count <= 5) return { columns: 3, rows: 3 };
  return { columns: count <= 7 ? 4 : 5, rows: count <= 7 ? 4 : 5 };
}

/** @param {string[]} ids */
function plateGrid(ids) {
  if (!store.hasSites) return ringGrid(Math.max(3, ids.length));

  const sites = store.sitesOf(ids);
  const { columns, rows } = ringGrid(Math.max(...sites.map((site) => site.length)));
  const across = siteColumns(sites.length);
  return { columns: columns * across, rows: rows * Math.ceil(sites.length / across) };
}

/** @param {Focus} focus @param {boolean} isNarrow @returns {Extent} */
function plateExtent({ keys, showsLogs }, isNarrow) {
  const values = Math.min(keys.length, MAX_PLATE_KEYS) * PLATE_VALUE;
  return { width: isNarrow ? PLATE_WIDTH.narrow : PLATE_WIDTH.wide, height: PLATE_HEAD + values + (showsLogs ? PLATE_LOG : 0) + 4 };
}

/** Returns the font sizes of the labels of messages and faults. `picture.css` repeats those of faults. @param {Extent | null} plate */
export function labelSizes(plate) {
  if (!plate) return { message: 14, fault: 12.5 };
  return isNarrowPlate(plate) ? { message: 16, fault: 14 } : { message: 18, fault: 17 };
}

/** @param {Extent} plate */
export function isNarrowPlate(plate) {
  return plate.width === PLATE_WIDTH.narrow;
}

/** @param {Extent} size Of the drawing, in pixels. @param {string[]} ids @param {Focus | null} focus @returns {Frame} */
export function frameOf({ width, height }, ids, focus) {
  if (!focus) return { width, height, zoom: 1, plate: null, strip: 0, exchanges: 0 };

  const isNarrow = width < NARROW_DRAWING;
  const exchanges = focus.keys.length === 0 ? 0 : isNarrow || focus.showsLogs || ids.length > 4 ? 2 : 3;
  const strip = (exchanges > 0 ? exchanges * EXCHANGE_HEIGHT + EXCHANGES_FRAME + CLIENT_HEIGHT : 0) + (focus.showsLogs ? LEGEND_HEIGHT : 0);
  if (ids.length > MAX_CAPTIONED) return { width, height, zoom: 1, plate: null, strip, exchanges };

  const plate = plateExtent(focus, isNarrow);
  const { columns, rows } = plateGrid(ids);
  const least = { width: columns * (plate.width + 50), height: rows * (plate.height + 16) + strip + (store.hasSites ? 90 : 18) };
  const roomy = Math.min(width / (least.width + 230), height / (least.height + 90));
  const readable = isNarrow ? READABLE_ZOOM.narrow : READABLE_ZOOM.wide;
  const zoom = Math.min(width / least.width, height / least.height, Math.max(readable, roomy));
  return { width: width / zoom, height: height / zoom, zoom, plate, strip, exchanges };
}
