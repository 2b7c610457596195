// The logs, one below the other, aligned by index. If the cells have no room for their keys and values, they become
// narrow, as in the Raft paper. If those do not fit either, the table scrolls. A range of indexes that the recording
// lacks has one column.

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
const NAME_WIDTH = 66;
const CELL_FRAME = 30;
const CELL_LETTER = 7.6;

/** The gap between two cells. */
const CELL_GAP = 3;

/** Cells grow with their texts until only this many columns fit. */
const MIN_COLUMNS = 3;

/** While time runs, many nodes get fewer columns, because the browser needs time for each cell. */
const MAX_CELLS = 1000;

/**
 * A gap stands for the indexes from `first` to `index`. The keys of any other column may have so many `letters`.
 * @typedef {{first: number, index: number, width: number, least: number, letters?: number, isGap?: boolean}} Column
 */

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

/** Returns the indexes of the recorded, the last and the lost entries, in order. @param {(View | undefined)[]} views @param {LostWrite[]} lost */
function recordedIndexes(views, lost) {
  const indexes = views.flatMap((view) => view?.log?.entries.map((_, at) => view.log.first + at) ?? []);
  const ends = views.map((view) => Math.max(1, lastIndex(view)));
  const end = Math.max(1, ...ends);

  // A lost entry may lie beyond the end of every log.
  const beyond = lost.map(({ index }) => index).filter((index) => index > end && index < end + MIN_COLUMNS);
  return [...new Set([...indexes, ...ends, ...beyond])].sort((one, other) => one - other);
}

/** Returns a column that is as wide as its texts, and the least width for its terms. @param {(View | undefined)[]} views @param {LostWrite[]} lost */
function wideColumn(index, views, lost, isCompact, widest) {
  const gone = lost.flatMap((one) => (one.index === index && one.entry) || []);
  const entries = [...views.flatMap((view) => entryAt(view, index) ?? []), ...gone];
  const [keys, values] = [0, 1].map((part) => Math.max(1, ...entries.map((entry) => cellText(entry)[part].length)));
  const mark = views.some((view) => noEffectAt(view, index)) ? textWidth(say("no effect"), 11) : 0;

  const width = Math.min(widest, Math.max(72, Math.ceil(CELL_FRAME + mark + CELL_LETTER * (isCompact ? keys + values + 2 : Math.max(keys, values)))));
  const letters = Math.floor((width - CELL_FRAME) / CELL_LETTER) - (isCompact ? Math.min(values, 4) : 0);
  const digits = Math.max(String(index).length - 1, ...entries.map(({ term }) => String(term).length));
  return { first: index, index, width, letters, least: gone.length > 0 ? width : 20 + 8 * digits };
}

/** Adds a column for each range of indexes between the others. @param {Column[]} columns @returns {Column[]} */
function withGaps(columns) {
  return columns.flatMap((column, at) => {
    const gap = { first: (columns[at - 1]?.index ?? 0) + 1, index: column.index - 1, isGap: true };
    const width = Math.ceil(CELL_LETTER * (headText(gap).length + 1));

    return gap.first <= gap.index ? [{ ...gap, width, least: width }, column] : [column];
  });
}

/** @param {{first: number, index: number}} column */
function headText({ first, index }) {
  return first < index ? `${first}–${index}` : String(index);
}

export class Logs {
  key = "";
  /** Whether the table stays scrolled to the latest entries. */
  followsEnd = true;

  constructor(parent) {
    this.parent = parent;
    this.head = html("tr", {}, html("th", { scope: "col", class: "corner" }));
    this.body = html("tbody");
    this.size = new Size(parent);
    this.table = html("table", {}, html("caption", { class: "hidden" }, say("The log of each node")), html("thead", {}, this.head), this.body);
    parent.append(this.table);
    parent.addEventListener("scroll", () => (this.followsEnd = parent.scrollLeft + parent.clientWidth > parent.scrollWidth - CELL_FRAME));
  }

