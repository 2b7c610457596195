// The beats of faults: kills, restarts, faults of the network, and the writes that they cost.

import { say } from "../base/words.js";
import { linkFault, partsOf } from "../recording/links.js";
import { lostWrites } from "../recording/lost.js";
import { AFTERMATH, VIEW_DELAY } from "../recording/times.js";
import { isSameId, isWrite } from "../recording/traffic.js";
import { asInLog, hasWrite, heldAt } from "../recording/values.js";
import { faultBeginningText, faultEndText } from "./fault_texts.js";
import { hasLink, healedPart, timeOfFault } from "./fault_times.js";
import { holds } from "./history.js";
import { sentences, writeText } from "./texts.js";

/** @import { LostWrite } from "../recording/lost.js" */
/** @import { Cluster, Fault, State, View } from "../recording/recording.js" */
/** @import { Picture } from "./picture.js" */
/** @import { Story } from "./story.js" */

const FAULT_EVENTS = ["killed", "crashed", "wiped", "revived", "fault-set", "fault-undone"];

/** The state of a node after each event. @type {Record<string, string | undefined>} */
const NODE_STATES = { killed: "killed", crashed: "down", revived: "up" };

/** @param {Story} story */
export function planFaults(story) {
  const candidates = [...unshownEvents(story), ...eventsOf(story, AFTERMATH)];
  const dated = candidates.map((event) => ({ ...event, happened: timeOfFault(story, event) }));
  const events = dated.filter(({ happened }) => happened <= story.until);

  for (const event of events) {
    // A kill has an event of its own besides that of its fault.
    const isFault = FAULT_EVENTS.includes(event.event) && event.faultKind !== "kill";
    const healed = healedPart(story.recording, event);

    if (healed) story.planBarrier(event.happened, () => tellHealedPart(story, event.happened, healed));
    else if (isFault) story.planBarrier(event.happened, () => tellFault(story, event));
  }

  // A new or removed member changes what a majority is.
  for (const { t, cluster } of story.history.clusters) {
    story.plan(t, () => takeMembers(story.picture, cluster));
  }

  // A simulation records no event for a restart.
  for (const [node, lane] of story.recording.lanes) {
    const isBack = (/** @type {any} */ spell, /** @type {number} */ at) => lane[at - 1]?.condition === "killed" && spell.condition !== "silent";
    for (const { t } of lane.filter((spell, at) => spell.t > story.from && isBack(spell, at))) {
      const hasEvent = events.some((one) => one.event === "revived" && one.node === node && Math.abs(one.t - t) < AFTERMATH);
      if (!hasEvent) story.planBarrier(t, () => tellFault(story, { t, event: "revived", node }));
    }
  }
}

/** A story may begin between the event of a fault and the state that shows it. @param {Story} story */
function unshownEvents({ recording, history, picture, from }) {
  const [next] = history.clusters;
  if (!next) return [];

  const earlier = recording.recordsBetween(from - VIEW_DELAY, from);
  const since = earlier.findLast(({ cluster }) => cluster)?.t ?? from - VIEW_DELAY;

  const recent = recording.events.filter(({ t }) => since < t && t < from);
  return recent.filter((event) => hasTakenEffect(next.cluster, event) && !hasTakenEffect(picture.state.cluster, event));
}

/** @param {Cluster} cluster @param {{event: string, node: string, name: string}} event */
function hasTakenEffect(cluster, { event, node, name }) {
  const newState = NODE_STATES[event];
  if (!newState) return showsEvent(cluster, event, name);

  return cluster.nodes.some(({ id, state }) => id === node && state === newState);
}

/** @param {Picture} picture @param {Cluster} cluster */
function takeMembers({ state }, cluster) {
  const nodes = cluster.nodes.map((node) => state.entries.get(node.id) ?? node);
  state.setCluster({ ...state.cluster, nodes });
}

/** @param {Story} story @param {number} [margin] How long after the period an event still counts. */
export function eventsOf({ recording, from, until }, margin = 0) {
  return recording.events.filter(({ t }) => t >= from && t <= until + margin);
}

