// @ts-check
// Finds when a fault began or ended.
//
// A separate task records the events, so on busy cores the first effects of a fault come before its event. A story must
// show the cause first. It therefore dates the event by the time that it states, or by its earliest effect shortly before.

import { linkFault } from "../recording/links.js";
import { AFTERMATH, VIEW_DELAY } from "../recording/times.js";

/** @import { Fault, Recording } from "../recording/recording.js" */
/** @import { Message } from "../recording/traffic.js" */
/** @import { Story } from "./story.js" */

/** @typedef {{event: string, node: string, name: string, t: number, at?: number, time?: string}} FaultEvent */

/** An event without a timestamp states its time in whole milliseconds. */
const STATED_PRECISION = 1000;

/** The class of `--only` for each kind of recorded message. @type {Record<string, string>} */
const MESSAGE_CLASSES = { entries: "replicate", heartbeats: "heartbeats", elections: "votes" };

/** @type {Record<string, (story: Story, event: FaultEvent) => number[]>} */
const EFFECTS = {
  killed: effectsOfKill,
  revived: effectsOfRestart,
  "fault-set": effectsOfLinkFault,
  "fault-undone": ({ recording }, event) => effectsOfHeal(recording, event),
};

/** @param {Story} story @param {FaultEvent} event */
export function timeOfFault(story, event) {
  const times = EFFECTS[event.event]?.(story, event) ?? [];
  return Math.min(event.t, ...times);
}

/** Returns a time by which the cluster had reported an event. @param {Recording} recording @param {FaultEvent} event */
function timeOfReport({ header }, { t, at, time = "" }) {
  if (at !== undefined) return at;

  const stated = (Date.parse(time) - header.startedAt) * 1000 + STATED_PRECISION;

  // A simulation states no real time, and the clock of the computer may have been set since the start.
  const isPlausible = stated < t && stated > t - AFTERMATH;
  return isPlausible ? stated : t;
}

/**
 * Like `Recording.sentBetween`. A replication message counts as arrived when it is in the inbox of a paused node, but has
 * no effect there. So this function lets it arrive when the node resumes.
 * @param {Recording} recording
 * @param {number} from
 * @param {number} until
 * @param {Message[]} [waiting]
 * @returns {Message[]}
 */
export function messagesOfPeriod(recording, from, until, waiting) {
  const messages = recording.sentBetween(from, until, waiting);
  const pauses = endedPauses(recording, from, until);

  return messages.map((message) => {
    const { kind, fate, to, arrives } = message;
    const pause = pauses.find(
      ({ resumed, began, ended }) => resumed.includes(to) && began < arrives && arrives <= ended,
    );

    // The node reads its inbox even if the sender has given up.
    const isInInbox = pause && kind === "entries" && ["arrived", "unanswered"].includes(fate);
    return isInInbox ? { ...message, fate: "arrived", arrives: pause.ended + 1 } : message;
  });
}

/** @param {Recording} recording @param {number} from @param {number} until */
function endedPauses(recording, from, until) {
  const ends = recording.events.filter(
    ({ event, faultKind, t }) => event === "fault-undone" && faultKind === "pause" && t > from,
  );

  return ends.flatMap((end) => {
    const span = spanOf(recording, end);
    if (!span || span.from > until) return [];

    const resumed = span.struck.filter(
      (/** @type {string} */ node) => recording.spell(node, span.to ?? end.t)?.condition !== "killed",
    );
    return { resumed, began: span.from, ended: Math.min(...effectsOfHeal(recording, end)) };
  });
}

/** Returns since when the recording lists a fault that ends. @param {Recording} recording @param {FaultEvent} end */
function spanOf({ faults }, { name, t }) {
  return faults.findLast((span) => span.name === name && span.from <= t);
}

/** Returns when messages and clients missed the node. @param {Story} story @param {FaultEvent} event */
function effectsOfKill({ messages, recording }, { node, t }) {
  const unheard = messages.filter((one) => one.to === node && one.fate === "unheard");
  const unknown = recording.operations.filter((one) => one.node === node && one.outcome === "unknown");
  const unanswered = unknown.filter((one) => one.status === undefined);
  const times = [...unheard.map((one) => one.arrives), ...unanswered.map((one) => one.ended ?? t)];

  const running = recording.lanes.get(node)?.findLast((one) => one.t < t && one.condition !== "killed");
  const since = Math.max(t - VIEW_DELAY, running?.t ?? 0);
  return times.filter((time) => time > since);
}

