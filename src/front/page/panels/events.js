// @ts-check
// The list "What happened": events and operations up to a moment, the latest first. What repeats itself is listed once.
// The list also has the reports of the steps. While the time is stopped, its clock counts from the stop.

import { byId, html, set, setText, withWholeNames } from "../base/dom.js";
import { duration, NUMBERS } from "../base/format.js";
import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { withReportedSteps } from "../recording/steps.js";
import { foldedText, foldOperations, listedText } from "./operations.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { Happening, ReportedStep } from "../recording/steps.js" */

const MAX_LISTED = 60;

/** How many events the list looks at. Nodes that are cut off repeat theirs several times a second. */
const MAX_SEARCHED = 2000;

const FAULT_BEGINNINGS = ["killed", "crashed", "fault-set"];

/** @typedef {Happening & {count: number, others: string[], isPinned?: boolean}} EventRow */

/** Returns the row that tells this already. The timeouts of several nodes take turns. @param {EventRow[]} rows @param {Happening} happening */
function repeatedRow(rows, { event, node, text }) {
  const candidates = event === "election" ? rows : rows.slice(-1);
  return candidates.find((row) => row.node === node && row.text === text);
}

/** Under load, nodes that do the same share a row, so that the cause of an election stays in sight. @param {EventRow} row @param {Happening} happening */
function isShared(row, { t, node = "", text }) {
  return row.text === text && row.node && row.t - t < 1e6 && !row.others.includes(node);
}

/** @param {Happening[]} happenings The latest first. @param {boolean} isLoaded */
function eventRows(happenings, isLoaded) {
  /** @type {EventRow[]} */
  const rows = [];

  for (const happening of happenings) {
    const repeated = repeatedRow(rows, happening);
    const last = rows.at(-1);

    if (repeated) repeated.count += 1;
    else if (isLoaded && last && happening.node && isShared(last, happening)) last.others.push(happening.node);
    else rows.push({ ...happening, count: 1, others: [] });
    if (rows.length === MAX_LISTED) break;
  }

  // An election has no fixed number of events, so no height of the list would always reach its cause.
  const latestFault = rows.find(({ event }) => FAULT_BEGINNINGS.includes(event));
  if (isLoaded && latestFault) latestFault.isPinned = true;
  return rows;
}

export class EventList {
  key = "";
  /** The elements of the list by their content. @type {Map<string, HTMLElement>} */
  elements = new Map();

  /** @param {Recording} recording @param {(t: number) => void} choose */
  constructor(recording, choose) {
    this.recording = recording;
    this.choose = choose;
  }

  /**
   * @param {number} t
   * @param {ReportedStep[] | undefined} steps A saved page has none.
   * @param {boolean} hasButtons Whether each row is a stop for the Tab key. A click works in any case.
   */
  draw(t, steps, hasButtons) {
    const { told, verdict, run, time } = this.recording;
    const end = firstWhere(told, (/** @type {Happening} */ one) => one.t > t);

    // The story of a finished run tells its important operations.
    const { single, folded } = foldOperations(verdict ? [] : run.operations, t);
    const isLoaded = folded.since <= t;
    setText(byId("folded"), foldedText(folded, this.recording));

    const stop = steps && time.stop;
    const stepKey = steps && `${time.position(t)} ${steps.length} ${steps.at(-1)?.since}`;
    const key = `${told[end - 1]?.t} ${isLoaded} ${single.length} ${single.at(-1)?.invoked} ${stepKey} ${hasButtons}`;
    if (key === this.key) return;
    this.key = key;

    const operations = single.map((operation) => ({
      t: operation.invoked,
      now: time.reached(operation.invoked),
      event: `operation ${operation.outcome}`,
      node: operation.node,
      text: listedText(operation),
    }));

    // A step has no moment once the recording has forgotten its marks.
    const recordedSteps = steps?.filter(({ since }) => since >= time.marks[0].t) ?? [];
    const events = withReportedSteps(told.slice(Math.max(0, end - MAX_SEARCHED), end), recordedSteps, time);
    const happenings = [...events, ...operations].filter((one) => one.t <= t);
    happenings.sort((one, other) => one.t - other.t).reverse();

    set(byId("events"), { "aria-live": stop && "polite" });
    this.list(eventRows(happenings, isLoaded), stop?.now, hasButtons);
  }

  /** @param {Happening} happening @param {number | undefined} stoppedAt */
  timeText({ t, now }, stoppedAt) {
    const { recording } = this;
    if (stoppedAt === undefined) return recording.clock(t, recording.verdict ? 3 : 0);

    const passed = (now ?? recording.time.ofAction(t)) - stoppedAt;
    return passed < 0 ? `−${duration(-passed)}` : `+${NUMBERS.format(Math.round(passed / 1000))} ms`;
  }

  /**
   * Changes only the rows that differ: in most cases, the latest event comes on top.
   * @param {EventRow[]} rows
   * @param {number | undefined} stoppedAt
   * @param {boolean} hasButtons
   */
  list(rows, stoppedAt, hasButtons) {
    const times = rows.map((row) => this.timeText(row, stoppedAt));
    const known = this.elements;
    this.elements = new Map();

    for (const [at, row] of rows.entries()) {
      const isSameMoment = stoppedAt !== undefined && times[at] === times[at - 1];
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
  element({ t, event, node = "", text, count, others, isPinned }, time, isButton) {
    const repeated = count > 1 ? ` (${say("{count} times", { count })})` : "";
    const subject =
      others.length > 0
        ? html("b", { title: [node, ...others].join(", ") }, `${node} +${others.length}`)
        : html("b", {}, node);
    const body = event === "hint" ? withWholeNames(text) : text;
    const sentence = html("span", {}, ...(node ? [subject, " "] : []), body, repeated);

    const content = html(
      isButton ? "button" : "div",
      { class: "row", title: say("Show this moment"), click: () => this.choose(t) },
      html("time", {}, time),
      sentence,
    );
    return html("li", { class: isPinned ? `${event} pinned` : event }, content);
  }
}
