// @ts-check
// Where the nodes stand. Each group has an area with a ring of its own: the whole cluster, a site, or a part of a
// partition. A ring of boxes has at most two in each row, so they cannot cover each other.

import { store } from "../recording/store.js";
import { CLIENT } from "../story/story.js";
import { clientBox } from "./client.js";
import { CLIENT_STRIP, PLATE_HEAD } from "./frame.js";
import { boxAround, Way } from "./labels.js";

/** @import { Extent, Frame, Plate } from "./frame.js" */

/** With more nodes, the picture leaves out idle links and the labels of most messages. */
export const MAX_CAPTIONED = 9;

/** The space beside a box. */
const PLATE_MARGIN = 12;

/** The space above the first row, which holds its timers. */
const TOP_MARGIN = 20;

const TIMER = { width: 96, height: 22 };

/** A label that finds no free place should rather cover anything else than the name, role and term of a node. */
const HEAD_WEIGHT = 10;

/** The height of the label of a site. */
const SITE_LABEL = 26;

/** The lowest two nodes leave this part of the ring's width to the requests of the client. */
const LEAST_SPREAD = 0.8;

/**
 * @typedef {[number, number]} Point
 * @typedef {{x: number, y: number, width: number, height: number, noteOf?: string, weight?: number}} Box
 * @typedef {[Point, Point]} Border
 * @typedef {{plate: Plate, centres: Map<string, Point>, timers: Map<string, Box>, borders: Border[], sites: Box[], client: Box}} Places
 */

/** @param {number} angle @returns {Point} */
export function polar(angle) {
  return [Math.cos(angle), Math.sin(angle)];
}

/** @param {number} angle */
export function degrees(angle) {
  return (angle * 180) / Math.PI;
}

/** @param {number[]} numbers */
function sumOf(numbers) {
  return numbers.reduce((sum, number) => sum + number, 0);
}

/** @param {number} count @param {boolean} [isStacked] */
function ringRows(count, isStacked) {
  return count <= 2 || isStacked ? count : Math.ceil(count / 2);
}

/**
 * Returns the places of a ring, clockwise from the top. Both axes run from -1 to 1.
 * @param {number} count
 * @param {boolean} [isStacked]
 * @returns {Point[]}
 */
function ringPoints(count, isStacked) {
  const rows = ringRows(count, isStacked);
  const heights = Array.from({ length: rows }, (_, row) => (rows === 1 ? 0 : (2 * row) / (rows - 1) - 1));
  if (rows === count) return heights.map((y) => [0, y]);

  const hasTop = count % 2 === 1;

  /** @type {Point[]} */
  const right = heights.slice(hasTop ? 1 : 0).map((y) => [rows === 2 ? 1 : 1 - (1 - LEAST_SPREAD) * y * y, y]);
  /** @type {Point[]} */
  const left = right.toReversed().map(([x, y]) => [-x, y]);

  return hasTop ? [[0, -1], ...right, ...left] : [...left.slice(-1), ...right, ...left.slice(0, -1)];
}

/** Returns where each node stands without a partition. @param {string[]} ids */
function homesOf(ids) {
  const points = ringPoints(ids.length);
  return (/** @type {string} */ id) => points[ids.indexOf(id)];
}

/** Orders a part so that its nodes stay above and beside each other as before. @param {string[]} part @param {(id: string) => Point} home */
function inHomeOrder(part, home) {
  const points = ringPoints(part.length);
  const waiting = part.toSorted((one, other) => home(one)[1] - home(other)[1]);
  const fromTop = points.toSorted((one, other) => one[1] - other[1] || one[0] - other[0]);
  const ordered = [...part];

  for (const row of Map.groupBy(fromTop, ([, y]) => y).values()) {
    const ids = waiting.splice(0, row.length).sort((one, other) => home(one)[0] - home(other)[0]);
    for (const [at, point] of row.entries()) ordered[points.indexOf(point)] = ids[at];
  }
  return ordered;
}

/** Returns the groups from left to right. Each part goes to the side on which most of it stood. @param {string[]} ids @param {string[][]} parts */
export function groupsOf(ids, parts) {
  if (store.hasSites) return store.sitesOf(ids);

  // A node at the top of a triangle has no side. A level line cuts it off, and no node moves.
  const isTopAlone = ids.length === 3 && parts.length === 2 && parts[0].length === 1;
  if (parts.length === 1 || isTopAlone) return [ids];

  const home = homesOf(ids);
  const side = (/** @type {string[]} */ part) => Math.round((100 * sumOf(part.map((id) => home(id)[0]))) / part.length);
  return parts.toSorted((one, other) => side(one) - side(other)).map((part) => inHomeOrder(part, home));
}

