// The three stories that the page tells: the experiment of a card, one operation, and one election.

import { duration } from "../base/format.js";
import { say } from "../base/words.js";
import { entryAt, lastIndex } from "../recording/recording.js";
import { store } from "../recording/store.js";
import { AFTERMATH, SLACK } from "../recording/times.js";
import { requestOf } from "../recording/traffic.js";
import { Copies } from "./copies.js";
import { planElections } from "./elections.js";
import { planFaults, planLosses } from "./faults.js";
import { valueIn } from "./picture.js";
import { findEntry, planRequest, requestText } from "./requests.js";
import { SiteCopies } from "./sites.js";
import { names, plainValue, Story } from "./story.js";

/** @import { Card } from "../lessons/sources.js" */
/** @import { Recording, View } from "../recording/recording.js" */
/** @import { ClientRequest, Operation } from "../recording/traffic.js" */
/** @import { ToldRequest } from "./requests.js" */
/** @import { Focus, ReplayStep } from "./story.js" */

/** How long before an election the replay looks for its cause. */
const MAX_ELECTION = 10e6;

/** The events that can cause an election, or change its course. */
const CAUSES = ["killed", "crashed", "handing-over", "fault-set", "fault-undone"];

/** Logs matter where a write is not committed at once. @param {Recording} recording @param {{keys: string[]}} card @returns {Focus} */
export function focusOf(recording, { keys }) {
  const waitsForCopies = store.isBuiltIn && recording.header.cluster.mode.replication !== "async";
  return { keys, showsLogs: waitsForCopies && keys.length > 0 };
}

/** Returns the steps of a card's experiment. One of them decides its question. @param {Recording} recording @param {Card} card @returns {ReplayStep[]} */
export function cardSteps(recording, card) {
  const { ended = card.began, replyDecides = false, waiting = [], requests: asked = [] } = /** @type {any} */ (card.recorded) ?? {};
  const focus = focusOf(recording, card);
  const story = new Story(recording, card.began, Math.max(card.began, ended), focus, waiting);
  const requests = asked.map((/** @type {any} */ request) => recordedRequest(recording, request));

  planFaults(story);
  for (const request of requests) planRequest(story, request);
  planElections(story);
  planLosses(story);

  const isOfCard = (/** @type {{key?: string}} */ { key }) => (key === undefined ? focus.showsLogs : focus.keys.includes(key));
  const copies = store.hasSites ? new SiteCopies(story, isOfCard) : new Copies(story, isOfCard);
  copies.resume();
  copies.plan();

  story.add(story.from, say("This is the cluster before the experiment."));
  const steps = story.run();
  tellEnd(story);

  const reply = replyDecides ? requests.at(-1)?.lastStep : undefined;
  steps[reply ?? steps.length - 1].decides = true;
  return steps;
}

/**
 * Returns the recorded operation of a lesson's step. The lesson's checks read the nodes, too, so only the last one counts.
 * @param {Recording} recording
 * @param {{node: string, call: string, key: string, value: string | null, level: string | null, began: number, ended: number}} asked
 * @returns {ToldRequest}
 */
function recordedRequest(recording, { node, call, key, value, level, began, ended }) {
  recording.order();
  const during = recording.run.operations.filter((/** @type {Operation} */ one) => one.node === node && one.invoked >= began && one.invoked <= ended);
  const recorded = during.map(requestOf).findLast((/** @type {ClientRequest} */ one) => one.call === call && plainValue(one.key) === plainValue(key));

  // A node that is dead or paused records nothing.
  const unanswered = { call, key, value: value ?? undefined, id: null, outcome: "unknown", hasAnswer: false, invoked: began, ended };
  const request = recorded ?? unanswered;

  // A node refuses a write before it reads its value.
  return { ...request, node, value: request.value ?? unanswered.value, level: level ?? undefined };
}

