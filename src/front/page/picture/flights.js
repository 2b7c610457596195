// Draws the messages of a scene. Each is an arrow that grows along its link, and a token with its label.

import { set, svg } from "../base/dom.js";
import { shortened } from "../base/format.js";
import { say } from "../base/words.js";
import { CLIENT } from "../story/story.js";
import { boxAround, Labels, textWidth } from "./labels.js";
import { degrees, MAX_CAPTIONED, wayBetween } from "./places.js";

/** @import { Flight } from "../story/story.js" */
/** @import { Extent } from "./frame.js" */
/** @import { Way } from "./labels.js" */
/** @import { Places, Point } from "./places.js" */

/** Arrows keep to the right of their link, so that a request and its answer do not cover each other. */
export const LANE = 8;

/** On lanes so far from their link, two tokens with notes fit above each other. */
const WIDE_LANE = 28;

const ARROW_HEAD = 15;

/** The room for the cross or the clock before a label. */
const TOKEN_SIGN = 22;

/** The font size of a label. On a phone, the boxes leave little room. */
const TOKEN_SIZES = { usual: 18, narrow: 15 };

export const MAX_TOKEN_LETTERS = 26;

const CROSS = "M-6 -6L6 6M6 -6L-6 6";
export const CLOCK = "M0 -8a8 8 0 0 1 0 16a8 8 0 0 1 0 -16M0 -5V0L4 2";

/** Returns whether a message ends its step in the middle of its link. @param {Flight} flight */
function staysOnLink({ fate }) {
  return fate === "lost" || fate === "waiting";
}

/** @param {Flight} flight */
export function isMoving(flight) {
  return !(flight.wasUnderWay && staysOnLink(flight));
}

/** @param {Point} from @param {Point} to @param {number} part @returns {Point} */
function pointBetween(from, to, part) {
  return [from[0] + part * (to[0] - from[0]), from[1] + part * (to[1] - from[1])];
}

/** Returns a token, and its size. The sign and the note of its fate show only once it has met that fate. @param {Flight} flight @param {string} label @param {number} size */
function createToken({ from, tone, fate }, label, size) {
  const sign = { lost: CROSS, unheard: CROSS, waiting: CLOCK }[fate];
  if (tone === "faint" || label === "") {
    const dot = svg("circle", { r: 6 });
    return { token: svg("g", {}, dot, ...(sign ? [svg("path", { class: "sign", d: sign })] : [])), extent: { width: 14, height: 14 } };
  }

  const note = { lost: size === TOKEN_SIZES.narrow ? say("dropped") : say("from {node}: dropped", { node: from }), waiting: say("in flight") }[fate] ?? "";
  // The room between the nodes and the client holds only one line.
  const text = tone === "stale" ? `${label} ⚠ ${say("stale")}` : label;
  const indent = sign ? TOKEN_SIGN : 0;
  const width = Math.max(textWidth(text, size), textWidth(note, size - 4)) + indent + 20;
  const height = size + 12 + (note ? size - 3 : 0);
  const baseline = -height / 2 + size + 3.5;

  const parts = [svg("rect", { ...boxAround([0, 0], { width, height }), rx: 13 }), svg("text", { class: "label", x: indent / 2, y: baseline, "font-size": size }, text)];
  if (sign) parts.push(svg("path", { class: "sign", d: sign, transform: `translate(${17 - width / 2} 0)` }));
  if (note) parts.push(svg("text", { class: "note", x: indent / 2, y: baseline + size - 2, "font-size": size - 4 }, note));
  return { token: svg("g", {}, ...parts), extent: { width, height } };
}

/** Returns where on its way a message stops if it does not arrive: on the line of a partition, or else in the middle. @param {Way} way @param {Places} places */
function stopOnLink(way, { borders }) {
  const [from, to] = [way.from[0], way.point(way.length)[0]];
  const crossed = borders.find(([[x1], [x2]]) => x1 === x2 && (from - x1) * (to - x1) < 0);
  return crossed ? (way.length * (crossed[0][0] - from)) / (to - from) : way.length / 2;
}

/**
 * Returns the way of a message, and where on it the message stops if it does not arrive.
 * If messages stay on a link in both directions, each arrow must still end at its own token.
 * @param {Flight} flight
 * @param {Flight[]} flights All of its step.
 * @param {Places} places
 * @param {Extent} extent Of its token.
 */
function routeOf(flight, flights, places, extent) {
  const { from, to } = flight;
  const way = wayBetween(places, from, to, LANE);
  if (!way) return null;

  const middle = stopOnLink(way, places);
  const isOpposed = staysOnLink(flight) && flights.some((other) => staysOnLink(other) && other.from === to && other.to === from);
  if (!isOpposed) return { way, middle };

  // If the link is long enough for both tokens, each stops on the side of its sender.
  const reach = way.exit(extent) + 4;
  if (middle > 2 * reach) return { way, middle: middle - reach };

  const wide = /** @type {Way} */ (wayBetween(places, from, to, WIDE_LANE));
  return { way: wide, middle: stopOnLink(wide, places) };
}

