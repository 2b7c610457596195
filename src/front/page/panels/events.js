// @ts-check
// The list "What happened": events and operations up to a moment, the latest first. What repeats itself is listed once.

import { byId, html, setText } from "../base/dom.js";
import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { foldedText, foldOperations } from "./operations.js";

/** @import { Recording } from "../recording/recording.js" */

const MAX_LISTED = 60;

/** How many events the list looks at. Nodes that are cut off repeat theirs several times a second. */
const MAX_SEARCHED = 2000;

const FAULT_BEGINNINGS = ["killed", "crashed", "fault-set"];

/**
 * @typedef {{t: number, event: string, node?: string, text: string}} Happening
 * @typedef {Happening & {count: number, others: string[], isPinned?: boolean}} EventRow
 */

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

  /** @param {number} t */
  draw(t) {
    const { told, verdict, run } = this.recording;
    const end = firstWhere(told, (/** @type {Happening} */ one) => one.t > t);

    // The story of a finished run tells its important operations.
    const { single, folded } = foldOperations(verdict ? [] : run.operations, t);
    const isLoaded = folded.since <= t;
    setText(byId("folded"), foldedText(folded, this.recording));

    const key = `${told[end - 1]?.t} ${isLoaded} ${single.length} ${single.at(-1)?.invoked}`;
    if (key === this.key) return;
    this.key = key;

    const operations = single.map(({ invoked, node, text, outcome }) => ({
      t: invoked,
      event: `operation ${outcome}`,
      node,
      text,
    }));
    const happenings = [...told.slice(Math.max(0, end - MAX_SEARCHED), end), ...operations];
    happenings.sort((one, other) => one.t - other.t).reverse();
    this.list(eventRows(happenings, isLoaded));
  }

  /** Changes only the rows that differ: in most cases, the latest event comes on top. @param {EventRow[]} rows */
  list(rows) {
    const known = this.elements;
    this.elements = new Map();
    for (const row of rows) {
      const key = JSON.stringify(row);
      this.elements.set(key, known.get(key) ?? this.element(row));
    }

    for (const [key, element] of known) if (!this.elements.has(key)) element.remove();

    let next = byId("events").firstChild;
    for (const element of this.elements.values()) {
      if (element === next) next = next.nextSibling;
      else byId("events").insertBefore(element, next);
    }
  }

  /** @param {EventRow} row */
  element({ t, event, node = "", text, count, others, isPinned }) {
    const time = html("time", {}, this.recording.clock(t, this.recording.verdict ? 3 : 0));
    const repeated = count > 1 ? ` (${say("{count} times", { count })})` : "";
    const subject =
      others.length > 0
        ? html("b", { title: [node, ...others].join(", ") }, `${node} +${others.length}`)
        : html("b", {}, node);
    const sentence = html("span", {}, ...(node ? [subject, " "] : []), text + repeated);

    const button = html(
      "button",
      { type: "button", title: say("Show this moment"), click: () => this.choose(t) },
      time,
      sentence,
    );
    return html("li", { class: isPinned ? `${event} pinned` : event }, button);
  }
}
