// The beats of a client: its request, what the node does with it, and the answer.

import { firstOfEach } from "../base/lists.js";
import { say } from "../base/words.js";
import { isHeartbeat } from "../recording/traffic.js";
import { noEffectAt } from "../recording/values.js";
import { answerOf, refusedEffect } from "./answers.js";
import { holds } from "./history.js";
import { messageLabel } from "./message_labels.js";
import { findEntry, numberedEntries, showsResult } from "./periods.js";
import { keepsValue, viewWithWrite } from "./sites.js";
import { CLIENT, failures, flightOf } from "./story.js";
import { names, noEffectText, plainValue, requestText, sentences, writeText } from "./texts.js";

/** @import { Entry } from "../recording/recording.js" */
/** @import { ClientRequest, Message } from "../recording/traffic.js" */
/** @import { Story } from "./story.js" */

/**
 * A write in the log of a leader, and the nodes that the leader knows to hold it. A leader's first entry has no request.
 * @typedef {{leader: string, index: number, entry: Entry, holders: Set<string>, request?: ToldRequest}} PendingWrite
 * `lastStep` is the position of the last step that tells the request, its answer or its first copies.
 * @typedef {ClientRequest & {node: string, isAnswered?: boolean, hasCopies?: boolean, lastStep?: number}} ToldRequest
 */

/** @param {Story} story @param {ToldRequest} request */
export function planRequest(story, request) {
  const ended = Math.min(request.ended, story.until);
  story.requests.push(request);
  if (!story.picture.state.entries.has(request.node)) return story.planBarrier(ended, () => tellNoLeader(story, request));

  story.planBarrier(request.invoked, () => tellRequest(story, request));
  if (request.call === "get") planReadChecks(story, request);
  else if (isAnsweredAfterApplying(request)) story.plan(ended, () => tellSecondRound(story, request, ended));

  story.plan(ended, () => tellAnswer(story, request, ended));
}

/** Without Raft elections, `sync` answers only after a second round. @param {Story} story @param {ToldRequest} request @param {number} t */
function tellSecondRound(story, { node: leader, invoked, isAnswered }, t) {
  const { replication, election } = story.mode;
  if (isAnswered || replication !== "sync" || election === "raft") return;

  const responses = story.messages.filter((one) => one.to === leader && one.fate === "arrived" && one.sent > invoked && one.sent <= t);
  const flights = firstOfEach(responses.reverse(), (one) => one.from).map((one) => flightOf(one, messageLabel(one), "yes"));

  if (flights.length > 0) story.add(t, say("In a second round, every follower confirms that it still follows {leader}.", { leader }), flights);
}

/** @param {Story} story @param {ToldRequest} request */
function tellNoLeader(story, request) {
  const text = requestText(request);
  story.exchanges = [...story.exchanges, { request: text, node: say("leader"), answer: say("no leader"), tone: "no" }];

  story.add(request.ended, say("A client finds no leader that accepts {request}.", { request: text }));
  request.lastStep = story.steps.length - 1;
}

/** Notes that the last step has told copies of a write. The first such step belongs to its result. @param {Story} story @param {ToldRequest} [request] */
export function noteCopies(story, request) {
  if (!request || request.hasCopies) return;

  request.hasCopies = true;
  request.lastStep = story.steps.length - 1;
}

/** @param {Story} story @param {ToldRequest} request */
function tellRequest(story, request) {
  const { node, invoked } = request;
  const label = requestText(request);
  const isDead = story.picture.state.condition(node) === "killed";
  const flight = { from: CLIENT, to: node, label, tone: "ask", fate: isDead ? "unheard" : "arrived" };

  if (isDead && request.outcome === "refused") request.hasAnswer = false;

  story.exchanges = [...story.exchanges, { request: label, node, answer: null, tone: "ask", invoked }];
  story.add(invoked, sentences(say("A client sends {request} to {node}.", { request: label, node }), failures([flight])), [flight], request.call === "get" ? {} : { topic: "request" });

  if (request.call === "get") return;
  if (!story.store.hasSites) tellAppend(story, request);
  else if (request.outcome !== "refused") tellSiteWrite(story, request);
}