/** Up to three groups stand side by side. @param {string[][]} groups */
export function groupRows(groups) {
  const columns = groups.length <= 3 ? groups.length : Math.ceil(Math.sqrt(groups.length));
  return [...Map.groupBy(groups, (_, at) => Math.floor(at / columns)).values()];
}

/** @param {string[]} group @param {Plate} plate */
function groupWidth(group, plate) {
  const apart =
    group.length <= 2 || plate.isStacked ? 0 : (plate.width + PLATE_MARGIN) / (group.length <= 4 ? 1 : LEAST_SPREAD);
  return apart + plate.width + 2 * PLATE_MARGIN;
}

/** Returns the size of the smallest drawing that holds these groups. @param {string[][]} groups @param {Plate} plate @returns {Extent} */
export function neededExtent(groups, plate) {
  const rows = groupRows(groups);
  const widths = rows.map((row) => sumOf(row.map((group) => groupWidth(group, plate))));
  const boxes = Math.max(...groups.map((group) => ringRows(group.length, plate.isStacked)));
  const height = boxes * (plate.height + plate.below) + TOP_MARGIN + (store.hasSites ? SITE_LABEL : 0);

  return { width: Math.max(...widths), height: rows.length * height + CLIENT_STRIP };
}

/** Groups of boxes leave the free width to the messages between them. @param {string[][]} groups @param {Frame} frame @returns {Box[]} */
function groupAreas(groups, frame) {
  const rows = groupRows(groups);

  // A part of the free height goes to the requests of the client.
  const spare = Math.max(0, frame.height - neededExtent(groups, frame.plate).height);
  const height = (frame.height - CLIENT_STRIP - spare / 7) / rows.length;

  return rows.flatMap((row, number) => {
    const fills = row.length === 1 || frame.plate.kind === "dot";
    const widths = row.map((group) => (fills ? frame.width / row.length : groupWidth(group, frame.plate)));
    const gap = (frame.width - sumOf(widths)) / Math.max(1, row.length - 1);

    return widths.map((width, at) => ({ x: sumOf(widths.slice(0, at)) + at * gap, y: number * height, width, height }));
  });
}

/** @param {string[]} group @param {Box} area @param {Plate} plate @returns {[string, Point][]} */
function groupCentres(group, area, plate) {
  const above = TOP_MARGIN + (store.hasSites ? SITE_LABEL : 0);
  const reachX = (area.width - plate.width) / 2 - PLATE_MARGIN;
  const reachY = (area.height - above - plate.below - plate.height) / 2;
  const top = area.y + above + plate.height / 2;

  const isRound = plate.kind === "dot" && group.length > 2;
  const points = isRound
    ? group.map((_, at) => polar(2 * Math.PI * (at / group.length - 0.25)))
    : ringPoints(group.length, plate.isStacked);

  return points.map(([x, y], at) => [group[at], [area.x + area.width / 2 + x * reachX, top + (y + 1) * reachY]]);
}

/** @param {number} y @param {Frame} frame @returns {Border} */
function levelBorder(y, frame) {
  return [
    [PLATE_MARGIN, y],
    [frame.width - PLATE_MARGIN, y],
  ];
}

/** Returns the line between an area and the one before it. @param {Box} before @param {Box} area @param {Frame} frame @returns {Border} */
function borderBetween(before, area, frame) {
  if (before.y !== area.y) return levelBorder(area.y, frame);

  const x = (before.x + before.width + area.x) / 2;
  return [
    [x, area.y + 6],
    [x, area.y + area.height - 6],
  ];
}

/** @param {string[][]} groups @param {string[][]} parts @param {Box[]} areas @param {Frame} frame */
function bordersOf(groups, parts, areas, frame) {
  if (parts.length === 1) return [];
  if (groups.length === 1 && !store.hasSites) return [levelBorder(areas[0].height / 2, frame)];

  const partOf = groups.map((group) => parts.findIndex((part) => group.every((id) => part.includes(id))));
  const changes = partOf.flatMap((part, at) => (at > 0 && part !== partOf[at - 1] ? [at] : []));

  // Sites do not move, so a line cannot show each partition of them.
  const isBetween = groups.length <= 3 && !partOf.includes(-1) && changes.length === parts.length - 1;
  if (store.hasSites && !isBetween) return [];

  return changes.map((at) => borderBetween(areas[at - 1], areas[at], frame));
}

