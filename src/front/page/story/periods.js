// @ts-check
// Finds the period of the recording that belongs to one operation or to one election. It ends with the last consequence,
// so that the replay tells little else.

import { firstOfEach } from "../base/lists.js";
import { discardsOf, holdersOf, isOnlyOnDeadNodes } from "../recording/discards.js";
import { namesWrite } from "../recording/lost.js";
import { entryAt, lastIndex } from "../recording/recording.js";
import { AFTERMATH, SLACK, VIEW_DELAY } from "../recording/times.js";
import { appendOf, isSameId, requestOf } from "../recording/traffic.js";
import { asInLog, hasWrite, heldAt } from "../recording/values.js";
import { refusedEffect, resultOf } from "./answers.js";
import { messagesOfPeriod } from "./fault_times.js";
import { holds, NodeHistory } from "./history.js";

/** @import { Entry, Recording, View } from "../recording/recording.js" */
/** @import { ClientRequest, Message, Write } from "../recording/traffic.js" */

/** How long before an election the replay looks for its cause. */
const MAX_ELECTION = 10e6;

/** How long the replay waits for a late copy, or for the fate of a write whose outcome is unknown. */
const MAX_FOLLOWED = 60e6;

/** The events that can cause an election, or change its course. */
const CAUSES = ["killed", "crashed", "handing-over", "fault-set", "fault-undone"];

/** @typedef {{leader: string, index: number, entry: Entry, view: View}} FoundEntry */

/**
 * Returns the entry of a write, with the first view of its leader that has it.
 * @param {Recording} recording
 * @param {NodeHistory} history
 * @param {ClientRequest} request
 * @returns {FoundEntry | undefined}
 */
export function findEntry(recording, history, request) {
  const id = request.entry ?? unnamedEntry(recording, history, request);
  if (!id) return undefined;

  const view = history.ofLeader(id.leader, id.term, id.index);
  const entry = entryAt(view, id.index);
  return view && entry && { leader: id.leader, index: id.index, entry, view };
}

/**
 * If no answer names the entry of a write, it is the new one with that content which no other answer names.
 * @param {Recording} recording
 * @param {NodeHistory} history
 * @param {ClientRequest} request
 */
function unnamedEntry(recording, history, request) {
  const { node, invoked, ended, outcome } = request;
  if (outcome === "refused" && !(refusedEffect(request) && recording.store.hasCommits)) return undefined;

  for (const leader of node ? [node] : history.views.keys()) {
    const known = lastIndex(history.of(leader).findLast((one) => one.t < invoked)?.view);
    const views = history.of(leader).filter((one) => one.t >= invoked && one.t <= ended + AFTERMATH);
    const entries = views.flatMap(({ view }) => numberedEntries(view));

    const fitting = entries.filter((one) => one.index > known && one.leader === leader && hasContent(one, request));
    const found = fitting.find((id) => !recording.operations.some((one) => isSameId(requestOf(one).entry, id)));
    if (found) return found;
  }
  return undefined;
}

/** @param {View} view */
export function numberedEntries({ log }) {
  return log?.entries.map((entry, at) => ({ ...entry, index: log.first + at })) ?? [];
}

/** @param {Entry} entry @param {ClientRequest} request */
function hasContent(entry, { call, key, value }) {
  return entry.op === call && entry.key === key && entry.value === value;
}

/** A busy node records the value that it has answered with a little later. @param {Recording} recording @param {ClientRequest} read */
export function endOfRead(recording, read) {
  if (read.outcome !== "done" || !read.node) return read.ended;

  const history = new NodeHistory(recording, read.invoked, read.ended + AFTERMATH);
  const shown = history.next(read.node, 0, (view) => showsResult(view, read));
  return Math.max(read.ended, shown?.t ?? 0);
}

/** @param {View} view @param {ClientRequest} read */
export function showsResult(view, read) {
  const held = heldAt(view, read.key);
  if (held?.version && read.version && view.log) return isSameId(held.version, read.version);

  return held?.values.map(asInLog).join() === resultOf(read).values.map(asInLog).join();
}

