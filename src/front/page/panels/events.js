// @ts-check
// Draws the list "What happened". While time does not run, its clock counts virtual time from the stop.

import { byId, html, onClick, set, setText, withWholeNames } from "../base/dom.js";
import { say } from "../base/words.js";
import { isStepped, timestampOf } from "../recording/happenings.js";
import { listedEvents } from "./event_rows.js";
import { unlistedText } from "./operations.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { EventRow } from "./event_rows.js" */

export class EventList {
  key = "";
  /** Whether the user has asked for the operations that the list would only count. */
  listsAll = false;
  /** The timestamp of the row that the user has just chosen. @type {number | null} */
  clicked = null;
  /** The elements of the list by their content. @type {Map<string, HTMLElement>} */
  elements = new Map();

  /** @param {Recording} recording @param {(t: number) => void} choose */
  constructor(recording, choose) {
    this.recording = recording;
    this.choose = choose;
    onClick("show-folded", () => (this.listsAll = !this.listsAll));
  }

  /** @param {number} t @param {boolean} hasButtons Whether each row is a stop for the Tab key. A click works in any case. */
  draw(t, hasButtons) {
    const { recording } = this;
    const { rows, unlisted } = listedEvents(recording, t, this.listsAll);

    byId("folded").hidden = unlisted.length === 0 && !this.listsAll;
    setText(byId("folded-count"), unlistedText(unlisted, recording));
    setText(byId("show-folded"), this.listsAll ? say("List fewer") : say("List them"));

    const { stop } = recording.time;
    const key = `${rows.map((row) => timestampOf(row) + row.count)} ${rows.some((row) => row.isPinned)} ${stop?.t} ${hasButtons}`;
    if (key === this.key) return;
    this.key = key;

    set(byId("events"), { "aria-live": stop && "polite", class: (stop || rows.some(isStepped)) && "stepped" });
    this.list(rows, hasButtons);

    // The later rows have gone, so the clicked one has moved.
    const clicked = rows.findIndex((row) => timestampOf(row) === this.clicked);
    byId("events").children[clicked]?.scrollIntoView({ block: "nearest" });
    this.clicked = null;
  }

  /**
   * Changes only the rows that differ: in most cases, the latest event comes on top.
   * @param {EventRow[]} rows
   * @param {boolean} hasButtons
   */
  list(rows, hasButtons) {
    const { recording } = this;
    const times = rows.map((row) => recording.timeText(timestampOf(row), row.nowUs, recording.verdict ? 3 : 0));
    const known = this.elements;
    this.elements = new Map();

    for (const [at, row] of rows.entries()) {
      const isSameMoment = (recording.time.stop || isStepped(row)) && times[at] === times[at - 1];
      const time = isSameMoment ? "" : times[at];
      const key = JSON.stringify([row, time, hasButtons]);
      this.elements.set(key, known.get(key) ?? this.element(row, time, hasButtons));
    }

    for (const [key, element] of known) if (!this.elements.has(key)) element.remove();

    let next = byId("events").firstChild;
    for (const element of this.elements.values()) {
      if (element === next) next = next.nextSibling;
      else byId("events").insertBefore(element, next);
    }
  }

  /** @param {EventRow} row @param {string} time @param {boolean} isButton */
  element({ t, at, event, node = "", text, count, others, isPinned }, time, isButton) {
    const click = () => {
      this.clicked = at ?? t;
      this.choose(t);
    };

    const repeated = count > 1 ? ` (${say("{count} times", { count })})` : "";
    const subject =
      others.length > 0
        ? html("b", { title: [node, ...others].join(", ") }, `${node} +${others.length}`)
        : html("b", {}, node);
    const body = event === "hint" ? withWholeNames(text) : text;
    const sentence = html("span", {}, ...(node ? [subject, " "] : []), body, repeated);

    const content = html(
      isButton ? "button" : "div",
      { class: "row", title: say("Show this moment"), click },
      html("time", {}, time),
      sentence,
    );
    return html("li", { class: isPinned ? `${event} pinned` : event }, content);
  }
}
