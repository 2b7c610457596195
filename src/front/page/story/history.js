// @ts-check
// The views and facts of each node in a period, and the states of the cluster.

import { entryAt, isSameEntry } from "../recording/recording.js";
import { AFTERMATH } from "../recording/times.js";
import { heldAt } from "../recording/values.js";

/** @import { Cluster, Entry, Recording, View } from "../recording/recording.js" */

/**
 * @typedef {{t: number, view: View}} TimedView
 * @typedef {{node: string, at: number, candidate: string, term: number, pre: boolean, refusal: string | null}} VoteFact
 */

export class NodeHistory {
  /** @type {Map<string, TimedView[]>} */
  views = new Map();
  /** @type {{t: number, cluster: Cluster}[]} */
  clusters = [];
  /** @type {VoteFact[]} */
  votes = [];
  /** The commit index of a leader has reached `index`, because of a response of `by`. @type {{leader: string, term: number, index: number, by: string}[]} */
  commits = [];

  /** @param {Recording} recording @param {number} from @param {number} until */
  constructor(recording, from, until) {
    const state = recording.at(from).copy();
    for (const [node, view] of state.views) this.views.set(node, [{ t: from, view }]);

    // The state that follows a fault, and the reason for a vote, are recorded a little later.
    for (const record of recording.recordsBetween(from, until + AFTERMATH)) {
      const { t, view, cluster } = record;
      if (cluster) this.clusters.push({ t, cluster });
      for (const fact of view?.facts ?? []) {
        if (fact.fact === "vote") this.votes.push({ ...fact, node: view.node });
      }

      if (!view || t > until) continue;
      state.apply(record);

      const changed = /** @type {View} */ (state.views.get(view.node));
      this.add(view.node, t, changed);
      for (const commit of view.commits ?? []) this.commits.push({ ...commit, leader: view.node, term: changed.term });
    }
  }

  /** @param {string} node @param {number} t @param {View} view */
  add(node, t, view) {
    const views = this.of(node);
    views.push({ t, view });
    this.views.set(node, views);
  }

  /** @param {string} node */
  of(node) {
    return this.views.get(node) ?? [];
  }

  /**
   * Returns the first view of a node from `t` on that `accepts` accepts.
   * @param {string} node
   * @param {number} t
   * @param {(view: View) => boolean} accepts
   */
  next(node, t, accepts) {
    return this.of(node).find((one) => one.t >= t && accepts(one.view));
  }

  /**
   * Returns a view of the leader of `term` that has the entry `index`.
   * @param {string} node
   * @param {number} term
   * @param {number} index
   */
  ofLeader(node, term, index) {
    return this.next(node, 0, (view) => {
      const entry = entryAt(view, index);
      const leads = view.term === term && view.role === "leader";
      return entry !== undefined && (leads || (entry.term === term && entry.leader === node));
    })?.view;
  }

  /**
   * Returns the first view in which a node has applied an entry.
   * @param {string} node
   * @param {number} index
   * @param {Entry} entry
   */
  afterApplying(node, index, entry) {
    return this.next(node, 0, (view) => view.commit >= index && holds(view, index, entry));
  }

  /**
   * A node records a key only when a request names it, just before that request takes effect. Returns that record, if
   * the store of the node has not changed since the period began.
   * @param {string} node
   * @param {string} key
   * @param {number} by The end of the first request that names the key.
   */
  firstHeld(node, key, by) {
    const [first] = this.of(node);
    const found = this.next(node, 0, (view) => view.used?.some((one) => one.key === key) ?? false);

    const isUnchanged = found && found.t <= by && found.view.commit === first.view.commit;
    return heldAt(isUnchanged && found.view.data === first.view.data ? found.view : first.view, key);
  }
}

/** @param {View | undefined} view @param {number} index @param {Entry} entry */
export function holds(view, index, entry) {
  const own = entryAt(view, index);
  return own !== undefined && isSameEntry(own, entry);
}
