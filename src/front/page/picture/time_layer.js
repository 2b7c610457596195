// @ts-check
// Draws each message on its link and each timer at its node, while the time is stopped or slow.
//
// A message shows a short label or its number only where that covers nothing, and is a dot otherwise. The list beside the
// picture has all names, and the message at which the user points there shows its name, too.
// Each message and timer keeps its element while it moves, so a click or the focus does not lose it.

import { byId, set, setText, svg } from "../base/dom.js";
import { duration, shortened } from "../base/format.js";
import { firstOfEach } from "../base/lists.js";
import { say } from "../base/words.js";
import { queueOf } from "../recording/cluster_time.js";
import { copyLabel } from "../story/copies.js";
import { messageLabel, messageTone } from "../story/message_labels.js";
import { CLOCK, LANE, MAX_TOKEN_LETTERS } from "./flights.js";
import { boxAround, Labels, textWidth } from "./labels.js";
import { degrees, wayBetween } from "./places.js";

/** @import { NodeTimer, TimeState, Travelling } from "../recording/cluster_time.js" */
/** @import { Extent } from "./frame.js" */
/** @import { Way } from "./labels.js" */
/** @import { Places, Point } from "./places.js" */

/**
 * @typedef {{messageAction: "drop" | "deliver", actOn: (message: number) => void, expire: (node: string) => void,
 *   command: (...words: string[]) => string}} TimeActions
 * @typedef {{message: Travelling, centre: Point}} Dot
 */

/** Among more messages or nodes, labels would hide the links. */
const MAX_LABELLED = { messages: 4, nodes: 3 };

/** If more links hold messages, only the list has them. They would hide those that move. */
const MAX_HELD_LINKS = 8;

const MAX_NAME_LETTERS = 44;

const PILL_SIZE = 16;
const DOT = { width: 14, height: 14 };

/** @param {string} label @returns {Extent} */
function pillExtent(label) {
  return label ? { width: textWidth(label, PILL_SIZE) + 14, height: 24 } : DOT;
}

/** Near its sender, the links of a node are too close to each other to tell their messages apart. @param {Way} way @param {Travelling} message */
function distanceOn(way, { hold, leftUs, takesUs }) {
  const progress = 1 - leftUs / Math.max(1, takesUs);
  return way.length * (hold ? 0.2 : 0.35 + 0.5 * progress);
}

/** @param {Travelling} message */
function messageClasses(message) {
  return `flight ${message.isIdle ? "idle" : messageTone(message)}${message.hold ? " on-hold" : ""}`;
}

/** @param {Travelling} message */
function linkOf({ from, to }) {
  return `${from} ${to}`;
}

/** Held messages of one link would lie on top of each other, so the oldest one stands for all. @param {Travelling[]} queue */
function shownMessages(queue) {
  const inFlight = queue.filter(({ hold }) => !hold);
  const held = queue.filter(({ hold }) => hold);
  const oldest = firstOfEach(held, linkOf);
  const shown = oldest.length > MAX_HELD_LINKS ? inFlight : [...inFlight, ...oldest];

  return queue.filter((message) => shown.includes(message));
}

/** @param {Travelling} message @param {Places} places @returns {Dot[]} */
function dotOf(message, places) {
  const way = wayBetween(places, message.from, message.to, LANE);
  return way ? [{ message, centre: way.point(distanceOn(way, message)) }] : [];
}

/** Returns the longest label of a message that covers nothing, and takes its room. @param {Dot} dot @param {Dot[]} dots @param {Places} places @param {Labels} labels */
function fittingLabel({ message, centre }, dots, places, labels) {
  const { number, isIdle, entries = [], count } = message;
  if (isIdle) return "";

  const others = dots.filter((other) => other.message !== message && !other.message.isIdle);
  const avoided = others.map((other) => boxAround(other.centre, DOT));

  const content = entries.length > 0 ? copyLabel({ entries }, count) : messageLabel(message);
  const isSparse = others.length < MAX_LABELLED.messages && places.centres.size <= MAX_LABELLED.nodes;
  const wishes = isSparse ? [`${number} · ${shortened(content, MAX_TOKEN_LETTERS)}`] : [];
  wishes.push(String(number));

  return wishes.find((label) => labels.takeIfFree(boxAround(centre, pillExtent(label)), avoided)) ?? "";
}

/** The arrow is solid as far as the message has come. @param {Travelling} message @param {Places} places @returns {SVGElement[]} */
function messageArrow(message, places) {
  const way = wayBetween(places, message.from, message.to, LANE);
  if (!way) return [];

  const reached = distanceOn(way, message);
  const parts = [
    svg("path", { class: "way", d: `M0 0H${reached}` }),
    svg("path", { class: "way ahead", d: `M${reached} 0H${way.length}` }),
    svg("path", { class: "head", d: `M${way.length} 0l-12 -6v12Z` }),
  ];
  const transform = `translate(${way.from}) rotate(${degrees(way.angle)})`;
  return [svg("g", { class: messageClasses(message), transform }, ...parts)];
}

class Pill {
  title = svg("title");
  shape = svg("rect", { rx: 11 });
  label = svg("text", { y: 5.5 });
  sign = svg("path");
  group = svg("g", {}, this.title, this.shape, this.label, this.sign);
  /** @type {(() => void) | null} */
  action = null;

  constructor() {
    set(this.group, {
      // The second half of a double click would hit the message that has taken this place.
      click: (/** @type {MouseEvent} */ event) => event.detail <= 1 && this.action?.(),
      keydown: (/** @type {KeyboardEvent} */ event) => this.press(event),
    });
  }

  /** @param {KeyboardEvent} event */
  press(event) {
    if (event.key !== "Enter" && event.key !== " ") return;

    event.preventDefault();
    this.action?.();
  }

