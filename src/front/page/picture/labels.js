// Finds room for the labels of faults and messages, so that they cover neither a node nor each other.

import { LANE } from "./flights.js";
import { polar } from "./places.js";

/** @import { Extent } from "./frame.js" */
/** @import { Box, Point } from "./places.js" */

const RULER = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));
const FONT_FAMILY = getComputedStyle(document.body).fontFamily;

/** The distances between the places that a label tries: along its line, and beside it. */
const SHIFTS = { along: 8, beside: 12, most: 16 };

/** What lies outside the drawing cannot be read at all. */
const OUTSIDE_WEIGHT = 20;

/** An arrow for each eighth of a turn. */
const ARROWS = "→↘↓↙←↖↑↗";

/** Returns the width of a bold text. @param {string} text @param {number} size */
export function textWidth(text, size) {
  RULER.font = `700 ${size}px ${FONT_FAMILY}`;
  return RULER.measureText(text).width;
}

/** Returns a name without the beginning that all names share. @param {string} name @param {string[]} all */
export function distinctEnd(name, all) {
  let shared = 0;
  while (all.every((other) => other.length > shared + 1 && other[shared] === name[shared])) shared += 1;

  return name.slice(shared);
}

/** @param {Point} centre @param {Extent} extent @returns {Box} */
export function boxAround([x, y], { width, height }) {
  return { x: x - width / 2, y: y - height / 2, width, height };
}

/** Returns the area that two boxes share. @param {Box} one @param {Box} other */
export function sharedArea(one, other) {
  const width = Math.min(one.x + one.width, other.x + other.width) - Math.max(one.x, other.x);
  const height = Math.min(one.y + one.height, other.y + other.height) - Math.max(one.y, other.y);
  return Math.max(0, width) * Math.max(0, height);
}

/** A straight way from one point to another. */
export class Way {
  /** @param {Point} from @param {Point} to */
  constructor(from, to) {
    this.from = from;
    this.length = Math.max(1, Math.hypot(to[0] - from[0], to[1] - from[1]));
    this.angle = Math.atan2(to[1] - from[1], to[0] - from[0]);
  }

  get arrow() {
    return ARROWS.at(Math.round(this.angle / (Math.PI / 4)));
  }

  /** @param {number} along @param {number} [beside] To the right of the way. @returns {Point} */
  point(along, beside = 0) {
    const [dx, dy] = polar(this.angle);
    return [this.from[0] + along * dx - beside * dy, this.from[1] + along * dy + beside * dx];
  }

  /** Returns the parallel way on which a box clears this one, on the side away from a point. @param {Extent} extent @param {Point} away */
  beside({ width, height }, away) {
    const [dx, dy] = polar(this.angle);
    const clearance = (width * Math.abs(dy) + height * Math.abs(dx)) / 2 + LANE + 3;
    const isRight = dx * (away[1] - this.from[1]) - dy * (away[0] - this.from[0]) > 0;

    const shift = isRight ? -clearance : clearance;
    return new Way(this.point(0, shift), this.point(this.length, shift));
  }

  /** Returns small boxes that cover the way. */
  boxes() {
    const side = 2 * SHIFTS.along;
    const boxAt = (_, at) => boxAround(this.point((at + 0.5) * side), { width: side, height: side });

    return Array.from({ length: Math.ceil(this.length / side) }, boxAt);
  }

  /** Returns a path that ties a label to the way; empty if it touches the way. @param {Point} centre @param {Extent} extent */
  pointerFrom(centre, extent) {
    const label = boxAround(centre, extent);
    const touches = this.boxes().some((box) => sharedArea(box, label) > 0);

    return touches ? "" : `M${centre}L${this.point(this.length / 2)}`;
  }

  /** Returns how far the way runs from the centre of a box to its edge. @param {Extent} extent */
  exit({ width, height }) {
    const [dx, dy] = polar(this.angle);
    return Math.min(width / 2 / Math.abs(dx), height / 2 / Math.abs(dy));
  }
}

export class Labels {
  /** @param {Extent} frame @param {Box[]} taken */
  constructor({ width, height }, taken) {
    this.bounds = { x: 0, y: 0, width, height };
    this.taken = [...taken];
  }

  /**
   * Returns the free place that is nearest to a point of a way, and takes it.
   * @param {Way} way
   * @param {number} wanted The distance from the beginning of the way.
   * @param {Extent} extent
   * @param {Box[]} [avoided] What only this label must leave free.
   * @param {string[]} [blankNotes] The nodes whose room for a note this label may use.
   * @returns {Point}
   */
  place(way, wanted, extent, avoided = [], blankNotes = []) {
    const padded = { width: extent.width + 6, height: extent.height + 6 };
    const taken = this.taken.filter(({ noteOf }) => !noteOf || !blankNotes.includes(noteOf));
    // To cover what is there counts twice as much as to cover what may come.
    const obstacles = [...taken, ...taken, ...avoided];
    let best = { cost: Infinity, point: way.point(wanted) };

    // Between two close boxes, the only free places lie beyond the ends of the way.
    const beyond = way.length < Math.max(2 * extent.height, extent.width / 2) ? SHIFTS.most * SHIFTS.along : 0;

    for (let along = (wanted % SHIFTS.along) - beyond; along <= way.length + beyond; along += SHIFTS.along) {
      for (let side = -SHIFTS.most; side <= SHIFTS.most; side++) {
        const distance = Math.abs(along - wanted) + 2 * Math.abs(side) * SHIFTS.beside;
        if (distance >= best.cost) continue;

        const point = way.point(along, side * SHIFTS.beside);
        const cost = distance + this.covered(boxAround(point, padded), obstacles);
        if (cost < best.cost) best = { cost, point };
      }
    }

    this.taken.push(boxAround(best.point, extent));
    return best.point;
  }

  /** Takes the place of a box, unless it would cover something. @param {Box} box @param {Box[]} avoided What only this box must leave free. */
  takeIfFree(box, avoided) {
    const isFree = this.covered(box, [...this.taken, ...avoided]) < 1;
    if (isFree) this.taken.push(box);

    return isFree;
  }

  /** Returns how much of a box covers something, or lies outside the drawing. @param {Box} box @param {Box[]} obstacles */
  covered(box, obstacles) {
    const outside = box.width * box.height - sharedArea(box, this.bounds);
    return obstacles.reduce((sum, other) => sum + sharedArea(box, other) * (other.weight ?? 1), OUTSIDE_WEIGHT * outside);
  }
}
