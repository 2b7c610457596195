// The ends of the logs, one below the other, aligned by index.

import { html, set, setText, Size } from "../base/dom.js";
import { labelled, say } from "../base/words.js";
import { textWidth } from "../picture/labels.js";
import { entryStage, entryWord, stageText } from "../picture/plates.js";
import { entryAt, isSameEntry, lastIndex } from "../recording/recording.js";
import { noEffectAt } from "../recording/values.js";
import { noEffectText } from "../story/texts.js";

/** @import { LostWrite } from "../recording/lost.js" */
/** @import { State, View } from "../recording/recording.js" */

/** The height of a row with two lines. In less room, the rows have one line. */
const HIGH_ROW = 42;

/** The width of the nodes' names, of a cell's term and frame, and of a letter in it. */
const NAME_WIDTH = 92;
const CELL_FRAME = 30;
const CELL_LETTER = 7.6;

/** Cells grow with their texts until only this many columns fit. */
const MIN_COLUMNS = 3;

/** Many nodes get fewer columns, because the browser needs time for each cell. */
const MAX_CELLS = 300;

/** How many entries of each log a view has. Those that it lacks among the last ones are in the snapshot. */
const TAIL = 20;

function entryText(entry) {
  const { op, key, value } = entry;
  if (op === "put") return `${key} = ${value}`;
  return op === "delete" ? say("delete {key}", { key }) : entryWord(entry);
}

/** Returns the two lines of a cell. */
function cellText(entry) {
  return [entry.key ?? "", entryWord(entry)];
}

/** Cuts a key that does not fit. Long keys often share their beginning, so the end stays. @param {string} key @param {number} most */
export function keyEnd(key, most) {
  const letters = [...key];
  return letters.length > most ? `…${letters.slice(1 - Math.max(4, most)).join("")}` : key;
}

export class Logs {
  constructor(parent) {
    this.head = html("tr", {}, html("th", { scope: "col", class: "corner" }, say("index")));
    this.body = html("tbody");
    this.size = new Size(parent);
    this.table = html("table", {}, html("caption", { class: "hidden" }, say("The latest log entries of each node")), html("thead", {}, this.head), this.body);
    parent.append(this.table);
    this.key = "";
  }

  /** Returns whether anything has changed. @param {State} state @param {LostWrite[]} lost */
  draw(state, lost) {
    const views = state.cluster.nodes.map((node) => state.views.get(node.id));
    const isCompact = this.size.height < 30 + views.length * HIGH_ROW;
    this.table.classList.toggle("compact", isCompact);
    const columns = this.columns(views, lost, isCompact);
    const indexes = columns.map(({ index }) => index);
    const reference = this.reference(state);
    const rows = state.cluster.nodes.map((node, at) => this.row(state, node.id, views[at], columns, reference, lost));
    const key = JSON.stringify([columns, rows]);
    if (key === this.key) return false;
    this.key = key;
    resize(this.head, indexes.length + 1, () => html("th", { scope: "col" }, html("div")));
    for (const [at, { index, width }] of columns.entries()) {
      const head = this.head.children[at + 1].firstChild;
      setText(head, String(index));
      head.style.width = `${width}px`;
    }
    resize(this.body, rows.length, () => html("tr", {}, html("th", { scope: "row" })));
    for (const [at, row] of rows.entries()) this.fillRow(this.body.children[at], row);
    return true;
  }

  /**
   * Returns the last columns that fit, each as wide as its texts, and how many letters its keys may have.
   * @param {(View | undefined)[]} views
   * @param {LostWrite[]} lost
   * @param {boolean} isCompact
   */
  columns(views, lost, isCompact) {
    const end = Math.max(1, ...views.map(lastIndex));
    // A lost entry may lie beyond the end of every log.
    const last = Math.min(end + MIN_COLUMNS - 1, Math.max(end, ...lost.map((one) => one.index)));
    let room = this.size.width - NAME_WIDTH;
    const widest = Math.max(60, Math.floor(room / Math.min(last, MIN_COLUMNS)) - 3);
    const columns = [];
    for (let index = last; index >= 1 && columns.length < Math.max(MIN_COLUMNS, Math.min(MAX_CELLS / views.length, TAIL)); index--) {
      const entries = [...views.map((view) => entryAt(view, index)), ...lost.filter((one) => one.index === index).map((one) => one.entry)];
      const texts = entries.flatMap((entry) => (entry ? [cellText(entry)] : []));
      const [keys, values] = [0, 1].map((part) => Math.max(1, ...texts.map((text) => text[part].length)));
      const mark = views.some((view) => noEffectAt(view, index)) ? textWidth(say("no effect"), 11) : 0;
      const width = Math.min(widest, Math.max(72, Math.ceil(CELL_FRAME + mark + CELL_LETTER * (isCompact ? keys + values + 2 : Math.max(keys, values)))));
      room -= width + 3;
      if (room < 0 && columns.length >= MIN_COLUMNS) break;
      columns.unshift({ index, width, letters: Math.floor((width - CELL_FRAME) / CELL_LETTER) - (isCompact ? Math.min(values, 4) : 0) });
    }
    return columns;
  }