  /** @param {{kind: string, centre: Point, extent: Extent, label: string, title: string, action: Pill["action"]}} look */
  draw({ kind, centre, extent, label, title, action }) {
    this.action = action;

    set(this.group, { class: `pill ${kind}${action ? " clickable" : ""}`, transform: `translate(${centre})` });
    set(this.shape, boxAround([0, 0], extent));
    setText(this.label, label);
    setText(this.title, title);
  }
}

export class TimeLayer {
  ways = svg("g", { "aria-hidden": "true" });
  heartbeats = svg("g");
  /** Screen readers and the keyboard use the list of the messages. */
  messages = svg("g", { "aria-hidden": "true" }, this.heartbeats);
  timers = svg("g");
  spotlight = svg("g", { class: "spotlight", "aria-hidden": "true" });
  /** @type {Map<string, Pill>} */
  pills = new Map();
  /** What the last drawing was made from. @type {unknown[]} */
  causes = [];
  /** Null where nobody can change the time, as in the past. @type {TimeActions | null} */
  actions = null;
  /** The number of the message at which the user points in the list. @type {number | null} */
  pointed = null;
  /** What is covered, with the labels of messages. @type {Labels | null} */
  room = null;

  /** @param {TimeState | null | undefined} time @param {Places} places @param {Labels} room */
  draw(time, places, room) {
    const causes = [time, places, room, this.actions, this.actions?.messageAction, this.pointed];
    if (causes.every((cause, at) => cause === this.causes[at])) return;
    this.causes = causes;

    const labels = new Labels(room.bounds, room.taken);
    const timers = time?.timers.filter(({ leftUs, isPaused }) => leftUs !== null && !isPaused) ?? [];
    const queue = time ? queueOf(time) : [];
    this.room = labels;

    const shown = shownMessages(queue);
    const dots = shown.flatMap((message) => dotOf(message, places));
    this.keepOnly([
      ...timers.map((timer) => this.drawTimer(timer, places)),
      ...dots.map((dot) => this.drawMessage(dot, fittingLabel(dot, dots, places, labels))),
    ]);

    this.ways.replaceChildren(...firstOfEach(shown, linkOf).flatMap((message) => messageArrow(message, places)));

    const pointed = queue.find(({ number }) => number === this.pointed);
    this.spotlight.replaceChildren(...(pointed ? spotlightOn(pointed, places, room) : []));
  }

  /** @param {(Pill | null)[]} drawn */
  keepOnly(drawn) {
    for (const [key, pill] of this.pills) {
      if (drawn.includes(pill)) continue;

      if (pill.group === document.activeElement) byId("time-step")?.focus();
      pill.group.remove();
      this.pills.delete(key);
    }
  }

  /** @param {string} key @param {SVGElement} parent */
  pill(key, parent) {
    const pill = this.pills.get(key) ?? new Pill();
    this.pills.set(key, pill);

    if (!pill.group.isConnected) parent.append(pill.group);
    return pill;
  }

  /** @param {NodeTimer} timer @param {Places} places */
  drawTimer({ node, leftUs }, places) {
    const box = places.timers.get(node);
    if (!box) return null;

    const { actions } = this;
    const time = duration(leftUs);
    const text = say("the timer of {node}, {time} left", { node, time });
    const title = actions ? `${say("Fire {timer}", { timer: text })}\n${actions.command("expire", node)}` : text;

    const pill = this.pill(`timer ${node}`, this.timers);
    pill.draw({
      kind: "timer",
      centre: [box.x + box.width / 2, box.y + box.height / 2],
      extent: box,
      label: time,
      title,
      action: actions && (() => actions.expire(node)),
    });
    set(pill.group, { role: actions ? "button" : "img", tabindex: actions ? 0 : false });
    set(pill.sign, { d: CLOCK, transform: `translate(${12 - box.width / 2} 0) scale(.8)` });
    return pill;
  }

  /** @param {Dot} dot @param {string} label */
  drawMessage({ message, centre }, label) {
    const { number, isIdle } = message;
    const { actions } = this;

    const pill = this.pill(`message ${number}`, isIdle ? this.heartbeats : this.messages);
    pill.draw({
      kind: messageClasses(message),
      centre,
      extent: pillExtent(label),
      label,
      title: messageTitle(message, actions),
      action: actions && (() => actions.actOn(number)),
    });
    return pill;
  }
}

/** Returns the arrow and the name of a message, which lie above everything else. @param {Travelling} message @param {Places} places @param {Labels} room */
function spotlightOn(message, places, room) {
  const way = wayBetween(places, message.from, message.to, LANE);
  if (!way) return [];

  const label = `${message.number} · ${shortened(message.text, MAX_NAME_LETTERS)}`;
  const extent = pillExtent(label);
  const centre = new Labels(room.bounds, room.taken).place(way, way.length / 2, extent, way.boxes());

  const pill = new Pill();
  pill.draw({ kind: messageClasses(message), centre, extent, label, title: "", action: null });

  const pointer = svg("path", { class: `pointer ${messageClasses(message)}`, d: way.pointerFrom(centre, extent) });
  return [...messageArrow(message, places), pointer, pill.group];
}

/** Describes a message, and what a click does to it. @param {Travelling} message @param {TimeActions | null} actions */
export function messageTitle({ number, from, to, text: content, hold, leftUs }, actions) {
  const message = hold
    ? say("the message from {from} to {to}: {content}, held", { from, to, content })
    : say("the message from {from} to {to}: {content}, {time} left", { from, to, content, time: duration(leftUs) });
  if (!actions) return message;

  const offers = { drop: say("Drop {message}", { message }), deliver: say("Deliver {message}", { message }) };
  return `${offers[actions.messageAction]}\n${actions.command(actions.messageAction, String(number))}`;
}