/** Ends in the recorded state, so that no change stays untold. @param {Story} story */
function tellEnd(story) {
  const { picture, recording, focus, until, steps } = story;
  const recorded = recording.at(until).copy();

  const differs = (/** @type {[string, View]} */ [node, view]) => {
    const shown = picture.view(node);
    const hasOtherLog = focus.showsLogs && (lastIndex(shown) !== lastIndex(view) || shown.commit !== view.commit);
    const hasOtherRole = recorded.entries.get(node)?.state === "up" && ((shown.role === "leader") !== (view.role === "leader") || shown.term !== view.term);
    return hasOtherLog || hasOtherRole || focus.keys.some((key) => valueIn(shown, key) !== valueIn(view, key));
  };
  const changed = [...recorded.views].filter(differs);
  for (const [node, view] of changed) picture.takeView(node, view);

  const quiet = until - steps[steps.length - 1].t;
  const isLong = quiet > 2 * recording.header.cluster.electionTimeoutMs * 1000;
  if (changed.length > 0) story.add(until, say("The picture now shows {nodes} as at the end of the experiment.", { nodes: names(changed.map(([node]) => node)) }));
  else if (isLong || steps.length === 1) story.add(until, say("For {time}, nothing else changes.", { time: duration(quiet) }));
}

/** Returns the replay of one write, read or refusal. @param {Recording} recording @param {Operation} operation */
export function operationStory(recording, operation) {
  const asked = requestOf(operation);
  const isRead = asked.call === "get";
  const focus = { keys: [asked.key], showsLogs: store.isBuiltIn };
  const story = new Story(recording, asked.invoked - 1, isRead ? asked.ended : asked.ended + AFTERMATH, focus);

  const written = isRead ? null : findEntry(story.history, asked);
  const node = asked.node ?? written?.leader;

  // The text of an operation does not tell where a key with `=` ends, but its entry does.
  const entry = written && entryAt(written.view, written.index);
  const request = entry?.key === undefined ? asked : { ...asked, key: entry.key, value: entry.value };
  focus.keys = [request.key];

  if (node) planRequest(story, { ...request, node });
  else story.plan(asked.invoked, () => story.add(asked.invoked, say("A client sends {request}. The recording does not show which node got it.", { request: requestText(request) })));

  if (store.hasSites && !isRead) new SiteCopies(story, ({ key, value }) => key === asked.key && value === asked.value).plan();
  else if (written) new Copies(story, (entry, index) => index === written.index && entry.leader === written.leader).plan();

  story.add(story.from, say("This is the cluster before the request."));
  const title = isRead ? say("A read") : say("A write with {replication}", { replication: story.mode.replication });
  return { title, focus, steps: story.run() };
}

/** Returns when an election begins: with the death of the last leader, or else with the last fault before its winner stood. */
function beginningOfElection(/** @type {Recording} */ recording, /** @type {string} */ winner, /** @type {number} */ won) {
  const last = recording.events.findLast((one) => one.event === "leader" && one.t < won);
  const since = Math.max(recording.first, last?.t ?? 0, won - MAX_ELECTION);
  const causes = recording.events.filter((one) => one.t > since && one.t < won && CAUSES.includes(one.event) && !one.name?.startsWith("kill-"));

  const lane = recording.lanes.get(winner) ?? [];
  const followed = Math.max(since, lane.findLast((one) => one.condition !== "candidate" && one.t < won)?.t ?? since);
  const stood = lane.find((one) => one.condition === "candidate" && one.t >= followed && one.t <= won)?.t ?? won;

  const cause = causes.findLast((one) => one.node === last?.node) ?? causes.findLast((one) => one.t < stood);
  return cause ? Math.min(cause.t, stood - SLACK) - 1 : since;
}

/** Returns the steps of an election, from its cause until the others follow. @param {Recording} recording @param {any} elected The event of the new leader. */
export function electionSteps(recording, elected) {
  // An event is recorded a little later than the view that shows it.
  const spell = recording.spell(elected.node, elected.t + SLACK);
  const won = spell?.condition === "leader" ? spell.t : elected.t;

  const timeout = recording.header.cluster.electionTimeoutMs * 1000;
  const isFollowing = (/** @type {any} */ one) => one.event === "following" && one.leader === elected.node && one.t >= won && one.t <= won + timeout;
  const until = Math.max(won, recording.events.findLast(isFollowing)?.t ?? 0) + SLACK;

  const story = new Story(recording, beginningOfElection(recording, elected.node, won), until, { keys: [], showsLogs: false });
  planFaults(story);
  planElections(story);

  story.add(story.from, say("This is the cluster before the election."));
  return story.run();
}
