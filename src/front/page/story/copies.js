// The beats of replication with one leader: copies of entries, their confirmations, commits and snapshots.
//
// A leader repeats a copy until it is confirmed. Only the first attempt on a link gets a step, and the first one that
// has another fate.

import { firstOfEach, firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { holdersOf } from "../recording/discards.js";
import { linkFault } from "../recording/links.js";
import { entryAt, lastIndex } from "../recording/recording.js";
import { AFTERMATH, SLACK } from "../recording/times.js";
import { announcedCommit, appendOf, isRejection } from "../recording/traffic.js";
import { tellFollowers } from "./elections.js";
import { holds } from "./history.js";
import { messageLabel } from "./message_labels.js";
import { discardNote } from "./outcomes.js";
import { effectText, isAnsweredAfterApplying, noteCopies, tellAnswer } from "./requests.js";
import { failures, flightOf, lateFailures } from "./story.js";
import { LISTS, names, sentences, writeText } from "./texts.js";

/** @import { Entry, View } from "../recording/recording.js" */
/** @import { Message } from "../recording/traffic.js" */
/** @import { PendingWrite } from "./requests.js" */
/** @import { Flight, Focus, Story } from "./story.js" */

/** The copies of one write that leave within this time share a step. */
export const BROADCAST = 200_000;

/**
 * The entries of an append that the story tells. `source` is a view of the leader that has them, up to `index`.
 * @typedef {{message: Message, source: View, first: number, index: number, entries: Entry[], term: number, commit: number}} Copy
 */

export class Copies {
  /** The attempts that a step has told. @type {Set<string>} */
  attempts = new Set();
  /** @type {Map<Message, Copy>} */
  copies = new Map();

  /** @param {Story} story @param {(entry: Entry, index: number) => boolean} isTold */
  constructor(story, isTold) {
    this.story = story;
    this.picture = story.picture;
    this.isTold = isTold;
  }

  plan() {
    const { story } = this;

    // The time may have stopped before the period with confirmations on their way.
    const earlier = story.time.runsAt(story.from) ? [] : story.recording.sentBetween(story.time.after(story.from, -AFTERMATH), story.from - 1, story.waiting);
    for (const message of earlier.filter((one) => one.stored && one.arrives > story.from)) {
      story.plan(message.arrives, () => this.tellConfirmation({ ...message, sent: message.arrives }));
    }

    for (const message of story.messages) {
      const copy = this.copyOf(message);
      const commit = announcedCommit(message);

      if (copy) story.plan(message.sent, () => this.tellDeparture(copy));
      else if (commit > 0 && message.fate === "arrived") story.plan(message.arrives, () => this.tellCommitNotice(message, commit));
      else if (message.stored) story.plan(message.sent, () => this.tellConfirmation(message));
      else if (mayConfirm(message)) story.plan(message.arrives, () => this.tellHeartbeatResponse(message));
      else if (isRejection(message)) story.plan(message.sent, () => this.tellRejection(message));
      else if (message.type === "install-snapshot" && message.fate === "arrived") story.plan(message.arrives, () => this.tellSnapshot(message));
    }
  }

  /** Puts what earlier periods have left unfinished into the first picture: open writes, and copies on their links. */
  resume() {
    const { story, picture } = this;
    for (const leader of picture.state.leaders()) story.pending.push(...this.uncommitted(leader));

    for (const messages of story.earlierCopies()) {
      const waiting = messages.find((one) => one.fate !== "lost" && one.arrives > story.from && this.isNews(one));
      const dropped = messages.findLast((one) => one.fate === "lost" && this.isNews(one));
      const isBlocked = dropped && picture.state.condition(dropped.from) === "leader" && linkFault(picture.state.cluster.faults, dropped.from, dropped.to);

      if (waiting) this.resumeCopy(waiting, "waiting");
      else if (isBlocked) this.resumeCopy(dropped, "lost");
    }
  }

  /** @param {string} leader @returns {PendingWrite[]} */
  uncommitted(leader) {
    const { log, commit, matched } = this.picture.view(leader);

    return (log?.entries ?? []).flatMap((entry, at) => {
      const index = log.first + at;
      const followers = Object.keys(matched).filter((node) => matched[node] >= index);
      return index > commit && this.isTold(entry, index) ? [{ leader, index, entry, holders: new Set([leader, ...followers]) }] : [];
    });
  }

  /** @param {Message} message @param {string} fate */
  resumeCopy(message, fate) {
    const copy = /** @type {Copy} */ (this.copyOf(message));
    this.story.resting.set(message, { ...flightOf(message, copyLabel(copy), "ask"), fate });
    this.attempts.add(this.attemptOf(copy, fate));

    if (fate === "waiting") this.story.plan(message.arrives, () => this.tellArrival(copy));
  }

  /** @param {Message} message */
  copyOf(message) {
    const append = message.kind === "entries" && !this.copies.has(message) && appendOf(message);
    const source = append && append.last > append.prev && this.story.history.ofLeader(message.from, append.term, append.last);

    if (append && source) {
      const indexes = Array.from({ length: append.last - append.prev }, (_, at) => append.prev + 1 + at);
      const told = indexes.filter((index) => index >= source.log.first && this.isTold(/** @type {Entry} */ (entryAt(source, index)), index));
      const entries = told.map((index) => /** @type {Entry} */ (entryAt(source, index)));
      if (told.length > 0) this.copies.set(message, { ...append, message, source, first: told[0], index: told[told.length - 1], entries });
    }
    return this.copies.get(message);
  }

  /** Returns whether a message carries an entry that its receiver lacks in the picture. @param {Message} message */
  isNews(message) {
    const copy = this.copyOf(message);
    if (!copy) return false;

    const receiver = this.picture.view(message.to);
    const isCompacted = copy.index < receiver.log?.first;
    return !isCompacted && !holds(receiver, copy.index, /** @type {Entry} */ (entryAt(copy.source, copy.index)));
  }

  /** @param {Copy} copy @param {string} [fate] */
  attemptOf({ message, index, term }, fate = this.story.isSlow(message) ? "waiting" : message.fate) {
    const isRejected = fate === "arrived" && this.isRejected(message);
    return `${message.from} ${message.to} ${index}@${term} ${fate} ${isRejected}`;
  }

  /** @param {Message} message */
  isRejected({ from, to, arrives }) {
    const { messages } = this.story;
    const later = messages.slice(firstWhere(messages, (one) => one.sent >= arrives));
    const answer = later.find((one) => one.from === to && one.to === from && one.kind === "entries");

    return answer !== undefined && isRejection(answer);
  }

  /** @param {Copy} copy */
  isUntold(copy) {
    return !this.story.told.has(copy.message) && this.isNews(copy.message) && !this.attempts.has(this.attemptOf(copy));
  }

  /** Returns a copy with those of the same entry for the other followers. @param {Copy} first */
  broadcastOf(first) {
    const { from, sent } = first.message;
    const end = this.story.endOfStep(sent, BROADCAST);
    const isInTime = (/** @type {Copy} */ { message }) => message.from === from && message.sent >= sent && message.sent <= end;
    const hasSameEntries = (/** @type {Copy} */ { index, entries }) => index === first.index && entries.length === first.entries.length;

    const siblings = [first, ...this.copies.values()].filter((copy) => isInTime(copy) && hasSameEntries(copy) && this.isUntold(copy));
    return firstOfEach(siblings, (copy) => copy.message.to);
  }

  /** @param {Copy} first */
  tellDeparture(first) {
    const { story } = this;
    const { from: leader, sent } = first.message;
    if (!this.isUntold(first)) return this.tellRepeat(first);
    tellFollowers(story, leader, first.term, sent);

    // The request of this write may have no step, and no node must get an entry before its leader has it.
    this.picture.store(leader, first.source, first.index);
    if (!story.store.hasCommits) this.picture.commit(leader, first.index);
    story.depart();

    const copies = this.broadcastOf(first);
    const flights = [];
    const effects = [];
    for (const copy of copies) {
      story.told.add(copy.message);
      this.attempts.add(this.attemptOf(copy));

      const flight = story.send(copy.message, copyLabel(copy), "ask");
      flights.push(flight);
      if (flight.fate === "waiting") story.plan(copy.message.arrives, () => this.tellArrival(copy));
      else effects.push(this.deliver(copy));
    }

    const values = { leader, entries: copyText(first, story.focus), nodes: names(flights.map((one) => one.to)) };
    story.add(sent, sentences(say("{leader} sends {entries} to {nodes}.", values), failures(flights), ...effects), flights, aboutEntries(effects.some(Boolean) ? [] : first.entries));
    noteCopies(story, story.pending.find((write) => write.leader === leader && write.index === first.index)?.request);
  }

  /** A repeated copy may still bring the commit index, or overtake the one that waits. @param {Copy} copy */
  tellRepeat(copy) {
    const { message, commit } = copy;
    if (message.fate !== "arrived" || this.story.told.has(message)) return;

    this.story.plan(message.arrives, () => this.tellCommitNotice(message, commit));
  }

  /** Tells that a copy has waited long enough, together with those that arrive with it. @param {Copy} first */
  tellArrival(first) {
    const { story } = this;
    const { from, arrives } = first.message;
    const end = story.endOfStep(arrives, BROADCAST);
    const isSibling = (/** @type {Copy} */ { message, index }) => message.from === from && index === first.index && message.arrives <= end;

    const waiting = [...this.copies.values()].filter((copy) => story.resting.get(copy.message)?.fate === "waiting" && isSibling(copy));
    if (waiting.length === 0) return;

    const flights = waiting.flatMap((copy) => story.finish(copy.message));
    const effects = waiting.map((copy) => this.deliver(copy));
    const reached = flights.filter((one) => one.fate === "arrived").map((one) => one.to);
    const text = reached.length > 0 ? say("The replication message from {from} reaches {nodes}.", { from, nodes: names(reached) }) : "";
    story.add(arrives, sentences(text, lateFailures(flights), ...effects), flights);
  }

  /** Stores a copy at its receiver. Returns a sentence if that replaces entries. @param {Copy} copy */
  deliver({ message, source, index, commit }) {
    const { story, picture } = this;
    const node = message.to;
    const entry = /** @type {Entry} */ (entryAt(source, index));

    const wasHeld = story.history.next(node, message.sent - SLACK, (view) => holds(view, index, entry));
    if (!wasHeld || !["arrived", "unanswered"].includes(message.fate) || this.isRejected(message)) return "";

    const struck = picture.struck.length;
    picture.store(node, wasHeld.view, index);

    // This copy may have left after a commit that a later step tells.
    const known = Math.min(commit, picture.view(message.from).commit);
    picture.commit(node, story.mode.replication === "async" ? index : Math.min(index, known));

    const replaced = picture.struck.slice(struck).map(writeText);
    return replaced.length > 0 ? say("{node} discards {writes}, which its leader does not have.", { node, writes: LISTS.format(replaced) }) : "";
  }

  /** @param {Message} message */
  tellHeartbeatResponse(message) {
    // A node in a later term responds to a deposed leader too, but confirms nothing.
    if (message.term !== this.picture.view(message.to).term) return;

    this.tellConfirmation({ ...message, sent: message.arrives, stored: message.lastIndex });
  }

  /** Tells a confirmation for which a leader waits, and what the leader does then. @param {Message} message */
  tellConfirmation(message) {
    const { story, picture } = this;
    const { from: node, to: leader, sent, arrives } = message;
    const isOpen = (/** @type {PendingWrite} */ { index, request }) => picture.view(leader).commit < index || (request && !request.isAnswered);
    const isConfirmed = (/** @type {PendingWrite} */ write) => write.index <= (message.stored ?? 0) && holds(picture.view(node), write.index, write.entry);

    const writes = story.pending.filter((write) => write.leader === leader && !write.holders.has(node) && isOpen(write) && isConfirmed(write));
    if (!story.store.hasCommits || writes.length === 0 || picture.state.condition(leader) !== "leader") return;

    const { index, entry } = writes[writes.length - 1];
    const attempt = `${node} ${leader} confirms ${index} ${story.isSlow(message) || message.fate}`;
    if (this.attempts.has(attempt)) return;
    this.attempts.add(attempt);

    const flight = story.send(message, messageLabel(message), "yes");
    if (flight.fate === "arrived") return this.countConfirmation(message, writes, [flight]);

    story.add(sent, sentences(say("{node} confirms entry {index}.", { node, index: confirmedIndex(index, entry) }), failures([flight])), [flight]);
    if (flight.fate === "waiting") story.plan(arrives, () => this.countConfirmation(message, writes, story.finish(message)));
  }

  /** @param {Message} message @param {PendingWrite[]} writes @param {Flight[]} flights */
  countConfirmation({ from: node, to: leader, arrives, fate, term, stored }, writes, flights) {
    const { story, picture } = this;
    if (fate !== "arrived") return story.add(arrives, lateFailures(flights), flights);
    if (picture.state.condition(leader) !== "leader") return;

    const { index, entry, holders } = writes[writes.length - 1];
    for (const write of writes) write.holders.add(node);

    const isCause = (/** @type {any} */ one) => one.leader === leader && one.term === term && one.by === node && one.index <= (stored ?? 0);
    const committed = Math.min(index, story.history.commits.findLast(isCause)?.index ?? 0);
    const commits = committed >= writes[0].index && committed > picture.view(leader).commit;
    if (commits) picture.commit(leader, committed);

    const count = story.nodeCount;
    // A synchronous write waits for the last confirmation, so no fold may hide that one.
    const topic = story.mode.replication === "sync" && holders.size === count ? undefined : "confirmation";
    const confirmed = say("{node} confirms entry {index}: {leader} knows that {held} of {count} nodes hold it.", { node, leader, index: confirmedIndex(index, entry), held: holders.size, count });
    const quorum = committed === index ? say("That is a quorum, so {leader} commits it.", { leader }) : say("Entry {committed} now has a quorum, so {leader} commits that one.", { leader, committed });
    const effects = commits ? [quorum, effectText(story, leader, committed)] : [];
    story.add(arrives, sentences(confirmed, ...effects), flights, aboutEntries(writes.map((write) => write.entry), topic));

    // With `quorum`, the OK needs nothing more, so it comes before the other confirmations.
    if (!commits || story.mode.replication !== "quorum") return;
    for (const { request } of writes.filter((write) => write.index <= committed)) {
      if (request && isAnsweredAfterApplying(request)) tellAnswer(story, request, arrives);
    }
  }

  /** Tells the followers that learn of a commit. @param {Message} first @param {number} commit */
  tellCommitNotice(first, commit) {
    const { story, picture } = this;
    const leader = first.from;
    const index = Math.min(commit, picture.view(leader).commit);
    const entry = entryAt(picture.view(leader), index);
    const learns = (/** @type {string} */ node) => entry && picture.view(node).commit < index && holds(picture.view(node), index, entry) && story.history.afterApplying(node, index, entry);
    if (!story.store.hasCommits || !learns(first.to)) return;

    const end = story.endOfStep(first.arrives, BROADCAST);
    const isNotice = (/** @type {Message} */ one) => announcedCommit(one) >= index;
    const isInTime = (/** @type {Message} */ one) => one.fate === "arrived" && one.arrives >= first.arrives && one.arrives <= end;
    const notices = [first, ...story.messages.filter((one) => one.from === leader && isInTime(one) && isNotice(one))];
    const firsts = firstOfEach(notices.filter((one) => learns(one.to)), (one) => one.to);

    for (const { to } of firsts) picture.commit(to, index);
    const flights = firsts.map((one) => flightOf(one, messageLabel(one), "ask"));
    const values = { leader, index, content: copiedEntryText(/** @type {Entry} */ (entry)), nodes: names(firsts.map((one) => one.to)) };
    story.add(first.arrives, say("{leader} tells {nodes} that entry {index} ({content}) is committed.", values), flights, aboutEntries([/** @type {Entry} */ (entry)], "commit"));
  }

  /** @param {Message} message */
  tellRejection(message) {
    const { from: node, to: leader, sent, rejection, lastIndex: index = 0, lastTerm: term = 0, term: ownTerm = 0 } = message;

    // A dead leader learns nothing from rejections, so one stands for all.
    const attempt = message.fate === "unheard" ? `${leader} misses a rejection` : `${node} ${leader} rejects ${index} ${ownTerm}`;
    const isStale = rejection === "stale-term";
    const isOutdated = !isStale && lastIndex(this.picture.view(node)) !== index;
    if (!rejection || this.attempts.has(attempt) || isOutdated || !this.story.focus.showsLogs) return;
    this.attempts.add(attempt);

    const text = isStale
      ? say("{node} rejects the entries of {leader}, which it does not accept as the leader in term {term}.", { node, leader, term: ownTerm })
      : say("{node} tells {leader} that their logs do not match: its own ends with entry {index} of term {term}.", { node, leader, index, term });

    // A running leader misses the answer if it has restarted since its request, or dies later.
    const isMissed = message.fate === "unheard" && this.picture.state.entries.get(leader)?.state === "up";
    const flights = isMissed ? [] : [flightOf(message, messageLabel(message), "no")];
    this.story.add(sent, sentences(text, failures(flights)), flights);
  }

  /** @param {Message} message */
  tellSnapshot(message) {
    const { story, picture } = this;
    const { from: leader, to: node, arrives } = message;
    tellFollowers(story, leader, message.term ?? 0, arrives);

    const before = picture.view(node);
    const installed = story.history.next(node, arrives - SLACK, (view) => hasOtherBeginning(view, before));
    if (!installed || installed.t > arrives + AFTERMATH) return;
    picture.takeData(node, installed.view);

    const text = say("{leader} sends a snapshot to {node}, where it replaces the old data.", { leader, node });
    story.add(arrives, sentences(text, this.noteDiscard(node, installed.t)), [flightOf(message, messageLabel(message), "ask")]);
  }

  /** Returns a sentence if a snapshot costs a node a write that others still have. @param {string} node @param {number} t */
  noteDiscard(node, t) {
    const { story, picture } = this;
    const discard = story.recording.discards.find((one) => one.node === node && one.t === t);
    const write = discard?.writes.findLast((one) => this.isTold(one, one.index));
    if (!write || holdersOf(picture.state, write).length === 0) return "";

    picture.discardNotes.set(node, discardNote(write));
    return say("{node} discards {writes}, which its leader does not have.", { node, writes: writeText(write) });
  }
}

/**
 * The response to a heartbeat names the follower's last entry, so the leader counts it as a confirmation. It may overtake
 * the response to the append.
 * @param {Message} message
 */
function mayConfirm({ type, fate, term, lastTerm }) {
  // A log that ends in another term may have another entry at the index of the write.
  return type === "heartbeat-ack" && fate === "arrived" && lastTerm === term;
}

/** Returns whether a snapshot has replaced a log. The snapshot of a leader without data leaves an empty one. @param {View} view @param {View} before */
function hasOtherBeginning(view, before) {
  return view.log?.first !== before.log?.first || lastIndex(view) < lastIndex(before);
}

/** @param {Entry[]} entries @param {string} [topic] That of a step about more than no-ops. */
function aboutEntries(entries, topic) {
  return { topic: entries.length > 0 && entries.every(({ op }) => op === "noop") ? "no-op" : topic };
}

/** The no-op of a new leader may have the same index as a write at the old one. @param {number} index @param {Entry} entry */
function confirmedIndex(index, { op, term }) {
  return op === "noop" ? say("{index} (the no-op of term {term})", { index, term }) : index;
}

/** @param {Entry} entry */
function copiedEntryText(entry) {
  if (entry.key !== undefined) return writeText(entry);
  return entry.op === "noop" ? "no-op" : say("list of nodes");
}

/** Names the last write of a copy, which says more than a no-op. @param {{entries: Entry[]}} copy */
export function copyLabel({ entries }, count = entries.length) {
  const named = entries.findLast((entry) => entry.key !== undefined) ?? entries[0];
  return count > 1 ? say("{write} and {count} more", { write: copiedEntryText(named), count: count - 1 }) : copiedEntryText(named);
}

/** @param {Copy} copy @param {Focus} focus */
function copyText({ entries, first, index }, { showsLogs }) {
  const list = LISTS.format(entries.slice(-3).map(copiedEntryText));
  if (!showsLogs) return list;

  return entries.length > 1 ? say("entries {first} to {index} ({list})", { first, index, list }) : say("entry {index} ({list})", { index, list });
}
