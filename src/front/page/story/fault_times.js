// @ts-check
// Finds when a fault began or ended.
//
// A separate task records the events, so on busy cores the first effects of a fault come before its event. A story must
// show the cause first. It therefore dates the event by its earliest effect shortly before the record.

import { linkFault } from "../recording/links.js";
import { VIEW_DELAY } from "../recording/times.js";

/** @import { Fault } from "../recording/recording.js" */
/** @import { Message } from "../recording/traffic.js" */
/** @import { Story } from "./story.js" */

/** @typedef {{event: string, node: string, name: string, t: number}} FaultEvent */

/** The class of `--only` for each kind of recorded message. @type {Record<string, string>} */
const MESSAGE_CLASSES = { entries: "replicate", heartbeats: "heartbeats", elections: "votes" };

/** @type {Record<string, (story: Story, event: FaultEvent) => number[]>} */
const EFFECTS = {
  killed: effectsOfKill,
  revived: effectsOfRestart,
  "fault-set": effectsOfLinkFault,
  "fault-undone": effectsOfHeal,
};

/** @param {Story} story @param {FaultEvent} event */
export function timeOfFault(story, event) {
  const times = EFFECTS[event.event]?.(story, event) ?? [];
  return Math.min(event.t, ...times);
}

/** Returns when messages and clients missed the node. @param {Story} story @param {FaultEvent} event */
function effectsOfKill({ messages, recording }, { node, t }) {
  const unheard = messages.filter((one) => one.to === node && one.fate === "unheard");
  const unknown = recording.operations.filter((one) => one.node === node && one.outcome === "unknown");
  const unanswered = unknown.filter((one) => one.status === undefined);
  const times = [...unheard.map((one) => one.arrives), ...unanswered.map((one) => one.ended ?? t)];

  const since = Math.max(t - VIEW_DELAY, recording.spell(node, t - 1)?.t ?? 0);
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
function effectsOfLinkFault(story, { name, t }) {
  const recorded = story.history.clusters.filter((one) => one.t >= t).flatMap((one) => one.cluster.faults);
  const fault = [...faultsAt(story, t), ...recorded].find((one) => one.name === name);
  if (!fault) return [];

  return recentDepartures(story, t, (message) => {
    if (message.fate !== "lost" || !hasLink(fault, message)) return false;

    const others = faultsAt(story, message.sent).filter((one) => one.name !== name);
    return linkFault(others, message.from, message.to) === "";
  });
}

/** @param {Story} story @param {FaultEvent} event */
function effectsOfHeal(story, { name, t }) {
  return recentDepartures(story, t, (message) => {
    if (message.fate !== "arrived") return false;

    return faultsAt(story, message.sent).some((fault) => fault.name === name && blocks(fault, message));
  });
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

/** @param {Fault} fault @param {Message} message */
function hasLink({ links = [] }, { from, to }) {
  return links.some((link) => link.from === from && link.to === to);
}

/** Returns whether the fault drops every such message. @param {Fault} fault @param {Message} message */
function blocks(fault, message) {
  const { kind, cut, loss, only = [] } = fault;
  const dropsAll = kind !== "links" || cut || loss === 100;
  const hasClass = only.length === 0 || only.includes(MESSAGE_CLASSES[message.kind]);

  return dropsAll && hasClass && hasLink(fault, message);
}
