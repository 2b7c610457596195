// What a node shows on its plate: the value of each key of the focus, the writes that it dropped, and the end of its log.

import { html, svg } from "../base/dom.js";
import { labelled, say } from "../base/words.js";
import { entryAt, lastIndex } from "../recording/recording.js";
import { heldAt } from "../recording/values.js";
import { bareValue } from "../story/texts.js";
import { LEGEND_HEIGHT, MAX_PLATE_KEYS } from "./frame.js";
import { textWidth } from "./labels.js";

/** @import { State, View } from "../recording/recording.js" */
/** @import { Focus, Scene } from "../story/story.js" */
/** @import { Frame } from "./frame.js" */

/** How many entries of a log a plate shows. */
const PLATE_ENTRIES = 4;

/** The width that the text of an entry may take in the usual font. */
const SLOT_TEXT = 50;

/** The values of a row get a smaller font if they have more letters. */
const LARGE_LETTERS = 8;

/**
 * `values` has several items for siblings, and is null if the recording lacks the key.
 * @typedef {{key: string, values: string[] | null, struck: string[]}} PlateRow
 * @typedef {{index: number, term: number, text: string, isCommitted: boolean, replaced?: string} | null} PlateEntry
 * @typedef {{rows: PlateRow[], entries: PlateEntry[]}} PlateContent
 */

/** @param {View | undefined} view @param {string} key */
function plateValues(view, key) {
  return heldAt(view, key)?.values.map(bareValue) ?? null;
}

/** Equal indexes stand in the same column on all plates, unless a log is too short for that. @param {State} state @param {View | undefined} view @param {Scene["struck"]} struck @returns {PlateEntry[]} */
function plateEntries(state, view, struck) {
  const longest = Math.max(...[...state.views.values()].map(lastIndex));
  const last = lastIndex(view) > longest - PLATE_ENTRIES ? longest : lastIndex(view);
  const first = Math.max(1, last + 1 - PLATE_ENTRIES);

  return Array.from({ length: PLATE_ENTRIES }, (_, at) => {
    const index = first + at;
    const entry = entryAt(view, index);
    if (!view || !entry) return null;

    const text = { put: bareValue(entry.value ?? ""), delete: say("delete"), noop: "no-op" }[entry.op] ?? say("nodes");
    const replaced = struck.find((one) => one.index === index)?.value;
    return { index, term: entry.term, text, isCommitted: index <= view.commit, replaced: replaced && bareValue(replaced) };
  });
}

/** @param {State} state @param {string} id @param {Focus} focus @param {Scene["struck"]} struck @returns {PlateContent} */
export function plateContent(state, id, { keys, showsLogs }, struck) {
  const view = state.views.get(id);
  const own = struck.filter((one) => one.node === id);

  const rows = keys.slice(0, MAX_PLATE_KEYS).map((key) => {
    // A write that the node never applied was no value of the key, so it is struck out in the log.
    const dropped = own.filter((one) => one.key === key && one.index === undefined);
    return { key, values: plateValues(view, key), struck: dropped.map((one) => bareValue(one.value ?? say("delete"))) };
  });
  return { rows, entries: showsLogs ? plateEntries(state, view, own) : [] };
}

/** @param {PlateRow["values"]} values */
function absenceText(values) {
  return values ? say("no value") : say("not recorded");
}

/** Returns what a screen reader says about a plate. @param {PlateContent} content */
export function plateTexts({ rows, entries }) {
  const values = rows.flatMap(({ key, values, struck }) => [
    values?.length ? `${key} = ${values.join(" | ")}` : labelled(key, absenceText(values)),
    ...struck.map((value) => say("{key} = {value} is lost", { key, value })),
  ]);

  const log = entries.filter((entry) => entry !== null).map(({ index, term, text, isCommitted }) => {
    const status = isCommitted ? say("committed") : say("not known here as committed");
    return labelled(say("entry {index}, from term {term}", { index, term }), `${text} (${status})`);
  });
  return [...values, ...log];
}

/** @param {PlateRow} row */
function plateRow({ key, values, struck }) {
  const letters = [...(values ?? []), ...struck].join(" ").length;
  const held = values?.length ? values.map((value) => html("b", { class: "value" }, value)) : [html("i", {}, absenceText(values))];
  const dropped = struck.map((value) => html("s", {}, value));

  return html("div", { class: letters > LARGE_LETTERS ? "held long" : "held" }, html("span", { class: "key" }, key), ...dropped, ...held);
}

/** @param {PlateEntry} entry */
function plateEntry(entry) {
  if (!entry) return html("div", { class: "slot" });

  const { index, term, text, isCommitted, replaced } = entry;
  const position = html("small", {}, `#${index} t${term}`);
  const value = html("b", { class: textWidth(text, 15) > SLOT_TEXT && "long" }, text);
  const dropped = replaced ? [html("s", {}, replaced)] : [];

  return html("div", { class: `slot ${isCommitted ? "committed" : "uncommitted"}` }, position, value, ...dropped);
}

/** @param {PlateContent} content */
export function plateElements({ rows, entries }) {
  const log = entries.length > 0 ? [html("div", { class: "slots" }, ...entries.map(plateEntry))] : [];
  return [...rows.map(plateRow), ...log];
}

/** @param {Frame} frame */
export function logLegend({ width, height }) {
  const sample = (/** @type {string} */ kind, /** @type {string} */ text) => html("span", {}, html("span", { class: `slot ${kind}` }), text);
  const example = html("span", {}, labelled("#2 t1", say("entry {index}, from term {term}", { index: 2, term: 1 })));
  const line = html("div", { class: "log-legend" }, example, sample("committed", say("committed")), sample("uncommitted", say("not known here as committed")));

  return svg("foreignObject", { y: height - LEGEND_HEIGHT, width, height: LEGEND_HEIGHT }, line);
}
