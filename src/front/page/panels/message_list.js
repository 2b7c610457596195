// @ts-check
// Lists the messages that are in flight or held while the time is stopped or slow, with the numbers and names of
// `cluster time`. In the present of a live page, a click drops or delivers one. Each keeps its row until it is gone, so
// a click or the focus does not lose it.

import { byId, html, set, setText } from "../base/dom.js";
import { duration } from "../base/format.js";
import { say } from "../base/words.js";
import { distinctEnd } from "../picture/labels.js";
import { messageTitle } from "../picture/time_layer.js";
import { queueOf } from "../recording/cluster_time.js";
import { messageTone } from "../story/message_labels.js";

/** @import { TimeActions } from "../picture/time_layer.js" */
/** @import { TimeState, Travelling } from "../recording/cluster_time.js" */
/** @import { State } from "../recording/recording.js" */

/** @param {TimeState} time */
function queueCounts({ messages, omitted, held = [], omittedHeld = 0 }) {
  const counts = [say("{count} in flight", { count: messages.length + omitted })];
  if (held.length > 0) counts.push(say("{count} held", { count: held.length + omittedHeld }));
  if (omitted + omittedHeld > 0) counts.push(say("{count} not listed", { count: omitted + omittedHeld }));

  return counts.join(", ");
}

/** The button has only the name of the message, and `time.css` stretches it over the whole row. */
class MessageRow {
  route = html("span", { class: "route" });
  state = html("small");

  /** @param {number} number @param {() => void} act */
  constructor(number, act) {
    // The second half of a double click would hit the message that has taken this place.
    const click = (/** @type {MouseEvent} */ event) => event.detail <= 1 && act();

    this.button = html("button", { type: "button", value: number, click });
    this.item = html("li", {}, html("b", {}, String(number)), this.route, this.button, this.state);
  }

  /** @param {Travelling} message @param {string[]} nodes @param {TimeActions | null} actions */
  draw(message, nodes, actions) {
    const { from, to, text, hold, leftUs, isIdle } = message;
    const title = messageTitle(message, actions);

    setText(this.route, `${distinctEnd(from, nodes)}→${distinctEnd(to, nodes)}`);
    setText(this.button, text);
    setText(this.state, hold ? say("held") : duration(leftUs));

    set(this.item, { class: `${isIdle ? "idle" : messageTone(message)}${hold ? " on-hold" : ""}` });
    set(this.button, { title, "aria-label": title, "aria-disabled": !actions && "true" });
  }
}

export class MessageList {
  list = byId("queued");
  /** The row of each message by its number. @type {Map<number, MessageRow>} */
  rows = new Map();
  /** What the last drawing was made from. @type {unknown[]} */
  causes = [];
  /** @type {TimeActions | null} */
  actions = null;

  /** The number of the message that has the pointer, or else the focus of the keyboard. */
  get pointed() {
    const button = this.list.querySelector("button:hover") ?? this.list.querySelector(":focus-visible");
    return button ? Number(button.value) : null;
  }

  /** @param {State} state @param {TimeActions | null} actions Null where nobody can change the time. */
  draw({ time, entries }, actions) {
    const causes = [time, actions, actions?.messageAction];
    if (causes.every((cause, at) => cause === this.causes[at])) return;
    this.causes = causes;
    this.actions = actions;

    const queue = time ? queueOf(time) : [];
    this.removeAllBut(queue);
    this.arrange(queue, [...entries.keys()]);

    document.body.classList.toggle("with-queue", time !== null);
    byId("time-hint").hidden = !actions;
    setText(byId("queue-counts"), time ? queueCounts(time) : "");
  }

  /** @param {Travelling[]} queue */
  removeAllBut(queue) {
    const kept = new Set(queue.map(({ number }) => number));

    for (const [number, { button, item }] of this.rows) {
      if (kept.has(number)) continue;

      // The next message does not get the focus, because a repeated key would drop it too.
      if (button === document.activeElement) byId("queue-title").focus();
      item.remove();
      this.rows.delete(number);
    }
  }

  /** @param {Travelling[]} queue @param {string[]} nodes */
  arrange(queue, nodes) {
    let next = this.list.firstChild;

    for (const message of queue) {
      const { number } = message;
      const row = this.rows.get(number) ?? new MessageRow(number, () => this.actions?.actOn(number));
      this.rows.set(number, row);
      row.draw(message, nodes, this.actions);

      if (row.item === next) next = next.nextSibling;
      else this.list.insertBefore(row.item, next);
    }
  }
}