/** Returns where the timer of each node stands while the time does not run. @param {Map<string, Point>} centres @param {Frame} frame */
function timerBoxes(centres, { plate, width }) {
  /** @type {Map<string, Box>} */
  const boxes = new Map();
  if (plate.kind === "dot") return boxes;

  for (const [node, [x, y]] of centres) {
    const top = y - plate.height / 2;
    const isBelowNote = [...centres.values()].some(
      ([otherX, otherY]) =>
        otherY < y - plate.height &&
        y - otherY < plate.height + plate.below + TIMER.height &&
        Math.abs(otherX - x) < plate.width / 2,
    );

    // In a high ring, or below the note of another node, a box has no room above it.
    if (plate.kind === "full" && centres.size <= 5 && !isBelowNote) {
      // Messages arrive at the inner corner, so the timer takes the outer one.
      const side = x + plate.width / 2 < width / 2 ? -1 : 1;
      const cornerX = x + side * ((plate.width - TIMER.width) / 2 - 6);
      boxes.set(node, boxAround([cornerX, Math.max(TIMER.height / 2, top - 8)], TIMER));
      continue;
    }

    // Two boxes of a row share the gap between them, so the timer of the right one stands lower.
    const isRight = x > width / 2;
    const row = isRight && plate.kind === "full" ? 1.6 : 0.5;
    const centreX = x + ((isRight ? -1 : 1) * (plate.width + TIMER.width)) / 2;
    boxes.set(node, boxAround([centreX, top + row * TIMER.height], TIMER));
  }
  return boxes;
}

/**
 * Returns where everything stands in a drawing.
 * @param {string[][]} groups As `groupsOf` returns them.
 * @param {string[][]} parts Those of a partition, or all nodes as one part.
 * @param {Frame} frame
 * @returns {Places}
 */
export function places(groups, parts, frame) {
  const areas = groupAreas(groups, frame);
  const borders = bordersOf(groups, parts, areas, frame);
  const inset = (/** @type {Box} */ { x, y, width, height }) => ({
    x: x + 5,
    y: y + 5,
    width: width - 10,
    height: height - 5,
  });

  const centres = new Map(groups.flatMap((group, at) => groupCentres(group, areas[at], frame.plate)));

  return {
    plate: frame.plate,
    centres,
    timers: timerBoxes(centres, frame),
    borders,
    sites: store.hasSites ? areas.map(inset) : [],
    client: clientBox(frame, borders),
  };
}

/** Returns what the nodes cover, and the room for their notes. @param {Places} places @returns {Box[]} */
export function nodeBoxes({ centres, plate }) {
  const note = { width: plate.width, height: plate.below };
  const head = { height: PLATE_HEAD, weight: HEAD_WEIGHT };

  return [...centres].flatMap(([id, [x, y]]) => [
    boxAround([x, y], plate),
    ...(plate.kind === "full" ? [{ ...boxAround([x, y], plate), ...head }] : []),
    { ...boxAround([x, y + (plate.height + plate.below) / 2], note), noteOf: id },
  ]);
}

/**
 * In a high ring, a way to the centre of a box would pass behind its neighbours. So it ends at this point of its side.
 * @param {Point} centre
 * @param {Point} other
 * @param {Places["centres"]} centres
 * @param {Plate} plate
 * @returns {Point | null}
 */
function facingSide([x, y], [otherX], centres, plate) {
  if (centres.size <= 5 || plate.kind === "dot" || Math.abs(otherX - x) < plate.width / 2) return null;

  const row = [...centres.values()].filter((centre) => centre[1] === y);
  return row.length > 1 ? [x + Math.sign(otherX - x) * (plate.width / 2 + 5), y] : null;
}

/**
 * Returns the way from the edge of a node or the client to the edge of another; null if one of them is not drawn.
 * @param {Places} places
 * @param {string} from
 * @param {string} to
 * @param {number} [beside] How far the way keeps to the right.
 */
export function wayBetween({ centres, plate, client }, from, to, beside = 0) {
  /** @type {Point} */
  const clientCentre = [client.x + client.width / 2, client.y + client.height / 2];
  const [start, end] = [from, to].map((id) => (id === CLIENT ? clientCentre : centres.get(id)));
  if (!start || !end) return null;

  const sides = [facingSide(start, end, centres, plate), facingSide(end, start, centres, plate)];
  const whole = new Way(sides[0] ?? start, sides[1] ?? end);
  const [first, last] = [from, to].map((id, at) => {
    const { width, height } = id === CLIENT ? client : plate;
    return sides[at] ? 0 : whole.exit({ width: width + 10, height: height + 10 });
  });
  return new Way(whole.point(first, beside), whole.point(Math.max(first + 1, whole.length - last), beside));
}