/** @param {Recording} recording @param {ClientRequest} write @param {FoundEntry} [found] */
export function endOfWrite(recording, write, found) {
  const loss = recording.losses.find((event) => event.event === "lost" && namesWrite(recording, event, write));
  if (loss) return Math.max(write.ended, endOfLoss(recording, loss.t, write));

  if (found) {
    const decided = write.outcome === "unknown" ? timeOfDecision(recording, found, write) : write.ended;
    return Math.max(endOfEntry(recording, found, write.invoked, decided), endOfHolders(recording, found));
  }
  return recording.store.hasSites && write.outcome !== "refused" ? endOfSiteWrite(recording, write) : write.ended;
}

/**
 * Returns when a view of its node first shows an acknowledged write; 0 if none does soon after `until`. A node may record
 * that view 20 ms after its answer. If a replay ended in between, the node would acknowledge what its box does not hold.
 * @param {Recording} recording
 * @param {ClientRequest & {node: string}} write
 * @param {number} until
 */
export function timeOfView(recording, write, until) {
  const { node, key, invoked, outcome } = write;
  if (outcome !== "done") return 0;

  const history = new NodeHistory(recording, invoked - 1, until + AFTERMATH);
  if (recording.store.hasSites) return history.next(node, 0, (view) => hasWrite(heldAt(view, key), write))?.t ?? 0;

  const found = findEntry(recording, history, write);
  if (!found) return 0;

  return history.afterApplying(found.leader, found.index, found.entry)?.t ?? 0;
}

/** The cluster may record a loss before the node records its new value. @param {Recording} recording @param {number} t @param {ClientRequest} write */
function endOfLoss(recording, t, write) {
  const history = new NodeHistory(recording, t, t + AFTERMATH);
  const times = firstTimes(history, (view) => !hasWrite(heldAt(view, write.key), write));

  return Math.max(t, ...times) + 1;
}

/** Returns when the last node has discarded an entry, or has died with it; 0 if none has. @param {Recording} recording @param {FoundEntry} found */
function endOfHolders(recording, { entry, index }) {
  const write = { ...entry, index };
  const discards = discardsOf(recording, write);

  const isMissing = isOnlyOnDeadNodes(recording.latest, write);
  const holders = isMissing ? holdersOf(recording.latest, write) : [];
  const deaths = recording.events.filter(({ event }) => event === "killed" || event === "crashed");
  const death = deaths.findLast(({ node }) => holders.includes(node));

  return Math.max(0, death?.t ?? 0, ...discards.map(({ t }) => t));
}

/** Returns when an open entry is committed or dropped. Its leader may be dead by then. @param {Recording} recording @param {FoundEntry} found @param {ClientRequest} write */
function timeOfDecision(recording, { leader, index, entry }, { ended }) {
  const history = new NodeHistory(recording, ended, recording.time.after(ended, MAX_FOLLOWED));

  const atLeader = history.next(leader, 0, (view) => view.commit >= index || !holds(view, index, entry));
  const commits = firstTimes(history, (view) => view.commit >= index);
  if (commits.length > 0) return Math.max(atLeader?.t ?? ended, Math.min(...commits));

  // The entry is still open, so the replay shows how far it has come.
  return Math.max(atLeader?.t ?? ended, ...firstTimes(history, (view) => holds(view, index, entry)));
}

/**
 * Returns when the nodes that get an entry have stored it and applied it.
 * @param {Recording} recording
 * @param {FoundEntry} found
 * @param {number} from
 * @param {number} answered
 */
function endOfEntry(recording, { leader, index, entry }, from, answered) {
  const copied = endOfCopies(recording, from, answered, (message) => {
    const append = appendOf(message);
    return append !== null && message.from === leader && append.prev < index && index <= append.last;
  });

  const history = new NodeHistory(recording, from, endOfAftermath(recording, copied));
  const stored = firstTimes(history, (view) => holds(view, index, entry));
  const applied = firstTimes(history, (view) => holds(view, index, entry) && view.commit >= index);

  return Math.max(copied, ...stored, ...applied);
}

