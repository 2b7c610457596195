// The data of the nodes: a row for each node, and a column for each key. A mark shows where a node differs from the leader.

import { byId, html, setText } from "../base/dom.js";
import { plural } from "../base/format.js";
import { conditionText, say } from "../base/words.js";
import { store } from "../recording/store.js";
import { byBytes, storedValue } from "../recording/values.js";
import { keyEnd } from "./logs.js";

/** @import { Recording, State, StoredData } from "../recording/recording.js" */

/** A view has this many of a node's first keys. So among as many first keys of all nodes, one that a view lacks is absent. */
const MAX_DATA_KEYS = 12;

const MAX_DATA_NODES = 25;

/**
 * `value` is JSON text, or undefined if the node lacks the key. `cells` is null if the data of the node is not recorded.
 * @typedef {{value: string | undefined, differs: boolean}} DataCell
 * @typedef {{id: string, condition: string, differs: boolean, cells: DataCell[] | null}} DataRow
 */

/** Returns the leader with which the nodes are compared. The terms of different sites say nothing about each other. @param {State} state */
function referenceLeader(state) {
  const leaders = store.sitesOf(state.leaders()).flat();
  return leaders.at(0);
}

/** @param {State} state @param {string} id @param {string[]} keys @param {StoredData | undefined} reference @returns {DataRow} */
function dataRow(state, id, keys, reference) {
  const condition = state.condition(id);
  const data = state.views.get(id)?.data;
  if (!data) return { id, condition, differs: false, cells: null };

  const expected = reference ?? data;
  const cells = keys.map((key) => {
    const value = storedValue(data, key);
    return { value, differs: value !== storedValue(expected, key) };
  });
  const differs = data.count !== expected.count || cells.some((cell) => cell.differs);
  return { id, condition, differs, cells };
}

/** Keeps the rows that matter most, in their order. @param {DataRow[]} rows @param {string | undefined} leader @param {string[]} selected */
function boundedRows(rows, leader, selected) {
  /** @param {DataRow} row */
  const weight = (row) => {
    if (row.id === leader) return 3;
    if (selected.includes(row.id)) return 2;
    return row.differs ? 1 : 0;
  };
  const kept = rows.toSorted((one, other) => weight(other) - weight(one)).slice(0, MAX_DATA_NODES);
  return rows.filter((row) => kept.includes(row));
}

/** Says what the table leaves out. @param {number} keys @param {number} nodes */
function leftOutText(keys, nodes) {
  const parts = [];
  if (keys > 0) parts.push(plural(keys, say("more key"), say("more keys")));
  if (nodes > 0) parts.push(plural(nodes, say("more node"), say("more nodes")));
  return parts.map((more) => say("and {more}", { more })).join(", ");
}

export class NodeData {
  key = "";

  /** @param {HTMLElement} section @param {Recording} recording */
  constructor(section, recording) {
    this.section = section;
    this.recording = recording;
  }

  /** Returns whether anything has changed. @param {State} state @param {string[]} selected */
  draw(state, selected) {
    // The latest views decide, so that the section stays while the user goes back in time.
    this.section.hidden = ![...this.recording.latest.views.values()].some((view) => view.data);
    if (this.section.hidden) return false;

    const table = this.table(state, selected);
    const key = JSON.stringify(table);
    if (key === this.key) return false;
    this.key = key;

    const heads = table.keys.map((name) => html("th", { scope: "col", title: name }, html("span", {}, keyEnd(name, 16))));
    byId("node-keys").replaceChildren(html("th", { scope: "col" }, html("span", { class: "hidden" }, say("node"))), ...heads);
    byId("node-values").replaceChildren(...table.rows.map((row) => this.row(row, table.keys.length)));
    setText(byId("node-data-mark"), table.caption);
    setText(byId("node-data-rest"), table.rest);
    return true;
  }

  /** @param {State} state @param {string[]} selected */
  table(state, selected) {
    const ids = state.cluster.nodes.map((node) => node.id);
    const stored = ids.flatMap((id) => state.views.get(id)?.data ?? []);
    const known = new Set(stored.flatMap((data) => data.keys.map((one) => one.key)));
    const keys = [...known].sort(byBytes).slice(0, MAX_DATA_KEYS);
    const keyCount = Math.max(known.size, ...stored.map((data) => data.count));

    const leader = referenceLeader(state);
    const reference = leader ? state.views.get(leader)?.data : undefined;
    const all = ids.map((id) => dataRow(state, id, keys, reference));
    const rows = boundedRows(all, leader, selected);

    const caption = leader ? say("≠ differs from the leader {leader}", { leader }) : say("no leader to compare with");
    return { keys, rows, caption, rest: leftOutText(keyCount - keys.length, ids.length - rows.length) };
  }

  /** @param {DataRow} row @param {number} columns */
  row({ id, condition, differs, cells }, columns) {
    const isStopped = ["killed", "down", "paused", "silent"].includes(condition);
    const note = isStopped ? [" ", html("small", {}, conditionText(condition))] : [];
    const mark = differs ? [" ", html("b", {}, "≠")] : [];
    const head = html("th", { scope: "row", title: isStopped && say("the last data that this node had") }, id, ...note, ...mark);
    const attributes = { class: isStopped ? "stopped" : condition };

    if (cells && columns > 0) return html("tr", attributes, head, ...cells.map((cell) => this.cell(cell)));
    return html("tr", attributes, head, html("td", { class: "none", colspan: Math.max(1, columns) }, cells ? say("no keys") : say("not recorded")));
  }

  /** @param {DataCell} cell */
  cell({ value, differs }) {
    const classes = [value === undefined ? "none" : "", differs ? "differs" : ""];
    const mark = differs ? [html("b", {}, "≠"), " "] : [];
    return html("td", { class: classes.join(" "), title: value }, html("span", {}, ...mark, html("bdi", {}, value ?? say("no key"))));
  }
}
