// @ts-check
// Draws each message on its link and each timer at its node, while the time is stopped or slow. In the live picture, they
// are buttons. Each keeps its element while it moves, so a click or the focus does not lose it.

import { byId, set, setText, svg } from "../base/dom.js";
import { duration, shortened } from "../base/format.js";
import { say } from "../base/words.js";
import { describeTravelling } from "../story/travelling.js";
import { CLOCK, LANE, MAX_TOKEN_LETTERS } from "./flights.js";
import { boxAround, distinctEnd, Labels, textWidth, Way } from "./labels.js";
import { degrees, wayBetween } from "./places.js";

/** @import { NodeTimer, TimeState, Travelling } from "../recording/cluster_time.js" */
/** @import { Extent } from "./frame.js" */
/** @import { Places, Point } from "./places.js" */

/**
 * @typedef {{messageAction: "drop" | "deliver", actOn: (message: number) => void, expire: (node: string) => void,
 *   command: (...words: string[]) => string}} TimeActions
 */

/** More labels would cover each other. */
const MAX_LABELLED = 12;

/** Among more messages, only the selected nodes show their heartbeats. */
const MAX_WITH_HEARTBEATS = 8;

const PILL_SIZE = 16;
const TIMER_PILL = { width: 96, height: 22 };
const SMALL_PILL = { width: 18, height: 18 };

/** @param {Travelling[]} messages @param {string[]} selected */
function shownHeartbeats(messages, selected) {
  const idle = messages.filter(({ isIdle }) => isIdle);
  if (messages.length <= MAX_WITH_HEARTBEATS || idle.length === messages.length) return idle;

  return idle.filter(({ from, to }) => selected.includes(from) || selected.includes(to));
}

/** In a large ring, only one of equal messages says its content. @param {Travelling} message @param {Travelling[]} all @param {Places} places */
function pillLabel(message, all, { centres }) {
  const { label, brief } = describeTravelling(message);
  const ends = [message.from, message.to].map((id) => distinctEnd(id, [...centres.keys()])).join("→");

  const areEqual = all.every((other) => describeTravelling(other).label === label);
  if (centres.size > 5 && areEqual && message !== all.at(all.length / 2)) return ends;

  return `${ends} ${shortened(brief ?? label, MAX_TOKEN_LETTERS)}`;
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

    set(this.group, {
      class: `pill ${kind}`,
      transform: `translate(${centre})`,
      role: action ? "button" : "img",
      tabindex: action && 0,
    });
    set(this.shape, boxAround([0, 0], extent));
    setText(this.label, label);
    setText(this.title, title);
  }
}

export class TimeLayer {
  ways = svg("g", { "aria-hidden": "true" });
  group = svg("g");
  /** @type {Map<string, Pill>} */
  pills = new Map();
  /** What the last drawing was made from. @type {unknown[]} */
  causes = [];
  /** Null where nobody can change the time, as in the past. @type {TimeActions | null} */
  actions = null;
  /** What is covered, with the messages and the timers. @type {Labels | null} */
  room = null;

