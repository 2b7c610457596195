// @ts-check
// What the picture shows at each step of a replay.
//
// One view of a node may hold a copy, its commit and the next copy. The views tell what a node has held, and the messages
// tell since when. A `Picture` takes each log from a view of the node, and cuts it back to what the replay has told so
// far. It takes each value from such a view, too, and never from an entry.

import { say } from "../base/words.js";
import { entryAt } from "../recording/recording.js";
import { hasWrite, heldAt, noEffectAt } from "../recording/values.js";
import { holds } from "./history.js";

/** @import { State, View } from "../recording/recording.js" */
/** @import { Held } from "../recording/values.js" */
/** @import { NodeHistory } from "./history.js" */

export class Picture {
  /**
   * The writes that a node had, and has dropped. One that it never applied has its `index`.
   * @type {{node: string, key: string, value: string, index?: number}[]}
   */
  struck = [];
  /** What has happened to a node that its state no longer shows, such as a restart. @type {Map<string, string>} */
  notes = new Map();
  /** The notes that hold only while their nodes lead. @type {Map<string, string>} */
  leaderNotes = new Map();
  /** The notes on discarded writes that are not lost yet. @type {Map<string, string>} */
  discardNotes = new Map();

  /** @param {State} state @param {NodeHistory} history @param {string[]} keys Those whose values the nodes show. */
  constructor(state, history, keys) {
    this.state = state.copy();
    this.history = history;
    this.keys = keys;
  }

  /** @param {string} node */
  view(node) {
    return /** @type {View} */ (this.state.views.get(node) ?? {});
  }

  /** @param {string} node */
  note(node) {
    const leads = this.state.condition(node) === "leader";
    return this.notes.get(node) ?? (leads ? this.leaderNotes : this.discardNotes).get(node);
  }

  /** @param {string} node @param {Partial<View>} fields */
  change(node, fields) {
    this.state.views.set(node, { ...this.view(node), ...fields });
  }

  /** @param {string} node @param {string} key */
  held(node, key) {
    return heldAt(this.view(node), key);
  }

  /** Gives a node the role of a recorded view, and leaves its log alone. @param {string} node @param {View} view */
  takeRole(node, { role, term, rank, leader, vote, votes, asked, preVote }) {
    this.change(node, { role, term, rank, leader, vote, votes, asked, preVote });
  }

  /** Gives a node the log and the values of a recorded view. @param {string} node @param {View} view */
  takeData(node, view) {
    const { log, commit, data, used, noEffect, keys } = view;

    this.strikeEntries(node, view);
    this.change(node, { log, commit, data, used, noEffect, keys });
  }

  /** Gives a node all of a recorded view. @param {string} node @param {View} view */
  takeView(node, view) {
    this.strikeEntries(node, view);
    this.state.views.set(node, view);
  }

  /** Gives a node what it has recorded for one key. @param {string} node @param {Held | null} held */
  takeHeld(node, held) {
    if (!held) return;

    const others = this.view(node).used?.filter((one) => one.key !== held.key) ?? [];
    this.change(node, { used: [...others, held] });
  }

  /** Gives a node without a log the value that a key has in a view. @param {string} node @param {string} key @param {View} view */
  takeValue(node, key, view) {
    this.change(node, { data: view.data, keys: view.keys });
    this.takeHeld(node, heldAt(view, key));
  }

  /**
   * Lets the log of a node end at `index` as in its view `source`, unless it has that entry.
   * @param {string} node
   * @param {View} source
   * @param {number} index
   */
  store(node, source, index) {
    const entry = entryAt(source, index);
    if (!entry || holds(this.view(node), index, entry)) return;

    const { first, entries } = source.log;
    const log = { first, entries: entries.slice(0, index + 1 - first) };
    this.strikeEntries(node, source);
    this.change(node, { log, commit: Math.min(this.view(node).commit, index - 1) });
  }

  /** Lets a node apply its entries up to `index`, if a view shows that it did. @param {string} node @param {number} index */
  commit(node, index) {
    const last = entryAt(this.view(node), index);
    if (!last || index <= this.view(node).commit) return;

    const view = this.history.afterApplying(node, index, last)?.view;
    if (!view) return;

    // The node may have applied further entries before that view. The values that those replaced are not recorded.
    const further = view.log.entries.slice(index + 1 - view.log.first, view.commit + 1 - view.log.first);
    const known = this.keys.filter((key) => further.every((entry) => entry.key !== key));
    const used = known.flatMap((key) => heldAt(view, key) ?? []);
    const data = further.some((entry) => entry.key !== undefined) ? undefined : view.data;

    this.change(node, { commit: index, data, used, noEffect: view.noEffect });
  }

  /** Strikes out the writes of a node's log that `next` replaces. @param {string} node @param {View} next */
  strikeEntries(node, next) {
    const view = this.view(node);
    if (!view.log || !next.log) return;

    for (const [at, entry] of view.log.entries.entries()) {
      const index = view.log.first + at;
      const isKept = index < next.log.first || holds(next, index, entry);
      if (entry.op !== "put" || isKept || noEffectAt(view, index)) continue;

      const { key = "", value = "" } = entry;
      const isApplied = index <= view.commit;
      this.strike(node, key, value, isApplied ? undefined : index);
      if (!isApplied) this.notes.set(node, say("dropped entry #{index} from its log", { index }));
    }
  }

  /** @param {string} node @param {string} key @param {string} value @param {number} [index] */
  strike(node, key, value, index) {
    const isKnown = this.struck.some((one) => one.node === node && one.key === key && one.value === value);
    if (!isKnown) this.struck = [...this.struck, { node, key, value, index }];
  }

  /** Returns the writes that are struck out. A node may get one back, as after the loss of its disk. */
  stillStruck() {
    return this.struck.filter((one) => one.index !== undefined || !hasWrite(this.held(one.node, one.key), one));
  }
}
