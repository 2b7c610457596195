// @ts-check
// Finds stale reads: those that miss a write which was acknowledged before they began.
//
// A read that returns another value than that write is stale only if we know that its value is older. So this may miss a
// stale read under concurrent writes, and never calls a correct read stale. `front/sequence/stale.rs` has the same rule
// for Mermaid, and `tests/page/diagram.test.mjs` compares the two.

/** @import { Recording } from "./recording.js" */
/** @import { EntryId, Operation } from "./traffic.js" */

/** @typedef {Omit<Operation, "text">} Call */

/** Whether one leader has put both into its log. @param {EntryId} one @param {EntryId} other */
function hasSameOrigin(one, other) {
  return one.term === other.term && one.leader === other.leader && one.boot === other.boot;
}

/** @param {EntryId} one @param {EntryId} other */
function isSameVersion(one, other) {
  return hasSameOrigin(one, other) && one.index === other.index;
}

/** The response to a deduplicated retry names the entry of the first attempt. @param {Call} write */
function hasOwnEffect({ entry, version }) {
  return !version || (entry !== undefined && isSameVersion(entry, version));
}

/** Whether a read may have got its result from a write. @param {Call} read @param {Call} write */
function mayComeFrom(read, write) {
  if (read.status === 404) return write.call === "delete";
  if (read.version && write.entry) return isSameVersion(read.version, write.entry);

  return write.call !== "delete" && write.value === read.value;
}

export class StaleReads {
  /** @param {Recording} recording */
  constructor(recording) {
    const operations = [...recording.operations, ...recording.requests.values()];
    const writes = operations.filter(({ call, outcome }) => call !== "get" && outcome !== "refused");

    /** The ended writes of a key are in the order of their beginnings. */
    this.writesByKey = Map.groupBy(writes, ({ key }) => key);
    this.lateResponses = recording.lateResponses;
    this.hasAllWrites = recording.leftOut.every((gap) => !gap.operations);
  }

  /** Returns the latest acknowledged write that `read` has missed. @param {Call} read */
  missedWrite(read) {
    const { call, key, outcome, ended, values = [] } = read;
    if (call !== "get" || outcome !== "done" || ended === null || values.length > 0) return undefined;

    // Two long keys may have the same beginning.
    if (key.endsWith("…")) return undefined;

    const writes = this.writesByKey.get(key) ?? [];
    const latest = writes.findLast((write) => this.precedes(write, read) && hasOwnEffect(write));

    return latest && this.returnsOlder(read, latest) ? latest : undefined;
  }

  /** Whether the client had the acknowledgement of `write` before `later` began. @param {Call} write @param {Call} later */
  precedes({ invoked, ended, outcome }, later) {
    if (outcome !== "done" || invoked > later.invoked) return false;

    const answered = this.lateResponses.has(invoked) ? this.lateResponses.get(invoked) : ended;
    return typeof answered === "number" && answered < later.invoked;
  }

  /** @param {Call} read @param {Call} write */
  returnsOlder(read, write) {
    // No client can tell an older write of the same value from this one.
    if (read.value !== undefined && read.value === write.value) return false;

    if (read.version && write.version && hasSameOrigin(read.version, write.version)) {
      return read.version.index < write.version.index;
    }

    const writes = this.writesByKey.get(read.key) ?? [];
    const sources = writes.filter((source) => source.invoked < (read.ended ?? 0) && mayComeFrom(read, source));

    // A key is absent at first. Any other result needs a known source, and a write that was left out could be one.
    const hasSource = sources.length > 0;
    const isKnown = read.version ? hasSource : this.hasAllWrites && (hasSource || read.status === 404);

    return isKnown && sources.every((source) => this.precedes(source, write));
  }
}