/** A leader checks the condition of a write when it applies the entry. @param {ClientRequest} request */
export function isAnsweredAfterApplying(request) {
  return request.outcome === "done" || refusedEffect(request) !== undefined;
}

/** Returns a sentence if an entry that a node has applied changes nothing. @param {Story} story @param {string} node @param {number} index */
export function effectText({ picture }, node, index) {
  const reason = noEffectAt(picture.view(node), index);
  return reason ? say("The entry has no effect ({reason}).", { reason: noEffectText(reason) }) : "";
}

/** @param {Story} story @param {ToldRequest} request */
function tellAppend(story, request) {
  const { picture } = story;
  const { node, invoked } = request;
  const found = findEntry(story.recording, story.history, request);
  if (found?.leader !== node || holds(picture.view(node), found.index, found.entry)) return;

  const { view, index, entry } = found;
  const write = { leader: node, index, entry, holders: new Set([node]), request };
  picture.store(node, view, index);
  story.pending.push(write);

  if (story.mode.replication !== "async" && story.nodeCount > 1) {
    return story.add(invoked, say("{node} appends the write to its log as entry {index} and waits for replication.", { node, index }), [], { topic: "append" });
  }
  picture.commit(node, index);
  story.add(invoked, sentences(say("{node} stores the write and applies it immediately.", { node }), effectText(story, node, index)), [], { topic: "append" });
  if (isAnsweredAfterApplying(request)) tellAnswer(story, request, invoked);
}

/** @param {Story} story @param {ToldRequest} request */
function tellSiteWrite(story, request) {
  const { node, key, invoked } = request;
  const stored = viewWithWrite(story, node, request, invoked);
  const own = story.picture.held(node, key)?.values ?? [];

  if (stored) {
    story.picture.takeValue(node, key, stored);
    story.add(invoked, say("{node} stores the write and applies it immediately.", { node }));
  } else if (own.length > 0 && keepsValue(story, node, key, invoked)) {
    story.add(invoked, say("{node} keeps {value}.", { node, value: plainValue(...own) }));
  }
  if (request.outcome === "done") tellAnswer(story, request, invoked);
}

/** @param {Story} story @param {ToldRequest} request @param {number} t */
export function tellAnswer(story, request, t) {
  if (request.isAnswered) return;
  request.isAnswered = true;
  if (request.call === "get" && request.outcome === "done") catchUpWithRead(story, request);

  // A node acknowledges only what it has committed, also if the recording lacks the confirmations.
  const write = story.pending.find((one) => one.request === request);
  if (write && isAnsweredAfterApplying(request)) story.picture.commit(write.leader, write.index);
  story.depart();

  const { node, hasAnswer } = request;
  const { answer, tone, text } = answerOf(story.recording, request);
  const asked = story.exchanges.findLast((one) => one.answer === null && one.invoked === request.invoked);
  story.exchanges = story.exchanges.map((one) => (one === asked ? { ...one, answer, tone } : one));

  const remark = request.outcome === "done" ? unappliedText(story, request, write) : "";
  story.add(t, sentences(text, remark), hasAnswer ? [{ from: node, to: CLIENT, label: answer, tone, fate: "arrived" }] : []);
  request.lastStep = story.steps.length - 1;
}

/** Explains an old value beside a new entry: at the holders of a write, or at the node of a read. @param {Story} story @param {ToldRequest} request @param {PendingWrite} [write] */
function unappliedText({ picture }, { node, key }, write) {
  const waits = (/** @type {string} */ id) => numberedEntries(picture.view(id)).some((entry) => entry.key === key && entry.index > picture.view(id).commit && entry.index === (write ?? entry).index);
  const waiting = (write ? [...picture.state.entries.keys()] : [node]).filter(waits);
  if (waiting.length === 0) return "";
  if (!write) return say("{node} has stored a later write but not yet applied it.", { node });

  const nodes = names(waiting);
  return waiting.length > 1 ? say("{nodes} have stored the write but not yet applied it.", { nodes }) : say("{nodes} has stored the write but not yet applied it.", { nodes });
}

