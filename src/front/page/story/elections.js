// The beats of roles: a node wins, others follow it, or a leader steps down. Every store records these as views.

import { say } from "../base/words.js";
import { linkFault } from "../recording/links.js";
import { entryAt } from "../recording/recording.js";
import { AFTERMATH, SLACK, VIEW_DELAY } from "../recording/times.js";
import { appendOf, isHeartbeat } from "../recording/traffic.js";
import { eventsOf } from "./faults.js";
import { labelWithTerm, messageLabel } from "./message_labels.js";
import { planRounds, tellTimeout } from "./rounds.js";
import { flightOf } from "./story.js";
import { names, sentences } from "./texts.js";
import { tellViolations } from "./violations.js";

/** @import { View } from "../recording/recording.js" */
/** @import { Message } from "../recording/traffic.js" */
/** @import { Story } from "./story.js" */

/** Returns each view in the period whose role, term or leader is new, with the view before it. @param {Story} story */
function roleChanges({ history, until }) {
  return [...history.views].flatMap(([node, views]) => {
    const changes = views.slice(1).map(({ t, view }, at) => ({ node, t, view, before: views[at].view }));
    return changes.filter(({ t, view, before }) => t <= until && !hasSameRole(view, before));
  });
}

/** @param {View} one @param {View} other */
function hasSameRole(one, other) {
  return one.role === other.role && one.term === other.term && (one.leader ?? null) === (other.leader ?? null);
}

/** @param {Story} story */
export function victoriesOf(story) {
  return roleChanges(story).filter(({ view }) => view.role === "leader");
}

/** @param {Story} story */
export function planElections(story) {
  if (story.store.isBuiltIn) planRounds(story);
  planLostHeartbeats(story);

  for (const { node, t, view, before } of roleChanges(story)) {
    if (view.role === "leader") story.plan(firstSign(story, node, view.term, t), () => tellVictory(story, node, view, t));
    else if (before.role === "leader" && view.role) story.plan(t, () => tellStepDown(story, node, view, t));
    else if (view.role === "candidate" && !story.store.isBuiltIn) story.plan(t, () => tellTimeout(story, node, t, false));
  }

  for (const { t, view } of roleChanges(story)) {
    const { leader } = view;
    if (view.role === "follower" && leader) story.plan(timeOfNews(story, leader, view.term, t), () => tellFollowers(story, leader, view.term, t));
  }

  for (const { t, event, node, text } of eventsOf(story)) {
    if (event === "handing-over") story.plan(t, () => story.add(t, `${node} ${text}.`));
  }
}

/** A probe may see a follower before it sees the new leader, but the cause comes first. @param {Story} story @param {string} leader @param {number} term @param {number} t */
function timeOfNews({ history, store }, leader, term, t) {
  const leads = (/** @type {View} */ view) => view.role === "leader" && view.term === term;
  const before = history.of(leader).findLast((one) => one.t <= t);
  if (store.isBuiltIn || (before && leads(before.view))) return t;

  return history.next(leader, t, leads)?.t ?? t;
}

/** Returns when a leader first acts as one. It may send messages before it records its view. @param {Story} story @param {string} node @param {number} term @param {number} t */
function firstSign({ messages }, node, term, t) {
  const isSign = (/** @type {Message} */ one) => one.from === node && one.term === term && (isHeartbeat(one) || appendOf(one));
  const first = messages.find((one) => one.sent > t - VIEW_DELAY && one.sent < t && isSign(one));

  return first ? first.sent - 1 : t;
}

/** @param {Story} story @param {Message} message */
function isDroppedByHand({ recording, time }, { from, to, sent, arrives }) {
  return !time.runsAt(sent) && linkFault(recording.at(arrives).cluster.faults, from, to) === "";
}

/** Plans a step for the heartbeats that a fault drops, if their receivers then look for another leader. @param {Story} story */
function planLostHeartbeats(story) {
  const changes = roleChanges(story);
  const leaves = (/** @type {Message} */ { from, to, sent }) => changes.some(({ node, t, before }) => node === to && t > sent && before.leader === from);
  const lost = story.messages.filter((one) => one.fate === "lost" && isHeartbeat(one) && leaves(one) && !isDroppedByHand(story, one));

  for (const [leader, all] of Map.groupBy(lost, (one) => one.from)) {
    const flights = [...Map.groupBy(all, (one) => one.to).values()].map(([one]) => flightOf(one, messageLabel(one), "ask"));
    const text = say("The heartbeats of {leader} no longer reach {nodes}.", { leader, nodes: names(flights.map((one) => one.to)) });

    // The fault's own step comes first, although the cluster may record its event after the first message that it drops.
    const { sent } = all[0];
    const healed = eventsOf(story).find((one) => one.event === "fault-undone" && one.t > sent)?.t ?? Infinity;
    const t = Math.min(story.time.together(sent, VIEW_DELAY), healed - 1, ...changes.filter((one) => one.t > sent).map((one) => one.t - SLACK));
    story.plan(t, () => story.add(t, text, flights, { topic: "timeout" }));
  }
}