/** A token that stays must not seem to lie on another link of its sender. In a larger ring, links cross anyway. @param {Flight} flight @param {Places} places */
function otherLinks(flight, places) {
  if (!staysOnLink(flight) || flight.from === CLIENT || places.centres.size > 3) return [];

  const others = [...places.centres.keys()].filter((id) => id !== flight.from && id !== flight.to);
  return others.flatMap((id) => wayBetween(places, flight.from, id)?.boxes() ?? []);
}

/** On another node, the answer to a client would seem to come from there. @param {Flight} flight @param {Places} places */
function otherNodes({ from, to }, { centres, plate }) {
  const others = [...centres].filter(([id]) => id !== from && id !== to);
  return others.map(([, centre]) => ({ ...boxAround(centre, plate), weight: 10 }));
}

/** Returns whether a token on an arrow would leave too little of it to show its direction. @param {Way} way @param {Extent} extent */
function hidesArrow(way, extent) {
  return way.length - 2 * way.exit(extent) < 2 * ARROW_HEAD;
}

export class Flights {
  arrows = svg("g", { "aria-hidden": "true" });
  tokens = svg("g", { "aria-hidden": "true" });
  /** @type {Flight[]} */
  flights = [];
  /** @type {Labels | null} */
  room = null;
  /** Each function draws one message at a progress from 0 to 1. @type {((progress: number) => void)[]} */
  movers = [];
  /** The nodes without a note. Messages of the client use that room, to stay on their arrows. @type {string[]} */
  blankNotes = [];
  isNarrow = false;

  /** @param {Flight[]} flights @param {number} progress @param {Places} places @param {Labels} room What the nodes and the faults have taken. */
  draw(flights, progress, places, room) {
    if (flights !== this.flights || room !== this.room) this.rebuild(flights, places, room);

    const eased = progress * progress * (3 - 2 * progress);
    for (const move of this.movers) move(eased);
  }

  /** @param {Flight[]} flights @param {Places} places @param {Labels} room */
  rebuild(flights, places, room) {
    [this.flights, this.room, this.movers] = [flights, room, []];
    const labels = new Labels(room.bounds, room.taken);

    // A message that stays on its link chooses first, so that it keeps its place from step to step.
    const rank = (/** @type {Flight} */ flight) => (flight.tone === "faint" ? 3 : isMoving(flight) ? 2 - Number(staysOnLink(flight)) : 0);
    const drawn = flights.toSorted((one, other) => rank(one) - rank(other)).flatMap((flight) => this.create(flight, places, labels));
    this.arrows.replaceChildren(...drawn.map(({ arrow }) => arrow));
    this.tokens.replaceChildren(...drawn.map(({ carrier }) => carrier).reverse());
  }

  /** @param {Flight} flight @param {Places} places @param {Labels} labels */
  create(flight, places, labels) {
    const isOfClient = [flight.from, flight.to].includes(CLIENT);
    // Labels of many messages would cover each other.
    const isCrowded = places.centres.size > MAX_CAPTIONED && this.flights.length > 3 && !isOfClient;
    const { token, extent } = createToken(flight, isCrowded ? "" : shortened(flight.label ?? "", MAX_TOKEN_LETTERS), this.isNarrow ? TOKEN_SIZES.narrow : TOKEN_SIZES.usual);

    const route = routeOf(flight, this.flights, places, extent);
    if (!route) return [];

    const { way, middle } = route;
    const [first, last] = [flight.wasUnderWay ? middle : 0, staysOnLink(flight) ? middle : way.length];
    const wanted = staysOnLink(flight) ? middle : Math.max(way.length / 2, way.length - ARROW_HEAD - 8 - way.exit(extent));
    const arrowParts = isOfClient && hidesArrow(way, extent) ? way.boxes() : [];
    const tip = boxAround(way.point(way.length - ARROW_HEAD / 2), { width: ARROW_HEAD, height: ARROW_HEAD });
    const rest = labels.place(way, wanted, extent, [tip, ...arrowParts, ...otherLinks(flight, places), ...(isOfClient ? otherNodes(flight, places) : [])], isOfClient ? this.blankNotes : []);
    const start = isMoving(flight) ? way.point(first) : rest;

    const trail = svg("line", { class: "trail" });
    const head = svg("path", { class: "head", d: `M0 0l${-ARROW_HEAD} -7v14Z` });
    const ahead = flight.fate === "waiting" ? [svg("line", { class: "ahead", x1: middle, x2: way.length })] : [];
    const arrow = svg("g", { class: `flight ${flight.tone}`, transform: `translate(${way.from}) rotate(${degrees(way.angle)})` }, ...ahead, trail, head);

    const pointer = svg("path", { class: "pointer", d: way.pointerFrom(rest, extent) });

    this.movers.push((progress) => {
      const reached = first + progress * (last - first);
      const hasEnded = progress === 1 || !isMoving(flight);
      const fate = hasEnded ? flight.fate : "moving";

      set(pointer, { visibility: !hasEnded && "hidden" });
      set(trail, { x2: Math.max(0, reached - ARROW_HEAD / 2) });
      set(head, { transform: `translate(${fate === "waiting" ? way.length : reached} 0)`, class: `head ${fate}` });
      set(token, { transform: `translate(${pointBetween(start, rest, progress)})`, class: `token ${fate}` });
    });

    const carrier = svg("g", { class: `flight ${flight.tone}`, "data-from": flight.from, "data-to": flight.to }, pointer, token);
    return [{ arrow, carrier }];
  }
}
