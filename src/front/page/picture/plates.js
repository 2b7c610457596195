// @ts-check
// The data in the box of a node: the value of each key of the focus, the writes that it dropped, and the end of its log.

import { html, svg } from "../base/dom.js";
import { labelled, say } from "../base/words.js";
import { entryAt, lastIndex } from "../recording/recording.js";
import { store } from "../recording/store.js";
import { heldAt, noEffectAt } from "../recording/values.js";
import { bareValue, distinctPart, noEffectText } from "../story/texts.js";
import { CLIENT_STRIP, showsTimestamps } from "./frame.js";
import { textWidth } from "./labels.js";

/** @import { Entry, State, View } from "../recording/recording.js" */
/** @import { Held, NoEffect, Stamp } from "../recording/values.js" */
/** @import { Focus, Scene } from "../story/story.js" */
/** @import { Frame, Plate } from "./frame.js" */
/** @import { Box } from "./places.js" */

/** The font sizes in a row, as in `picture.css`. A value gets the smaller one before it is cut. */
const ROW_SIZES = { key: 16, value: 24, long: 20 };

/** The width that the text of an entry may take. */
const SLOT_TEXT = 78;

const STAMP_TIMES = new Intl.DateTimeFormat("en-GB", {
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  fractionalSecondDigits: 3,
});

/**
 * `values` has several items for siblings, and is null if the recording lacks the key. `rivals` are those of all nodes.
 * @typedef {{key: string, values: string[] | null, rivals: string[], stamps: string, struck: string[]}} PlateRow
 * @typedef {"committed" | "uncommitted" | "stored"} EntryStage
 * @typedef {{index: number, term: number, key?: string, text: string, stage: EntryStage, noEffect?: NoEffect,
 *   replaced?: string}} PlateEntry
 * The first `compacted` places of `entries` are empty, because a snapshot has replaced their entries.
 * @typedef {{rows: PlateRow[], entries: (PlateEntry | null)[], compacted: number}} PlateContent
 */

/** @param {View} view @param {number} index @returns {EntryStage} */
export function entryStage(view, index) {
  if (!store.hasCommits) return "stored";
  return index <= view.commit ? "committed" : "uncommitted";
}

/** @param {EntryStage} stage */
export function stageText(stage) {
  return {
    committed: say("committed"),
    uncommitted: say("not yet known to be committed on this node"),
    stored: say("stored"),
  }[stage];
}

/** Returns the value of an entry, or the word for what else it does. @param {Entry} entry */
export function entryWord({ op, value = "" }) {
  if (op === "put") return bareValue(value);
  if (op === "delete") return say("delete");
  return op === "noop" ? "no-op" : `${value} ${say("nodes")}`;
}

/**
 * Equal indexes stand in the same column of all boxes, unless a log is too short for that.
 * @param {State} state
 * @param {View | undefined} view
 * @param {Scene["struck"]} struck
 * @param {number} count
 */
function plateEntries(state, view, struck, count) {
  const longest = Math.max(...[...state.views.values()].map(lastIndex));
  const last = lastIndex(view) > longest - count ? longest : lastIndex(view);
  const first = Math.max(1, last + 1 - count);

  const entries = Array.from({ length: count }, (_, at) => {
    const index = first + at;
    const entry = entryAt(view, index);
    if (!view || !entry) return null;

    const replaced = struck.find((one) => one.index === index)?.value;
    return {
      index,
      term: entry.term,
      key: entry.key,
      text: entryWord(entry),
      stage: entryStage(view, index),
      noEffect: noEffectAt(view, index),
      replaced: replaced && bareValue(replaced),
    };
  });
  return { entries, compacted: Math.max(0, Math.min(count, (view?.log?.first ?? 1) - first)) };
}

/** @param {Scene} scene @param {string} id @param {Focus} focus @param {Plate} plate @returns {PlateContent} */
export function plateContent({ state, struck }, id, { keys }, plate) {
  const view = state.views.get(id);
  const own = struck.filter((one) => one.node === id);

  const rows = keys.slice(0, plate.keys).map((key) => {
    const held = heldAt(view, key);
    const everywhere = [...state.views.values()].flatMap((other) => heldAt(other, key) ?? []);

    // A write that the node never applied was no value of the key, so it is struck out in the log.
    const dropped = own.filter((one) => one.key === key && one.index === undefined);

    return {
      key,
      values: held?.values.map(bareValue) ?? null,
      rivals: [...new Set(everywhere.flatMap((one) => one.values))].map(bareValue),
      stamps: showsTimestamps() ? stampsText(held?.stamps ?? [], everywhere) : "",
      struck: dropped.map((one) => (one.value ? bareValue(one.value) : say("delete"))),
    };
  });
  return { rows, ...plateEntries(state, view, own, plate.entries) };
}

/** @param {PlateRow["values"]} values */
function absenceText(values) {
  return values ? say("no value") : say("not recorded");
}