/** @param {Recording} recording @param {ClientRequest} write */
function endOfSiteWrite(recording, write) {
  const { key, value, invoked, ended } = write;
  const isIt = (/** @type {Write} */ one) => one.key === key && one.value === value;
  const copied = endOfCopies(recording, invoked, ended, ({ writes = [] }) => writes.some(isIt));

  const history = new NodeHistory(recording, invoked, endOfAftermath(recording, copied));
  return Math.max(copied, ...firstTimes(history, (view) => hasWrite(heldAt(view, key), write)));
}

/**
 * Returns when the first copy of a write to each node has arrived, or has left if it never arrives.
 * @param {Recording} recording
 * @param {number} from
 * @param {number} answered
 * @param {(message: Message) => boolean} isCopy
 */
function endOfCopies(recording, from, answered, isCopy) {
  const copies = messagesOfPeriod(recording, from, endOfAftermath(recording, answered)).filter(isCopy);
  const firsts = firstOfEach(copies, (copy) => copy.to);

  const ends = firsts.map(({ sent, arrives, fate }) =>
    fate !== "lost" && arrives < recording.time.after(sent, MAX_FOLLOWED) ? arrives : sent,
  );
  return Math.max(answered, ...ends);
}

/** A follower may learn of a commit only from the next heartbeat. @param {Recording} recording @param {number} t */
function endOfAftermath({ header, time }, t) {
  return time.after(t, AFTERMATH + (header.cluster.heartbeatMs ?? 0) * 1000);
}

/** @param {NodeHistory} history @param {(view: View) => boolean} accepts */
function firstTimes(history, accepts) {
  return [...history.views.keys()].flatMap((node) => history.next(node, 0, accepts)?.t ?? []);
}

/**
 * Returns the period of an election, from its cause until the others follow.
 * @param {Recording} recording
 * @param {{node: string, t: number}} elected The event of the new leader.
 */
export function periodOfElection(recording, { node, t }) {
  // The event and the view that shows it may be recorded in either order.
  const since = recording.spell(node, t);
  const next = recording.lanes.get(node)?.find((one) => one.t > t && one.t < t + AFTERMATH);
  const won = [since, next].find((spell) => spell?.condition === "leader")?.t ?? t;

  const history = new NodeHistory(
    recording,
    won,
    recording.time.after(won, recording.header.cluster.electionTimeoutMs * 1000),
  );
  const view = history.of(node)[0]?.view;
  const followed = Math.max(won, ...firstTimes(history, (one) => one.leader === node && one.term === view?.term));

  const entry = view && numberedEntries(view).find((one) => one.op === "noop" && one.term === view.term);
  const found = entry && { leader: node, index: entry.index, entry, view };
  const until = found ? endOfEntry(recording, found, won - VIEW_DELAY, followed) : followed;

  return { from: beginningOfElection(recording, node, won), until };
}

/**
 * An election begins with the death of the last leader, or else with the last fault before its winner became a candidate.
 * @param {Recording} recording
 * @param {string} winner
 * @param {number} won
 */
function beginningOfElection(recording, winner, won) {
  const lane = recording.lanes.get(winner) ?? [];
  const asked = lane.findLast((one) => one.t < won)?.t ?? 0;

  const last = recording.events.findLast(
    (one) => one.event === "leader" && one.t < (one.node === winner ? asked : won),
  );
  const since = Math.max(recording.first, last?.t ?? 0, recording.time.after(won, -MAX_ELECTION));
  const during = recording.events.filter((one) => one.t > since && one.t < won);
  const causes = during.filter((one) => CAUSES.includes(one.event) && one.faultKind !== "kill");

  const followed = Math.max(since, lane.findLast((one) => one.condition !== "candidate" && one.t < won)?.t ?? since);
  const stood = lane.find((one) => one.condition === "candidate" && one.t >= followed && one.t <= won)?.t ?? won;

  const cause = causes.findLast((one) => one.node === last?.node) ?? causes.findLast((one) => one.t < stood);
  if (!cause) return since;

  // The state that shows a fault is recorded before its event.
  const shown = recording.recordsBetween(cause.t - VIEW_DELAY, cause.t).findLast(({ cluster }) => cluster)?.t;
  return Math.min(cause.at ?? cause.t, shown ?? cause.t, stood - SLACK) - 1;
}
