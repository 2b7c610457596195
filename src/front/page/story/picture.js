// What the picture shows at each step of a replay.
//
// A node records its view only every 20 ms, so one view may hold a copy, its commit and the next copy. The views tell
// what a node has held, and the messages tell since when. A `Picture` takes each log from a recorded view, and cuts it
// back to what the replay has told so far.

import { say } from "../base/words.js";
import { entryAt, isSameEntry } from "../recording/recording.js";
import { byBytes, storedValue } from "../recording/values.js";
import { plainValue } from "./story.js";

/** @import { Cluster, Entry, Recording, State, StoredData, View } from "../recording/recording.js" */

/** The views of each node in a period, and the states of the cluster. */
export class NodeHistory {
  /** @type {Map<string, {t: number, view: View}[]>} */
  views = new Map();
  /** @type {{t: number, cluster: Cluster}[]} */
  clusters = [];

  /** @param {Recording} recording @param {number} from @param {number} until */
  constructor(recording, from, until) {
    for (const [node, view] of recording.at(from).views) this.views.set(node, [{ t: from, view }]);

    const segments = recording.segments.filter(({ first }, at, all) => first <= until && (all[at + 1]?.first ?? Infinity) > from);
    const records = segments.flatMap((segment) => segment.records ?? segment.lines.map((line) => JSON.parse(line)));
    for (const { t, view, cluster } of records) {
      if (t <= from || t > until) continue;
      if (cluster) this.clusters.push({ t, cluster });
      if (view) this.add(view.node, t, /** @type {View} */ (recording.at(t).views.get(view.node)));
    }
  }

  /** @param {string} node @param {number} t @param {View} view */
  add(node, t, view) {
    this.views.set(node, [...this.of(node), { t, view }]);
  }

  /** @param {string} node */
  of(node) {
    return this.views.get(node) ?? [];
  }

  /** Returns the first view of a node from `t` on that `accepts` accepts. @param {string} node @param {number} t @param {(view: View) => boolean} accepts */
  next(node, t, accepts) {
    return this.of(node).find((one) => one.t >= t && accepts(one.view));
  }

  /** Returns a view of the leader of `term` that has the entry `index`. @param {string} node @param {number} term @param {number} index */
  ofLeader(node, term, index) {
    return this.next(node, 0, (view) => view.term === term && view.role === "leader" && entryAt(view, index) !== undefined)?.view;
  }

  /** Returns whether a node has committed the entry at some time. @param {string} node @param {number} index @param {Entry} entry */
  hasCommitted(node, index, entry) {
    return this.next(node, 0, (view) => view.commit >= index && holds(view, index, entry)) !== undefined;
  }
}

/** @param {View | undefined} view @param {number} index @param {Entry} entry */
export function holds(view, index, entry) {
  const own = entryAt(view, index);
  return own !== undefined && isSameEntry(own, entry);
}

/** Returns the data of a node after it has applied an entry. @param {StoredData} data @param {Entry} entry @returns {StoredData} */
function dataAfter(data, { op, key = "", value = "" }) {
  if (op !== "put" && op !== "delete") return data;

  const others = data.keys.filter((one) => one.key !== key);
  const keys = op === "put" ? [...others, { key, value }].sort((one, other) => byBytes(one.key, other.key)) : others;
  return { count: data.count + keys.length - data.keys.length, keys };
}

/** @param {View | undefined} view @param {string} key */
export function valueIn(view, key) {
  return view?.data && storedValue(view.data, key);
}

export class Picture {
  /** The writes that a node had, and has dropped. One that it never applied has its `index`. @type {{node: string, key: string, value: string, index?: number}[]} */
  struck = [];
  /** What has happened to a node that its state no longer shows, such as a restart. @type {Map<string, string>} */
  notes = new Map();

  /** @param {State} state @param {NodeHistory} history */
  constructor(state, history) {
    this.state = state.copy();
    this.history = history;
  }

  /** @param {string} node */
  view(node) {
    return /** @type {View} */ (this.state.views.get(node) ?? {});
  }

  /** @param {string} node @param {Partial<View>} fields */
  change(node, fields) {
    this.state.views.set(node, { ...this.view(node), ...fields });
  }

  /** @param {string} node @param {string} key */
  value(node, key) {
    return valueIn(this.view(node), key);
  }

  /** Gives a node the role of a recorded view, and leaves its log alone. @param {string} node @param {View} view */
  takeRole(node, { role, term, rank, leader, vote, votes, asked }) {
    this.change(node, { role, term, rank, leader, vote, votes, asked, isPreVote: undefined });
  }

  /** Gives a node all of a recorded view. @param {string} node @param {View} view */
  takeView(node, view) {
    this.strikeEntries(node, view);
    this.state.views.set(node, view);
  }

  /** Lets the log of a node end like that of `source` at `index`, unless it has that entry. @param {string} node @param {View} source @param {number} index */
  store(node, source, index) {
    const entry = entryAt(source, index);
    if (!entry || holds(this.view(node), index, entry)) return;

    const { first, entries } = source.log;
    const log = { first, entries: entries.slice(0, index + 1 - first) };
    this.strikeEntries(node, { ...source, log });
    this.change(node, { log });
  }

  /** Lets a node apply its entries up to `index`. @param {string} node @param {number} index */
  commit(node, index) {
    const view = this.view(node);
    const last = entryAt(view, index);
    if (!last || index <= view.commit) return;

    // A write with a condition may change nothing, and only a recorded view knows that.
    const recorded = this.history.next(node, 0, (one) => one.commit === index && holds(one, index, last));
    const entries = view.log.entries.slice(Math.max(0, view.commit + 1 - view.log.first), index + 1 - view.log.first);
    const data = recorded?.view.data ?? (view.data && entries.reduce(dataAfter, view.data));

    this.change(node, { commit: index, data });
  }

  /** Gives a node the value that a key has in a recorded view. @param {string} node @param {string} key @param {View} view */
  takeValue(node, key, view) {
    const value = valueIn(view, key);
    const entry = /** @type {Entry} */ ({ op: value === undefined ? "delete" : "put", key, value });
    const data = dataAfter(this.view(node).data ?? { count: 0, keys: [] }, entry);

    this.change(node, { data, keys: view.keys });
  }

  /** Strikes out the writes of a node's log that `next` replaces. @param {string} node @param {View} next */
  strikeEntries(node, next) {
    const { log, commit } = this.view(node);
    if (!log || !next.log) return;

    for (const [at, entry] of log.entries.entries()) {
      const index = log.first + at;
      const isCompacted = index < next.log.first;
      if (entry.op !== "put" || isCompacted || holds(next, index, entry)) continue;

      const { key = "", value = "" } = entry;
      this.strike(node, key, value, index > commit ? index : undefined);
      if (index > commit) this.notes.set(node, say("dropped {value} from its log", { value: plainValue(value) }));
    }
  }

  /** @param {string} node @param {string} key @param {string} value @param {number} [index] */
  strike(node, key, value, index) {
    const isKnown = this.struck.some((one) => one.node === node && one.key === key && one.value === value);
    if (!isKnown) this.struck = [...this.struck, { node, key, value, index }];
  }
}