  /** Returns the log with which the others are compared: that of the leader with the highest term. @param {State} state */
  reference(state) {
    const [latest] = state.leaders();
    return state.views.get(latest);
  }

  /** @param {State} state @param {View | undefined} view @param {View | undefined} reference @param {LostWrite[]} lost */
  row(state, id, view, columns, reference, lost) {
    const matched = id === reference?.leader ? undefined : reference?.matched[id];
    const cells = columns.map(({ index, letters }) => {
      const entry = entryAt(view, index);
      if (!view || !entry) return view && index < view.log.first ? { isOld: true } : null;
      const expected = reference && entryAt(reference, index);
      const isOther = Boolean(expected ? !isSameEntry(entry, expected) : reference && index > lastIndex(reference));
      const [key, value] = cellText(entry);
      return {
        text: [keyEnd(key, letters), value],
        term: entry.term,
        title: labelled(say("entry {index}, term {term}, written by {leader}", { index, term: entry.term, leader: entry.leader }), entryText(entry)),
        stage: entryStage(view, index),
        noEffect: noEffectAt(view, index),
        isMatched: index === matched,
        isOther,
      };
    });
    const gone = columns.map(({ index }) => {
      const [entry, now] = [lost.findLast((one) => one.index === index && one.holders.includes(id))?.entry, entryAt(view, index)];
      return entry && !(now && isSameEntry(entry, now)) ? entry : null;
    });
    return { id, condition: state.condition(id), cells, gone };
  }

  fillRow(element, { id, condition, cells, gone }) {
    set(element, { class: condition });
    setText(element.firstChild, id);
    resize(element, cells.length + 1, createCell);
    for (const [at, cell] of cells.entries()) fillCell(element.children[at + 1], cell, gone[at]);
  }
}

/** Adds or removes the last children of an element. */
function resize(element, count, create) {
  while (element.children.length > count) element.lastChild.remove();
  while (element.children.length < count) element.append(create());
}

/** Returns an empty cell. */
function createCell() {
  return html("td", {}, html("div", {}, html("small"), html("span"), html("b")), html("s", { class: "gone", hidden: "" }));
}

/** Shows an entry; none if `cell` is null. `gone` is the lost entry that stood here. */
function fillCell(element, cell, gone) {
  const [box, struck] = element.children;
  set(struck, { hidden: !gone && "", title: gone && labelled(say("acknowledged, then lost"), entryText(gone)) });
  setText(struck, gone ? cellText(gone).join(" ") : "");
  set(box, { hidden: Boolean(gone) && !cell?.text && "" });
  const fill = (className, title, ...texts) => {
    set(element, { title });
    set(box, { class: className });
    for (const [at, part] of [...box.children].entries()) setText(part, texts[at] ?? "");
  };
  if (!cell) return fill(false, false);
  if (cell.isOld) return fill("old", say("in the snapshot, or before the recorded end of the log"), "", say("kept in"), say("snapshot"));
  const classes = ["entry", cell.stage];
  if (cell.noEffect) classes.push("void");
  if (cell.isOther) classes.push("other");
  if (cell.isMatched) classes.push("matched");
  const notes = [stageText(cell.stage)];
  if (cell.noEffect) notes.push(labelled(say("no effect"), noEffectText(cell.noEffect)));
  if (cell.isOther) notes.push(say("not in the leader's log"));
  if (cell.isMatched) notes.push(say("the leader knows that the log matches up to here"));
  fill(classes.join(" "), `${cell.title}; ${notes.join("; ")}`, `${cell.isOther ? "≠ " : ""}t${cell.term}${cell.noEffect ? ` ${say("no effect")}` : ""}`, ...cell.text);
}