/** Returns what a screen reader says about the data. @param {PlateContent} content */
export function plateTexts({ rows, entries }) {
  const values = rows.flatMap(({ key, values, struck, stamps }) => [
    values?.length ? `${key} = ${values.join(" | ")}` : labelled(key, absenceText(values)),
    stamps,
    ...struck.map((value) => say("{key} = {value} is lost", { key, value })),
  ]);

  const log = entries
    .filter((entry) => entry !== null)
    .map(({ index, term, text, stage, noEffect }) => {
      const status = noEffect
        ? `${stageText(stage)}; ${labelled(say("no effect"), noEffectText(noEffect))}`
        : stageText(stage);
      return labelled(say("entry {index}, from term {term}", { index, term }), `${text} (${status})`);
    });
  return [...values, ...log];
}

/** The counter of a timestamp matters only within one millisecond. @param {Stamp[]} stamps @param {Held[]} everywhere */
function stampsText([stamp], everywhere) {
  if (!stamp) return "";

  const all = everywhere.flatMap((held) => held.stamps ?? []);
  const isTie = all.some(({ ms, counter }) => ms === stamp.ms && counter !== stamp.counter);
  const time = STAMP_TIMES.format(stamp.ms);

  return isTie ? `${time} + ${stamp.counter}` : say("timestamp {time}", { time });
}

/** Cuts a text to a width, and keeps the part in which it differs from its rivals. @param {string} text @param {string[]} rivals @param {number} width */
function fittedPart(text, rivals, width) {
  const others = rivals.filter((rival) => rival !== text);
  let part = text;

  for (let most = text.length - 1; most >= 4 && textWidth(part, ROW_SIZES.long) > width; most--) {
    part = distinctPart(text, others, most);
  }
  return part;
}

/** @param {PlateRow} row @param {number} width */
function plateRow({ key, values, rivals, struck }, width) {
  const lost = struck.slice(-1);
  const texts = [...lost, ...(values ?? [])];
  const room = width - Math.min(0.4 * width, textWidth(key, ROW_SIZES.key)) - 8 * texts.length;
  const fits = (/** @type {number} */ size) => textWidth(texts.join(""), size) <= room;
  const cut = (/** @type {string} */ text) =>
    fits(ROW_SIZES.long) ? text : fittedPart(text, [...rivals, ...lost], room / texts.length);

  const held = values?.length
    ? values.map((value) => html("b", { class: "value" }, cut(value)))
    : [html("i", {}, absenceText(values))];
  const dropped = lost.map((value) => html("s", {}, cut(value)));

  return html(
    "div",
    { class: fits(ROW_SIZES.value) ? "held" : "held long" },
    html("span", { class: "key" }, key),
    ...dropped,
    ...held,
  );
}

/** @param {PlateEntry | null} entry @param {string[]} rivals @param {PlateRow[]} rows */
function plateEntry(entry, rivals, rows) {
  if (!entry) return html("div", { class: "slot" });

  const { index, term, key, text, stage, noEffect, replaced } = entry;
  const parts = [html("small", {}, `#${index} t${term}`), html("b", {}, fittedPart(text, rivals, SLOT_TEXT))];
  if (noEffect) parts.push(html("em", {}, say("no effect")));
  else if (replaced) parts.push(html("s", {}, replaced));
  else if (key && rows.some((row) => row.key !== key)) parts.splice(1, 0, html("small", {}, key));

  return html("div", { class: `slot ${stage}${noEffect ? " void" : ""}` }, ...parts);
}

/** @param {PlateContent} content @param {number} width Of the texts in a row. @returns {HTMLElement[]} */
export function plateElements({ rows, entries, compacted }, width) {
  const stamp = (/** @type {PlateRow} */ row) =>
    showsTimestamps() ? [html("div", { class: "stamp" }, row.stamps)] : [];
  const values = rows.flatMap((row) => [plateRow(row, width), ...stamp(row)]);
  if (entries.length === 0) return values;

  const rivals = [...entries.flatMap((entry) => entry?.text ?? []), ...rows.flatMap((row) => row.rivals)];
  const slots = entries.slice(compacted).map((entry) => plateEntry(entry, rivals, rows));
  if (compacted > 0) slots.unshift(snapshotSlot(compacted));

  return [...values, html("div", { class: "slots" }, ...slots)];
}

/** @param {number} columns */
function snapshotSlot(columns) {
  const slot = html("div", { class: "slot stored" }, html("small", {}, say("snapshot")));

  slot.style.gridColumn = `span ${columns}`;
  return slot;
}

/** The legend stands on both sides of the client's figure. @param {Frame} frame @param {Box} client */
export function logLegend({ width, height }, client) {
  const sample = (/** @type {EntryStage} */ stage) =>
    html("span", { class: "stage" }, html("span", { class: `slot ${stage}` }), stageText(stage));
  const example = html("span", {}, say("# = entry number, t = term"));
  const shortTexts = html("div", {}, example, ...(store.hasCommits ? [sample("committed")] : []));

  // The long text has a side of its own, where it can take two lines.
  const line = html("div", { class: "log-legend" }, shortTexts, store.hasCommits ? sample("uncommitted") : "");
  line.style.gridTemplateColumns = `${client.x}px minmax(0, 1fr)`;
  line.style.gap = `${client.width}px`;

  return svg("foreignObject", { y: height - CLIENT_STRIP, width, height: CLIENT_STRIP }, line);
}