/** @param {Story} story @param {any} event */
function tellFault(story, { t, happened = t, event, node, name, what }) {
  const { picture, history, recording } = story;

  // The cluster records its new state just before or after the event. A loss gets a step of its own.
  const next = [recording.at(t), ...history.clusters.filter((one) => one.t >= t && one.t < t + AFTERMATH)].find((one) => showsEvent(one.cluster, event, name))?.cluster ?? recording.at(t).cluster;
  const cluster = { ...next, nodes: nodesAfter(picture.state, next, event, node) };
  const ended = picture.state.cluster.faults.find((fault) => fault.name === name);

  // One command may heal several faults, and the step of the first one then shows the end of all.
  if (event === "fault-undone" && !ended) return;

  const before = picture.state.cluster;
  if (event === "fault-undone") noteRepair(story, name, cluster);
  picture.state.setCluster({ ...cluster, lost: picture.state.cluster.lost });

  if (event === "killed" || event === "crashed") picture.notes.delete(node);
  if (event === "revived") restart(story, node, t);
  if (event === "wiped") picture.takeData(node, recording.at(t).views.get(node) ?? picture.view(node));
  story.forgetDropped(({ from, to }) => from === node || linkFault(cluster.faults, from, to) === "");

  const texts = {
    killed: say("{node} is killed and stops sending messages.", { node }),
    crashed: say("{node} crashes.", { node }),
    wiped: say("The disk of {node} is wiped.", { node }),
    revived: say("{node} restarts with the data on its disk.", { node }),
    "fault-set": faultBeginningText(cluster.faults.find((fault) => fault.name === name), cluster.nodes.map(({ id }) => id), what),
    "fault-undone": healText(before, cluster, name),
  };
  story.add(happened, texts[event]);
}

/** @param {Story} story @param {number} t @param {Fault} healed With only the healed links. */
function tellHealedPart(story, t, healed) {
  const { state } = story.picture;
  const rest = (/** @type {Fault} */ fault) => ({ ...fault, links: fault.links?.filter((link) => !hasLink(healed, link)) });
  const faults = state.cluster.faults.map((fault) => (fault.name === healed.name ? rest(fault) : fault));

  state.setCluster({ ...state.cluster, faults });
  story.forgetDropped(({ from, to }) => linkFault(faults, from, to) === "");
  story.add(t, faultEndText(healed, [...state.entries.keys()], healed.what));
}

/** Tells the end of the fault `name`, and of those that end with it. @param {Cluster} before @param {Cluster} after @param {string} name */
function healText(before, after, name) {
  const gone = before.faults.filter((fault) => fault.kind !== "kill" && showsEvent(after, "fault-undone", fault.name));
  const ended = before.faults.filter((fault) => fault.name === name || gone.includes(fault));

  const ids = after.nodes.map(({ id }) => id);
  const endText = (/** @type {Fault} */ fault) => faultEndText(fault, ids, fault.what);
  if (!hasLinkFaults(before) || hasLinkFaults(after)) return sentences(...ended.map(endText));

  const ofNodes = ended.filter(({ links = [] }) => links.length === 0);
  return sentences(say("The network is healed."), ...ofNodes.map(endText));
}

/** Marks the nodes that a fault of links has kept from their leader, if they hear it again. @param {Story} story @param {string} name @param {Cluster} next */
function noteRepair({ picture }, name, next) {
  const { nodes, faults } = picture.state.cluster;
  const links = faults.find((fault) => fault.name === name)?.links ?? [];
  const repaired = links.filter(({ from, to }) => linkFault(next.faults, from, to) === "");
  if (repaired.length === 0) return;

  const parts = partsOf(nodes.map(({ id }) => id), faults);
  const minority = parts.filter((part) => 2 * part.length <= nodes.length).flat();
  for (const node of minority) picture.notes.set(node, say("back after a partition"));

  const isOneLink = parts.length === 1 && repaired.length === 1;
  if (isOneLink) picture.notes.set(repaired[0].to, say("its link is healed"));
}

/** @param {Cluster} cluster */
export function hasLinkFaults({ faults }) {
  return faults.some(({ links = [] }) => links.length > 0);
}

