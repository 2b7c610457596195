// What the store of the recording shows and allows.

import { say } from "../base/words.js";

export class Store {
  /** @param {any} [info] The `store` of the header; the built-in store has none. @param {{election: string, replication: string}} [mode] */
  constructor(info, mode) {
    const { client, attached, servers, links, wipeRefusal } = info?.capabilities ?? {};
    this.info = info;
    this.isBuiltIn = !info;
    this.isRaft = !info && mode?.election === "raft";
    /** Whether an entry can become final. An asynchronous write never does. */
    this.hasCommits = !info && mode?.replication !== "async";
    this.hasClient = !info || Boolean(client);
    this.hasRoles = !info || Boolean(client?.leaders);
    this.hasTerms = !info || Boolean(client?.terms);
    this.hasLinks = links !== "none";
    this.hasHttpLinks = links === "messages";
    this.isAttached = Boolean(attached);
    this.hasServers = Boolean(servers);
    this.canWipe = !wipeRefusal;
    /** The nodes of each site, in a store with one leader for each site. @type {string[][]} */
    this.sites = info?.sites ?? [];
    this.hasSites = this.sites.length > 0;
    /** Whether the nodes record their values. An engine cannot tell them. */
    this.hasValues = this.isBuiltIn || this.hasSites;
    /** @type {string[]} */
    this.reads = client?.reads ?? ["local", "leader", "linearizable"];
  }

  /**
   * Returns the name of the store and its promise.
   * @param {{election: string, replication: string, promise: string}} mode
   */
  describe(mode) {
    if (this.isBuiltIn) return `${mode.election} + ${mode.replication} — ${say(mode.promise)}`;
    const { engine, promise, bypasses } = this.info;
    return [this.isAttached ? `${engine}, attached` : engine, say(promise.text), ...bypasses].filter(Boolean).join(" — ");
  }

  /** Returns these nodes by site. Only leaders of the same site compete, and most stores are one site. @param {string[]} ids */
  sitesOf(ids) {
    return this.hasSites ? this.sites.map((site) => ids.filter((id) => site.includes(id))) : [ids];
  }

  /** @param {number} term */
  leads(term) {
    return this.hasTerms ? say("leads term {term}", { term }) : say("leads");
  }

  /** Returns the end of a sentence about a role. @param {number} term */
  inTerm(term) {
    return this.hasTerms ? ` in term ${term}` : "";
  }

  /** @param {string} election */
  canTransfer(election) {
    return this.isBuiltIn ? election === "raft" : Boolean(this.info.capabilities.client?.transfer);
  }

  /** Returns whether the command of a control can work. @param {string[]} words */
  allows(words) {
    if (this.isAttached || (words.includes("leader") && !this.hasRoles)) return false;
    if (this.hasServers) return ["client", "heal"].includes(words[0]);
    if (words.includes("--hold")) return this.isBuiltIn;
    if (words.includes("--wipe")) return this.canWipe;
    if (words.includes("--loss")) return this.isBuiltIn || this.hasSites || this.hasHttpLinks;
    return this.hasLinks || !["isolate", "partition", "cut", "link"].includes(words[0]);
  }
}

/** The store that the page shows. Each header of a recording updates it. */
export const store = new Store();