/** A busy cluster leaves out messages. A view of the node still shows what the read has seen. @param {Story} story @param {ToldRequest} request */
function catchUpWithRead(story, request) {
  const { picture, history } = story;
  const { node, key, value, invoked } = request;
  if (showsResult(picture.view(node), request)) return;

  const since = history.of(node).findLast((one) => one.t <= invoked)?.t ?? 0;
  const shown = history.next(node, since, (view) => showsResult(view, request));
  if (!shown) return;

  const wasKnown = picture.held(node, key) !== null;
  picture.takeData(node, shown.view);
  if (wasKnown) story.add(invoked, say("Meanwhile, {node} has received {write}.", { node, write: writeText({ key, value }) }));
}

/** Plans the messages by which a node makes sure that a linearizable read is current. @param {Story} story @param {ToldRequest} request */
function planReadChecks(story, { node, level, invoked, ended }) {
  const during = story.messages.filter((one) => one.sent >= invoked && one.sent <= ended);
  const question = during.find((one) => one.from === node && one.type === "read-index");
  if (level ? level !== "linearizable" : !question) return;

  const leader = question?.to ?? node;
  const answer = during.find((one) => one.kind === "reads" && one.from === leader && one.to === node);
  const isAsked = !question || question.fate === "arrived";
  const { asked, confirmed } = leaderCheck(leader, during.filter((one) => isAsked && one.sent >= (question?.sent ?? 0)));

  const checks = [
    { messages: question ? [question] : [], tone: "ask", text: say("{node} asks its leader {leader} which entries are committed.", { node, leader }) },
    { messages: asked, tone: "ask", text: say("Before it responds, {leader} asks the others whether it is still the leader.", { leader }) },
    { messages: confirmed, tone: "yes", text: say("{leader} learns from {nodes} that it is still the leader.", { leader, nodes: names(confirmed.map((one) => one.from)) }) },
    { messages: answer ? [answer] : [], tone: "yes", text: say("{leader} tells {node} which entries it needs for the read.", { node, leader }) },
  ];

  let t = invoked;
  for (const { messages, tone, text } of checks.filter((check) => check.messages.length > 0)) {
    // Each check causes the next one, whatever their recorded times say.
    t = Math.max(t, messages[0].sent);
    planCheck(story, t, messages, tone, text);
  }
}

/** Returns the heartbeats that show a leader whether it still leads, and the answers that confirm it. @param {string} leader @param {Message[]} messages */
function leaderCheck(leader, messages) {
  const asked = firstOfEach(messages.filter((one) => one.from === leader && isHeartbeat(one)), (one) => one.to);

  const isReply = (/** @type {Message} */ one) => asked.some(({ to, sent, fate }) => fate === "arrived" && one.from === to && one.sent > sent);
  const replies = messages.filter((one) => one.kind === "heartbeats" && one.to === leader && one.fate === "arrived" && isReply(one));

  return { asked, confirmed: firstOfEach(replies.filter((one) => one.term === asked[0].term), (one) => one.from) };
}

/**
 * Plans the step of one check. A dropped message stays on its link, because it explains the answer.
 * @param {Story} story
 * @param {number} t
 * @param {Message[]} messages
 * @param {string} tone
 * @param {string} text
 */
function planCheck(story, t, messages, tone, text) {
  story.plan(t, () => {
    const flights = messages.map((one) => (one.fate === "lost" ? story.send(one, messageLabel(one), tone) : flightOf(one, messageLabel(one), tone)));
    story.add(t, sentences(text, failures(flights)), flights, { topic: "read-check" });
  });
}