/** @param {Cluster} cluster @param {string} event @param {string} name Of the fault. */
function showsEvent({ faults }, event, name) {
  return faults.some((fault) => fault.name === name) === (event === "fault-set");
}

/**
 * Returns the nodes of `next`. Only the node of the event dies or starts, because `next` may have later kills, too.
 * @param {State} state
 * @param {Cluster} next
 * @param {string} event
 * @param {string | null} changed
 */
function nodesAfter(state, next, event, changed) {
  const newState = NODE_STATES[event];

  return next.nodes.map((node) => {
    if (node.id === changed) return { ...node, state: newState ?? node.state };

    const shown = state.entries.get(node.id) ?? node;
    return [shown.state, node.state].includes("killed") ? shown : node;
  });
}

/** Shows a node as it is after its start: it follows no leader yet. @param {Story} story @param {string} node @param {number} t */
function restart({ picture, history }, node, t) {
  const first = history.next(node, t - VIEW_DELAY, (view) => view.role === "follower" && !view.leader);

  picture.notes.set(node, say("restarted"));
  if (first && first.t < t + VIEW_DELAY) picture.takeView(node, first.view);
  else if (picture.view(node).role) picture.change(node, { role: "follower", leader: null });
}

/** Plans a step for each loss. It comes after all that happened before the next request or fault. @param {Story} story */
export function planLosses(story) {
  strikeEarlierLosses(story);

  for (const write of lossesOf(story)) {
    const { t } = write.event;
    if (t > story.from) story.plan(Math.max(t, story.nextBarrier(t) - 1), () => tellLoss(story, write));
  }
}

/** @param {Story} story */
function lossesOf({ recording, until, focus }) {
  const writes = lostWrites(recording, until).map((write) => ({ ...write, key: asInLog(write.key) }));
  return writes.filter(({ key }) => focus.keys.includes(key));
}

/** A lost value stays struck out until a client writes its key again. @param {Story} story */
export function strikeEarlierLosses(story) {
  const { recording, from } = story;

  for (const write of lossesOf(story)) {
    const last = recording.operations.findLast((one) => one.key === write.key && one.invoked <= from && one.outcome === "done" && isWrite(one));
    if (write.event.t <= from && (last?.invoked ?? 0) < write.event.t) strikeLost(story, write);
  }
}

/** @param {Story} story @param {LostWrite} write */
function tellLoss(story, write) {
  const { picture, history } = story;

  // The message that has replaced the write may have no step.
  for (const node of write.holders.filter((holder) => hasLostWrite(picture.view(holder), write))) {
    const since = history.of(node).findLast((one) => one.t <= write.event.t)?.t ?? 0;
    const after = history.next(node, since, (view) => !hasLostWrite(view, write));
    if (after) picture.takeData(node, after.view);
  }

  // The note of a lost write takes the place of that of its discard.
  picture.discardNotes.clear();

  strikeLost(story, write);
  picture.state.setCluster({ ...picture.state.cluster, lost: picture.state.cluster.lost + 1, missing: 0 });

  const text = writeText({ key: write.key, value: write.value ?? undefined });
  story.add(write.event.t, say("{write} was acknowledged, and now no node has it: the write is lost.", { write: text }));
}

/** Strikes out a lost write at each node that had it. @param {Story} story @param {LostWrite} write */
function strikeLost({ picture, history }, write) {
  const { key, value, holders } = write;
  if (typeof value !== "string") return;

  const hadIt = (/** @type {string} */ node) => history.next(node, 0, (view) => hasLostWrite(view, write)) !== undefined;
  const nodes = [...holders, ...[...history.views.keys()].filter(hadIt)];

  for (const node of nodes) {
    if (node && !hasWrite(picture.held(node, key), { value })) picture.strike(node, key, asInLog(value));
  }
}

/** Another write may have the same value, so the entry decides wherever a view names it. @param {View} view @param {LostWrite} write */
function hasLostWrite(view, { key, value, index, entry }) {
  const held = heldAt(view, key);
  if (entry && held?.version && isSameId(held.version, { ...entry, index })) return true;
  if (entry && (view.log || held?.version)) return holds(view, index, entry);

  return hasWrite(held, { value: value ?? undefined });
}
