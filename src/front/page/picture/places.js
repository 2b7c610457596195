// Where the nodes stand: in one ring, in the parts of a partition, or in their sites.

import { store } from "../recording/store.js";
import { CLIENT } from "../story/story.js";
import { clientBox } from "./client.js";
import { ringGrid } from "./frame.js";
import { boxAround, Way } from "./labels.js";

/** @import { Extent, Frame } from "./frame.js" */

/** With more nodes, each is drawn small and without a caption. */
export const MAX_CAPTIONED = 9;

/** The height of a crown, the height of the two lines below a node, and half of their width. */
const CROWN = 32;
const CAPTION = 46;
export const CAPTION_SIDE = 72;

/** How far a partition moves each group outwards, as a part of the ring's radius. */
const PUSH = { circles: 0.17, plates: 0.4 };

/** The space between a plate and the edge of its drawing or site. A line of text stands below it, so it moves up a little. */
const PLATE_MARGIN = 16;

/** The space around a site, and the height of its label. */
const SITE_GAP = 10;
const SITE_LABEL = 22;

/**
 * @typedef {[number, number]} Point
 * @typedef {{x: number, y: number, width: number, height: number}} Box
 * A node is a plate if there is one, and otherwise a circle.
 * @typedef {{radius: number, isCaptioned: boolean, plate: Extent | null}} Shape
 * @typedef {Shape & {centres: Map<string, Point>, borders: [Point, Point][], sites: Box[], client?: Box}} Places
 */

/** Returns the radius of a node in a ring of `count`. @param {number} count @param {Box} box @param {boolean} isCaptioned */
function nodeRadius(count, { width, height }, isCaptioned) {
  const side = Math.min(width, height);
  if (isCaptioned) return Math.max(28, Math.min(64, side / (count <= 5 ? 12.5 : 17)));
  return Math.max(3, Math.min(26, (0.9 * side) / (count + 3)));
}

/** Returns the room that a node needs above its centre, below it, and on each side. @param {Shape} shape */
function roomAround({ radius, isCaptioned, plate }) {
  if (plate) return [plate.height / 2 + PLATE_MARGIN - 4, plate.height / 2 + PLATE_MARGIN + 8, plate.width / 2 + PLATE_MARGIN];
  return isCaptioned ? [radius + CROWN, radius + CAPTION, Math.max(radius + 16, CAPTION_SIDE)] : [radius + 28, radius + 14, radius + 14];
}

/**
 * Returns the function that scales points to fill a box. A ring of circles stays round. Plates need all the room.
 * @param {Point[]} points
 * @param {Box} box
 * @param {Shape} shape
 * @returns {(point: Point) => Point}
 */
function fitting(points, box, shape) {
  const [above, below, side] = roomAround(shape);
  const range = (axis) => [Math.min(...points.map((point) => point[axis])), Math.max(...points.map((point) => point[axis]))];
  const [[left, right], [top, bottom]] = [range(0), range(1)];
  // Two nodes span only one direction.
  const most = (room, extent) => (extent > 0.01 ? Math.max(0, room) / extent : box.width + box.height);
  const stretched = [most(box.width - 2 * side, right - left), most(box.height - above - below, bottom - top)];
  const [scaleX, scaleY] = shape.plate ? stretched : stretched.map(() => Math.min(...stretched));
  const [middleX, middleY] = [box.x + box.width / 2, box.y + (box.height + above - below) / 2];
  return ([x, y]) => [middleX + scaleX * (x - (left + right) / 2), middleY + scaleY * (y - (top + bottom) / 2)];
}

/** @param {number} angle @param {number} length @returns {Point} */
export function polar(angle, length = 1) {
  return [length * Math.cos(angle), length * Math.sin(angle)];
}

/** @param {number} angle */
export function degrees(angle) {
  return (angle * 180) / Math.PI;
}

/**
 * Places the nodes in a ring. Several groups each get a piece of it, the first one on the left, and move outwards.
 * @param {string[][]} groups
 * @param {Box} box
 * @param {Shape} shape
 * @returns {Places}
 */
function ringPlaces(groups, box, shape) {
  const push = shape.plate ? PUSH.plates : PUSH.circles;
  const step = (2 * Math.PI) / groups.flat().length;
  const isWhole = groups.length === 1;
  let angle = isWhole ? -Math.PI / 2 : Math.PI - (step * (groups[0].length - 1)) / 2;
  const gaps = [];
  const points = groups.map((group) => {
    const [dx, dy] = polar(angle + (step * (group.length - 1)) / 2, isWhole ? 0 : push);
    const own = group.map((_, at) => polar(angle + at * step));
    gaps.push(angle - step / 2);
    angle += step * group.length;

    // Plates on each side of a partition use the whole height, which leaves room for their messages.
    const stretch = shape.plate && groups.length === 2 && group.length > 1 ? 1 / Math.max(...own.map(([, y]) => y)) : 1;
    return own.map(([x, y]) => /** @type {Point} */ ([x + dx, stretch * y + dy]));
  });
  const fit = fitting(points.flat(), box, shape);
  const fitted = points.flat().map(fit);
  const centres = new Map(groups.flat().map((id, at) => [id, fitted[at]]));
  /** @type {[Point, Point][]} */
  let borders = isWhole ? [] : gaps.map((gap) => [fit([0, 0]), fit(polar(gap, 1.4))]);
  if (groups.length === 2) {
    const [left, right] = points.map((own) => own.map((point) => fit(point)[0]));
    borders = [upright((Math.max(...left) + Math.min(...right)) / 2, box)];
  }
  return { ...shape, centres, borders, sites: [] };
}