/** @param {Story} story @param {FaultEvent} event */
function effectsOfRestart(story, { node, t }) {
  const isKill = (/** @type {FaultEvent} */ one) => one.event === "killed" && one.node === node && one.t < t;
  const killedAt = story.recording.events.findLast(isKill)?.t ?? t;

  return recentDepartures(story, t, ({ from, to, fate, sent }) => {
    const showsLife = from === node || (to === node && fate === "arrived");
    return showsLife && sent > killedAt;
  });
}

/** @param {Story} story @param {FaultEvent} event */
function effectsOfLinkFault(story, event) {
  const healed = healedPart(story.recording, event);
  if (healed) return effectsOfHeal(story.recording, event, healed);

  const { name, t } = event;
  const reported = timeOfReport(story.recording, event);
  const recorded = story.history.clusters.filter((one) => one.t >= t).flatMap((one) => one.cluster.faults);
  const fault = [...faultsAt(story, t), ...recorded].find((one) => one.name === name);
  if (!fault) return [];

  const drops = recentDepartures(story, reported, (message) => {
    if (message.fate !== "lost" || !hasLink(fault, message)) return false;

    const others = faultsAt(story, message.sent).filter((one) => one.name !== name);
    return linkFault(others, message.from, message.to) === "";
  });
  return [reported, ...drops];
}

/**
 * The cluster reports the heal of one link of a larger fault as a new beginning of that fault. Returns the fault with
 * only the healed links.
 * @param {Recording} recording
 * @param {FaultEvent} event
 * @returns {Fault | undefined}
 */
export function healedPart(recording, event) {
  const { name, t } = event;
  const span = event.event === "fault-set" && spanOf(recording, event);
  if (!span) return undefined;

  const isIt = (/** @type {Fault} */ fault) => fault.name === name;
  const earlier = Math.max(span.from, timeOfReport(recording, event) - VIEW_DELAY);
  const before = recording.at(earlier).cluster.faults.find(isIt);
  const next = recording.recordsBetween(t, t + VIEW_DELAY).find(({ cluster }) => cluster) ?? recording.at(t);
  const after = next.cluster.faults.find(isIt);
  if (!before || !after) return undefined;

  const links = before.links?.filter((link) => !hasLink(after, link)) ?? [];
  return links.length > 0 ? { ...before, links } : undefined;
}

/**
 * The cluster reports a heal after it has let the messages go.
 * @param {Recording} recording
 * @param {FaultEvent} event
 * @param {Fault} [part] What is healed, unless that is the whole fault.
 */
function effectsOfHeal(recording, event, part) {
  const reported = timeOfReport(recording, event);
  const span = spanOf(recording, event);
  const fault = span && (part ?? recording.at(span.from).cluster.faults.find(({ name }) => name === event.name));
  if (!fault) return [reported];

  const messages = recording.messagesBetween(span.from, reported);
  const effects = messages.flatMap((message) => proofOfHeal(recording, fault, message) ?? []);
  const recent = effects.filter((time) => time > reported - VIEW_DELAY);

  return [reported, ...recent.map((time) => time - 1)];
}

/** Returns when a message did what the fault prevents. @param {Recording} recording @param {Fault} fault @param {Message} message */
function proofOfHeal({ time }, fault, message) {
  const { from, sent, arrives, fate } = message;
  if (fault.kind === "pause") return fault.struck.includes(from) ? sent : undefined;
  if (fate !== "arrived" || !affects(fault, message)) return undefined;

  // A message may have left before the heal if it was held, or if the time was stopped.
  if (dropsAll(fault)) return time.runsAt(sent) ? sent : arrives;
  return fault.held ? arrives : undefined;
}

/**
 * Returns the moment before each effect left, of the messages that ended just before `t`. With stopped time, a user
 * decides the fate of messages, so they prove nothing.
 * @param {Story} story
 * @param {number} t
 * @param {(message: Message) => boolean} isEffect
 */
function recentDepartures({ messages, time }, t, isEffect) {
  const recent = messages.filter(({ sent, arrives }) => sent > t - VIEW_DELAY && arrives < t && time.runsAt(sent));
  return recent.filter(isEffect).map(({ sent }) => sent - 1);
}

/** @param {Story} story @param {number} t @returns {Fault[]} */
function faultsAt({ recording }, t) {
  return recording.at(t).cluster.faults;
}

/** @param {Fault} fault @param {{from: string, to: string}} link */
export function hasLink({ links = [] }, { from, to }) {
  return links.some((link) => link.from === from && link.to === to);
}

/** @param {Fault} fault @param {Message} message */
function affects(fault, message) {
  const { only = [] } = fault;
  const hasClass = only.length === 0 || only.includes(MESSAGE_CLASSES[message.kind]);

  return hasClass && hasLink(fault, message);
}

/** @param {Fault} fault */
function dropsAll({ kind, cut, loss }) {
  return kind !== "links" || cut || loss === 100;
}