  /** @param {TimeState | null | undefined} time @param {Places} places @param {Labels} room @param {string[]} selected */
  draw(time, places, room, selected) {
    const causes = [time, places, room, this.actions, this.actions?.messageAction, selected.join()];
    if (causes.every((cause, at) => cause === this.causes[at])) return;
    this.causes = causes;

    const labels = new Labels(room.bounds, room.taken);
    const timers = time?.timers.filter(({ leftUs, isPaused }) => leftUs !== null && !isPaused) ?? [];
    // A held message does not move, so it is drawn only where a click can deliver it.
    const held = (this.actions && time?.held) || [];
    const news = [...(time?.messages ?? []), ...held].filter(({ isIdle }) => !isIdle);
    const idle = shownHeartbeats(time?.messages ?? [], selected);

    this.room = labels;
    this.ways.replaceChildren();
    this.keepOnly([
      ...timers.map((timer) => this.drawTimer(timer, places, labels)),
      ...news.map((message, at) =>
        this.drawMessage(
          message,
          at < MAX_LABELLED ? pillLabel(message, news.slice(0, MAX_LABELLED), places) : "",
          places,
          labels,
        ),
      ),
      ...idle.map((message) => this.drawMessage(message, "", places, labels)),
    ]);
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

  /** @param {string} key */
  pill(key) {
    const pill = this.pills.get(key) ?? new Pill();
    this.pills.set(key, pill);

    if (!pill.group.isConnected) this.group.append(pill.group);
    return pill;
  }

  /** @param {NodeTimer} timer @param {Places} places @param {Labels} labels */
  drawTimer({ node, leftUs }, { centres, plate }, labels) {
    const place = centres.get(node);
    if (!place || plate.kind === "dot") return null;

    // In a high ring, or below the note of another node, a box has no room above it.
    const [x, y] = place;
    const inwards = x > labels.bounds.width / 2 ? -1 : 1;
    const isBelowNote = [...centres.values()].some(
      ([otherX, otherY]) =>
        otherY < y - plate.height &&
        y - otherY < plate.height + plate.below + TIMER_PILL.height &&
        Math.abs(otherX - x) < plate.width / 2,
    );
    /** @type {Point} */
    const centre =
      plate.kind === "full" && centres.size <= 5 && !isBelowNote
        ? [x + (plate.width - TIMER_PILL.width) / 2 - 6, Math.max(TIMER_PILL.height / 2, y - plate.height / 2 - 8)]
        : [x + (inwards * (plate.width + TIMER_PILL.width)) / 2, y - (plate.height - TIMER_PILL.height) / 2];
    labels.taken.push(boxAround(centre, TIMER_PILL));

    const { actions } = this;
    const time = duration(leftUs);
    const text = say("the timer of {node}, {time} left", { node, time });
    const title = actions ? `${say("Fire {timer}", { timer: text })}\n${actions.command("expire", node)}` : text;

    const pill = this.pill(`timer ${node}`);
    pill.draw({
      kind: "timer",
      centre,
      extent: TIMER_PILL,
      label: time,
      title,
      action: actions && (() => actions.expire(node)),
    });
    set(pill.sign, { d: CLOCK, transform: `translate(${12 - TIMER_PILL.width / 2} 0) scale(.8)` });
    return pill;
  }

  /** @param {Travelling} message @param {string} label @param {Places} places @param {Labels} labels */
  drawMessage(message, label, places, labels) {
    const { number, from, to, leftUs, takesUs, isIdle, hold } = message;
    const way = wayBetween(places, from, to, LANE);
    if (!way) return null;

    const { actions } = this;
    const { label: content, tone } = describeTravelling(message);
    const kind = `flight ${isIdle ? "idle" : tone}${hold ? " on-hold" : ""}`;
    const extent = label ? { width: textWidth(label, PILL_SIZE) + 16, height: 26 } : SMALL_PILL;

    // Near its sender, the links of a node are too close to each other to tell their messages apart.
    const progress = hold ? 0 : 1 - leftUs / Math.max(1, takesUs);
    const centre = labels.place(way, way.length * (0.35 + 0.5 * progress), extent);
    this.drawWay(way, centre, kind);

    const text = hold
      ? say("the message from {from} to {to}: {content}, held", { from, to, content })
      : say("the message from {from} to {to}: {content}, {time} left", { from, to, content, time: duration(leftUs) });
    const offers = {
      drop: say("Drop {message}", { message: text }),
      deliver: say("Deliver {message}", { message: text }),
    };
    const title = actions
      ? `${offers[actions.messageAction]}\n${actions.command(actions.messageAction, String(number))}`
      : text;

    const pill = this.pill(`message ${number}`);
    pill.draw({ kind, centre, extent, label, title, action: actions && (() => actions.actOn(number)) });
    return pill;
  }

  /** The arrow runs through its message, also if that has found room only beside the link. @param {Way} way @param {Point} centre @param {string} kind */
  drawWay(way, centre, kind) {
    const end = way.point(way.length);
    const transform = `translate(${end}) rotate(${degrees(new Way(centre, end).angle)})`;

    const behind = svg("path", { class: "way", d: `M${way.from}L${centre}` });
    const ahead = svg("path", { class: "way ahead", d: `M${centre}L${end}` });
    this.ways.append(
      svg("g", { class: kind }, behind, ahead, svg("path", { class: "head", d: "M0 0l-12 -6v12Z", transform })),
    );
  }
}