/** @param {number} x @param {Box} box @returns {[Point, Point]} */
function upright(x, { y, height }) {
  return [[x, y + 24], [x, y + height - 10]];
}

/** Returns how many sites stand side by side. @param {number} count */
export function siteColumns(count) {
  return count <= 3 ? count : Math.ceil(Math.sqrt(count));
}

/** Sites with plates are only as wide as their nodes, which leaves room for the messages between them. @param {string[][]} sites @param {Box} box @param {Extent | null} plate */
function siteBoxes(sites, box, plate) {
  const columns = siteColumns(sites.length);
  const across = ringGrid(Math.max(...sites.map((site) => site.length))).columns;
  const needed = plate ? across * (plate.width + 2 * (PLATE_MARGIN + SITE_GAP)) : Infinity;
  const [width, height] = [Math.min(needed, box.width / columns), box.height / Math.ceil(sites.length / columns)];
  const stride = (box.width - width) / Math.max(1, columns - 1);

  return sites.map((_, at) => ({ x: (at % columns) * stride + SITE_GAP, y: Math.floor(at / columns) * height + SITE_GAP, width: width - 2 * SITE_GAP, height: height - 2 * SITE_GAP }));
}

/**
 * Gives each site a box. A partition gets a line only if it runs between sites that stand side by side.
 * @param {string[][]} sites
 * @param {string[][]} parts
 * @param {Box} box
 * @param {Shape} wanted
 * @returns {Places}
 */
function sitePlaces(sites, parts, box, wanted) {
  const columns = siteColumns(sites.length);
  const boxes = siteBoxes(sites, box, wanted.plate);
  const shape = wanted.isCaptioned ? wanted : { ...wanted, radius: nodeRadius(Math.max(...sites.map((site) => site.length)), boxes[0], false) };
  const centres = sites.flatMap((site, at) => {
    const inner = { ...boxes[at], y: boxes[at].y + SITE_LABEL, height: boxes[at].height - SITE_LABEL };
    return site.length > 0 ? [...ringPlaces([site], inner, shape).centres] : [];
  });

  const partOf = sites.map((site) => parts.findIndex((part) => site.every((id) => part.includes(id))));
  const changes = partOf.flatMap((part, at) => (at > 0 && part !== partOf[at - 1] ? [at] : []));
  const isBetween = columns === sites.length && !partOf.includes(-1) && changes.length === parts.length - 1;
  const borderBefore = (/** @type {number} */ at) => upright((boxes[at - 1].x + boxes[at - 1].width + boxes[at].x) / 2, box);
  return { ...shape, centres: new Map(centres), borders: isBetween ? changes.map(borderBefore) : [], sites: boxes };
}

/**
 * Returns where everything stands in a drawing.
 * @param {string[][]} parts The groups of a partition, or all nodes as one group.
 * @param {Frame} frame
 * @returns {Places}
 */
export function places(parts, frame) {
  const [ids, box] = [parts.flat(), { x: 0, y: 0, width: frame.width, height: frame.height - frame.strip }];
  const isCaptioned = ids.length <= MAX_CAPTIONED;
  const shape = { radius: nodeRadius(ids.length, box, isCaptioned), isCaptioned, plate: frame.plate };

  const placed = store.hasSites ? sitePlaces(store.sitesOf(ids), parts, box, shape) : ringPlaces(parts, box, shape);
  return { ...placed, client: frame.exchanges > 0 ? clientBox(frame, placed.borders) : undefined };
}

/** Returns what the nodes and their captions cover. @param {Places} places @returns {Box[]} */
export function nodeBoxes({ centres, radius, isCaptioned, plate }) {
  return [...centres.values()].flatMap(([x, y]) => {
    if (plate) return [boxAround([x, y], plate), boxAround([x, y + plate.height / 2 + 12], { width: plate.width - 20, height: 18 })];

    const circle = boxAround([x, y], { width: 2 * radius + 12, height: 2 * radius + 12 });
    const caption = { x: x - CAPTION_SIDE * 0.8, y: y + radius, width: CAPTION_SIDE * 1.6, height: CAPTION };
    return isCaptioned ? [circle, caption] : [circle];
  });
}

/** Returns the room for a long note below each plate. @param {Places["centres"]} centres @param {Extent} plate @returns {Box[]} */
export function noteBoxes(centres, { width, height }) {
  return [...centres.values()].map(([x, y]) => boxAround([x, y + height / 2 + 12], { width: width + 60, height: 24 }));
}

/**
 * Returns the way from the edge of a node or the client to the edge of another; null if one of them is not drawn.
 * @param {Places} places
 * @param {string} from
 * @param {string} to
 * @param {number} [beside] How far the way keeps to the right.
 */
export function wayBetween({ centres, radius, plate, client }, from, to, beside = 0) {
  /** @type {Point | undefined} */
  const clientCentre = client && [client.x + client.width / 2, client.y + client.height / 2];
  const [start, end] = [from, to].map((id) => (id === CLIENT ? clientCentre : centres.get(id)));
  if (!start || !end) return null;

  const whole = new Way(start, end);
  const [first, last] = [from, to].map((id) => {
    const extent = id === CLIENT ? client : plate;
    return extent ? whole.exit({ width: extent.width + 10, height: extent.height + 10 }) : radius + 11;
  });
  return new Way(whole.point(first, beside), whole.point(Math.max(first + 1, whole.length - last), beside));
}