  /** Returns whether anything has changed. @param {State} state @param {LostWrite[]} lost */
  draw(state, lost) {
    const views = state.cluster.nodes.map((node) => state.views.get(node.id));
    const isCompact = this.size.height < 30 + views.length * HIGH_ROW;
    const most = state.time ? Infinity : Math.max(MIN_COLUMNS, Math.floor(MAX_CELLS / views.length));
    const { columns, isNarrow, scrolls } = this.layOut(recordedIndexes(views, lost).slice(-most), views, lost, isCompact);

    const reference = this.reference(state);
    const rows = state.cluster.nodes.map((node, at) => this.row(state, node.id, views[at], columns, reference, lost));
    const key = JSON.stringify([columns, rows, isCompact, scrolls]);
    if (key === this.key) return false;
    this.key = key;

    set(this.table, { class: `${isCompact ? "compact" : ""} ${isNarrow ? "narrow" : ""}` });
    setText(this.head.firstChild, scrolls ? `◂ ${say("index")} ▸` : say("index"));
    resize(this.head, columns.length + 1, () => html("th", { scope: "col" }, html("div")));
    for (const [at, column] of columns.entries()) {
      const head = this.head.children[at + 1].firstChild;
      setText(head, headText(column));
      head.style.width = `${column.width}px`;
    }

    resize(this.body, rows.length, () => html("tr", {}, html("th", { scope: "row" })));
    for (const [at, row] of rows.entries()) this.fillRow(this.body.children[at], row, isNarrow);

    if (scrolls && this.followsEnd) this.parent.scrollLeft = this.parent.scrollWidth;
    return true;
  }

  /** @param {number[]} indexes @param {(View | undefined)[]} views @param {LostWrite[]} lost @param {boolean} isCompact */
  layOut(indexes, views, lost, isCompact) {
    const room = this.size.width - NAME_WIDTH;
    const widest = Math.max(60, Math.floor(room / Math.min(indexes.length, MIN_COLUMNS)) - CELL_GAP);
    const widthOf = (columns, field) => columns.reduce((sum, column) => sum + column[field] + CELL_GAP, 0);

    const wide = withGaps(indexes.map((index) => wideColumn(index, views, lost, isCompact, widest)));
    if (widthOf(wide, "width") <= room) return { columns: wide, isNarrow: false, scrolls: false };

    // Narrow cells share the room that is left.
    const spare = Math.floor((room - widthOf(wide, "least")) / wide.length);
    const columns = wide.map((column) => ({ ...column, width: Math.min(column.width, column.least + Math.max(0, spare)) }));
    return { columns, isNarrow: true, scrolls: spare < 0 };
  }

  /** Returns the log with which the others are compared: that of the leader with the highest term. @param {State} state */
  reference(state) {
    const [latest] = state.leaders();
    return state.views.get(latest);
  }

  /** @param {State} state @param {View | undefined} view @param {View | undefined} reference @param {LostWrite[]} lost */
  row(state, id, view, columns, reference, lost) {
    const matched = id === reference?.leader ? undefined : reference?.matched[id];
    const cells = columns.map(({ first, index, letters, isGap }) => {
      const entry = isGap ? undefined : entryAt(view, index);
      if (!view || !entry) return first <= lastIndex(view) ? { isOld: true } : null;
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
    const gone = columns.map(({ index, isGap }) => {
      const [entry, now] = [lost.findLast((one) => !isGap && one.index === index && one.holders.includes(id))?.entry, entryAt(view, index)];
      return entry && !(now && isSameEntry(entry, now)) ? entry : null;
    });
    return { id, condition: state.condition(id), cells, gone };
  }

  fillRow(element, { id, condition, cells, gone }, isNarrow) {
    set(element, { class: condition });
    setText(element.firstChild, id);
    resize(element, cells.length + 1, createCell);
    for (const [at, cell] of cells.entries()) fillCell(element.children[at + 1], cell, gone[at], isNarrow);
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
function fillCell(element, cell, gone, isNarrow) {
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
  if (cell.isOld) return fill("old", say("in the snapshot, or before the recorded end of the log"), "", "", "…");
  const classes = ["entry", cell.stage];
  if (cell.noEffect) classes.push("void");
  if (cell.isOther) classes.push("other");
  if (cell.isMatched) classes.push("matched");
  const notes = [stageText(cell.stage)];
  if (cell.noEffect) notes.push(labelled(say("no effect"), noEffectText(cell.noEffect)));
  if (cell.isOther) notes.push(say("not in the leader's log"));
  if (cell.isMatched) notes.push(say("the leader knows that the log matches up to here"));

  const term = isNarrow ? `${cell.isOther ? "≠" : ""}${cell.term}` : `${cell.isOther ? "≠ " : ""}t${cell.term}${cell.noEffect ? ` ${say("no effect")}` : ""}`;
  fill(classes.join(" "), `${cell.title}; ${notes.join("; ")}`, term, ...cell.text);
}