/** @param {Story} story @param {string} node @param {View} view @param {number} t */
function tellVictory(story, node, view, t) {
  const { picture } = story;

  // The recording may lack the messages of the winner's round.
  const stood = story.history.of(node).findLast((one) => one.t < t);
  if (stood?.view.role === "candidate") tellTimeout(story, node, stood.t, false);

  const hasLed = story.history.next(node, 0, (earlier) => earlier.role === "leader" && earlier.term < view.term);
  const hasDied = eventsOf(story).some((one) => one.event === "killed" && one.node === node && one.t < t);
  picture.notes.delete(node);
  picture.leaderNotes.set(node, hasLed && !hasDied ? say("stepped down, won again") : say("new leader"));
  picture.takeRole(node, view);

  // A Raft leader begins its term with an empty entry.
  const index = view.log?.first + view.log?.entries.findIndex((entry) => entry.op === "noop" && entry.term === view.term);
  const entry = entryAt(view, index);
  if (entry && story.focus.showsLogs) {
    picture.store(node, view, index);
    story.pending.push({ leader: node, index, entry, holders: new Set([node]) });
  }

  const appends = entry && story.focus.showsLogs ? say("It appends an empty entry, a no-op.") : "";
  story.add(t, sentences(victoryText(story, node, view.term), appends), [], { topic: "victory" });
  tellViolations(story, t);
  tellFollowers(story, node, view.term, t);
}

/** @param {Story} story @param {string} node @param {number} term */
function victoryText(story, node, term) {
  const values = { node, leads: story.store.leads(term) };
  if (story.store.hasSites) return say("{node} cannot reach a lower id in its site. Without a vote, it {leads}.", values);
  if (!story.store.isBuiltIn) return `${node} ${values.leads}.`;

  const texts = {
    raft: say("{node} has the votes of a majority, so it {leads}.", values),
    bully: say("{node} has the votes of a majority, and no node with a higher id objects, so it {leads}.", values),
    "lowest-id": say("{node} cannot reach an eligible node with a lower id. Without a vote, it {leads}.", values),
  };
  return texts[story.mode.election];
}

/** Tells the nodes that begin to follow a leader around `t`, if the picture does not show that yet. @param {Story} story @param {string} leader @param {number} term @param {number} t */
export function tellFollowers(story, leader, term, t) {
  const { picture, history, recording } = story;
  const end = Math.min(story.time.after(t, recording.header.cluster.electionTimeoutMs * 1000), story.nextBarrier(t));
  const follows = (/** @type {View} */ view) => view.role === "follower" && view.leader === leader && view.term === term;

  const followers = [...history.views.keys()].flatMap((node) => {
    const found = history.next(node, t - VIEW_DELAY, follows);
    const isNew = !follows(picture.view(node)) && picture.state.entries.get(node)?.state === "up";
    return found && found.t > story.from && found.t <= end && isNew ? [{ node, ...found }] : [];
  });
  if (followers.length === 0) return;

  const replaced = followers.filter(({ node }) => picture.view(node).role === "leader").map(({ node }) => say("{node} steps down.", { node }));
  const flights = followers.flatMap(({ node, t: since }) => {
    const news = story.messages.findLast((one) => one.from === leader && one.to === node && one.fate === "arrived" && one.sent <= since);
    return news ? [flightOf(news, labelWithTerm(news), "ask")] : [];
  });

  for (const { node, view } of followers) {
    picture.takeRole(node, view);
    story.forgetDropped((flight) => flight.from === node);
  }

  const nodes = names(followers.map(({ node }) => node));
  const text = followers.length > 1 ? say("{nodes} learn that {leader} is the leader and follow it.", { leader, nodes }) : say("{nodes} learns that {leader} is the leader and follows it.", { leader, nodes });
  const outdated = picture.state.condition(leader) === "killed" ? say("{leader} sent this message before it was killed.", { leader }) : "";
  story.add(followers[0].t, sentences(text, outdated, ...replaced), flights, replaced.length > 0 ? {} : { topic: "followers" });
}

/** Tells why a leader gives up, unless it simply follows another one. @param {Story} story @param {string} node @param {View} view @param {number} t */
function tellStepDown(story, node, view, t) {
  const { picture } = story;
  const isNear = (/** @type {any} */ one) => one.node === node && Math.abs(one.t - t) < AFTERMATH;
  if (picture.state.condition(node) !== "leader" || view.leader) return;

  const hasNewTerm = view.term > picture.view(node).term;
  const news = story.messages.findLast((one) => one.to === node && one.fate === "arrived" && one.arrives <= t && one.type !== "pre-vote" && one.term === view.term);
  const flights = hasNewTerm && news ? [flightOf(news, labelWithTerm(news), "no")] : [];
  const hasNoQuorum = eventsOf(story).some((one) => one.event === "no-quorum" && isNear(one));

  picture.takeRole(node, view);
  story.forgetDropped((flight) => flight.from === node);
  if (!picture.notes.has(node)) picture.notes.set(node, say("stepped down"));

  if (hasNewTerm) story.add(t, say("{node} sees the higher term {term}, so it steps down.", { node, term: view.term }), flights);
  else story.add(t, hasNoQuorum ? say("{node} has not heard from a quorum, so it steps down (check-quorum).", { node }) : say("{node} steps down.", { node }));
}
