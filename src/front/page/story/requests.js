// The beats of a client: its request, what the node does with it, and the answer.

import { shortened } from "../base/format.js";
import { say } from "../base/words.js";
import { entryAt, lastIndex } from "../recording/recording.js";
import { store } from "../recording/store.js";
import { asksForReadIndex, isHeartbeat, senderTerm } from "../recording/traffic.js";
import { BROADCAST } from "./copies.js";
import { valueIn } from "./picture.js";
import { keepsValue, viewWithWrite } from "./sites.js";
import { CLIENT, failures, flightOf, MAX_SHOWN, names, plainValue, sentences, writeText } from "./story.js";

/** @import { Entry } from "../recording/recording.js" */
/** @import { ClientRequest, Message } from "../recording/traffic.js" */
/** @import { NodeHistory } from "./picture.js" */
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

  // The confirmation that an acknowledgement has waited for may be recorded after it, and then tells the answer.
  const answer = () => tellAnswer(story, request, ended);
  const isAcknowledged = request.call !== "get" && request.outcome === "done";
  story.plan(ended, isAcknowledged ? () => story.plan(Math.min(ended + BROADCAST, story.nextBarrier(ended) - 1), answer) : answer);
}

/** @param {Story} story @param {ToldRequest} request */
function tellNoLeader(story, request) {
  const text = requestText(request);
  story.exchanges = [...story.exchanges, { request: text, node: say("leader"), answer: say("no leader"), tone: "no" }];

  story.add(request.ended, say("A client finds no leader that takes {request}.", { request: text }));
  request.lastStep = story.steps.length - 1;
}

/** Notes that the last step has told copies of a write. The first such step belongs to its result. @param {Story} story @param {ToldRequest} [request] */
export function noteCopies(story, request) {
  if (!request || request.hasCopies) return;

  request.hasCopies = true;
  request.lastStep = story.steps.length - 1;
}

/** Returns a request as in `put color = green`. @param {ClientRequest} request */
export function requestText({ call, key, value, level }) {
  const text = call === "put" && value !== undefined ? `put ${writeText({ key, value })}` : `${call} ${shortened(key, MAX_SHOWN)}`;
  return level && level !== "local" ? `${text} (${level})` : text;
}

/** @param {Story} story @param {ToldRequest} request */
function tellRequest(story, request) {
  const { node, invoked } = request;
  const label = requestText(request);
  const isDead = story.picture.state.condition(node) === "killed";
  const flight = { from: CLIENT, to: node, label, tone: "ask", fate: isDead ? "unheard" : "arrived" };

  story.exchanges = [...story.exchanges, { request: label, node, answer: null, tone: "ask" }];
  story.add(invoked, sentences(say("A client sends {request} to {node}.", { request: label, node }), failures([flight])), [flight]);

  if (request.call === "get" || request.outcome === "refused") return;
  if (store.hasSites) tellSiteWrite(story, request);
  else tellAppend(story, request);
}

/** Returns the first view that has the entry of a write, and its index. @param {NodeHistory} history @param {ClientRequest} request */
export function findEntry(history, { id, node, call, key, value, invoked }) {
  if (id) return { leader: id.leader, view: history.ofLeader(id.leader, id.term, id.index), index: id.index };

  // The clients of a simulation pad some values, as in `17-xxx`, and record only the number.
  const isValue = (/** @type {string} */ other) => plainValue(other).replace(/-x+…?$/, "") === plainValue(value ?? "");
  const isIt = (/** @type {Entry} */ entry) => entry.op === call && entry.key === key && isValue(entry.value ?? "");

  for (const leader of node ? [node] : history.views.keys()) {
    const known = lastIndex(history.of(leader).findLast((one) => one.t < invoked)?.view);
    for (const { t, view } of history.of(leader)) {
      const at = view.log?.entries.findIndex((entry, at) => view.log.first + at > known && entry.leader === leader && isIt(entry)) ?? -1;
      if (t >= invoked && at >= 0) return { leader, view, index: view.log.first + at };
    }
  }
  return null;
}

/** @param {Story} story @param {ToldRequest} request */
function tellAppend(story, request) {
  const { picture } = story;
  const { node, invoked } = request;
  const found = findEntry(story.history, request);
  if (!found?.view) return;

  const { view, index } = found;
  const write = { leader: node, index, entry: /** @type {Entry} */ (entryAt(view, index)), holders: new Set([node]), request };
  picture.store(node, view, index);
  story.pending.push(write);

  if (story.mode.replication !== "async" && story.nodeCount > 1) {
    return story.add(invoked, say("{node} appends the write to its log as entry {index}, and waits for copies.", { node, index }));
  }
  picture.commit(node, index);
  story.add(invoked, say("{node} stores the write, and applies it at once.", { node }));
  if (request.outcome === "done") tellAnswer(story, request, invoked);
}

/** @param {Story} story @param {ToldRequest} request */
function tellSiteWrite(story, request) {
  const { node, key, invoked } = request;
  const stored = viewWithWrite(story, node, request, invoked);
  const own = story.picture.value(node, key);

  if (stored) {
    story.picture.takeValue(node, key, stored);
    story.add(invoked, say("{node} stores the write, and applies it at once.", { node }));
  } else if (own !== undefined && keepsValue(story, node, key, invoked)) {
    story.add(invoked, say("{node} keeps {value}.", { node, value: plainValue(own) }));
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
  if (write && request.outcome === "done") story.picture.commit(write.leader, write.index);

  const { node, hasAnswer } = request;
  const { answer, tone, text } = answerOf(story, request);
  const asked = story.exchanges.findLast((one) => one.answer === null);
  story.exchanges = story.exchanges.map((one) => (one === asked ? { ...one, answer, tone } : one));

  story.add(t, text, hasAnswer ? [{ from: node, to: CLIENT, label: answer, tone, fate: "arrived" }] : []);
  request.lastStep = story.steps.length - 1;
}

/** Returns the answer as the client sees it, and the sentence of its step. @param {Story} story @param {ToldRequest} request */
function answerOf(story, request) {
  const { node, call, outcome, hasAnswer, value } = request;
  const isRead = call === "get";

  if (outcome === "done" && isRead) {
    const answer = value === undefined ? say("no value") : plainValue(value);
    const text = value === undefined ? say("{node} answers that it has no such key.", { node }) : say("{node} answers: {value}.", { node, value: answer });
    return { answer, tone: "yes", text };
  }
  if (outcome === "done") return { answer: "OK", tone: "yes", text: acknowledgementText(story, node) };

  if (outcome === "refused" && hasAnswer) return { ...refusalOf(story, request), tone: "no" };

  const answer = hasAnswer ? say("outcome unknown") : say("no answer");
  if (isRead || outcome === "refused") return { answer, tone: "no", text: say("The client gets no result from {node}.", { node }) };
  return { answer, tone: "no", text: say("The client gets no acknowledgement, so it cannot know whether the write will take effect.") };
}

/** @param {Story} story @param {ToldRequest} request */
function refusalOf({ picture }, { node, call, level }) {
  const needsLeader = call !== "get" || level === "leader";
  const isFollower = ["follower", "candidate"].includes(picture.state.condition(node));

  if (needsLeader && isFollower) return { answer: say("not the leader"), text: say("{node} is not the leader, so it refuses the request.", { node }) };

  const text = level === "linearizable" ? say("{node} has no value that is sure to be current, so it refuses the read.", { node }) : say("{node} refuses the request.", { node });
  return { answer: say("refused"), text };
}

/** @param {Story} story @param {string} node */
function acknowledgementText({ mode }, node) {
  const texts = {
    async: say("{node} acknowledges the write, and waits for no copy.", { node }),
    quorum: say("{node} acknowledges the write, because a majority has it.", { node }),
    sync: say("{node} acknowledges the write, because every node has it.", { node }),
  };
  return texts[mode.replication];
}

/** A busy cluster leaves out messages. The answer to a read still shows what its node had. @param {Story} story @param {ToldRequest} request */
function catchUpWithRead(story, { node, key, value, invoked }) {
  const { picture, history } = story;
  if (value === undefined || plainValue(picture.value(node, key) ?? "") === plainValue(value)) return;

  const shown = history.next(node, 0, (view) => valueIn(view, key) === value);
  if (!shown) return;

  picture.takeView(node, shown.view);
  story.add(invoked, say("Meanwhile, {node} has got {write}.", { node, write: writeText({ key, value }) }));
}

/** Plans the messages by which a node makes sure that a linearizable read is current. @param {Story} story @param {ToldRequest} request */
function planReadChecks(story, { node, level, invoked, ended }) {
  const during = story.messages.filter((one) => one.sent >= invoked && one.sent <= ended);
  const question = during.find((one) => one.from === node && asksForReadIndex(one));
  if (!question && level !== "linearizable") return;

  const leader = question?.to ?? node;
  const answer = during.find((one) => one.kind === "reads" && one.from === leader && one.to === node);
  const isAsked = !question || question.fate === "arrived";
  const { asked, confirmed } = leaderCheck(leader, during.filter((one) => isAsked && one.sent >= (question?.sent ?? 0)));

  const checks = [
    { messages: question ? [question] : [], label: say("committed?"), tone: "ask", text: say("{node} asks its leader {leader} which entries are committed.", { node, leader }) },
    { messages: asked, label: say("do I lead?"), tone: "ask", text: say("Before it answers, {leader} asks the others whether it still leads.", { leader }) },
    { messages: confirmed, label: say("yes"), tone: "yes", text: say("{leader} hears from {nodes} that it still leads.", { leader, nodes: names(confirmed.map((one) => one.from)) }) },
    { messages: answer ? [answer] : [], label: say("committed"), tone: "yes", text: say("{leader} tells {node} which entries it needs for the read.", { node, leader }) },
  ];

  let t = invoked;
  for (const { messages, label, tone, text } of checks.filter((check) => check.messages.length > 0)) {
    // Each check causes the next one, whatever their recorded times say.
    t = Math.max(t, messages[0].sent);
    planCheck(story, t, messages, label, tone, text);
  }
}

/** Returns the heartbeats that show a leader whether it still leads, and the answers that confirm it. @param {string} leader @param {Message[]} messages */
function leaderCheck(leader, messages) {
  const firstOfEach = (/** @type {Message[]} */ all) => [...Map.groupBy(all, (one) => one.from + one.to).values()].map(([one]) => one);
  const asked = firstOfEach(messages.filter((one) => one.from === leader && isHeartbeat(one)));

  const isReply = (/** @type {Message} */ one) => asked.some(({ to, sent, fate }) => fate === "arrived" && one.from === to && one.sent > sent);
  const replies = messages.filter((one) => one.kind === "heartbeats" && one.to === leader && one.fate === "arrived" && isReply(one));

  return { asked, confirmed: firstOfEach(replies.filter((one) => senderTerm(one) === senderTerm(asked[0]))) };
}

/**
 * Plans the step of one check. A dropped message stays on its link, because it explains the answer.
 * @param {Story} story
 * @param {number} t
 * @param {Message[]} messages
 * @param {string} label
 * @param {string} tone
 * @param {string} text
 */
function planCheck(story, t, messages, label, tone, text) {
  story.plan(t, () => {
    const flights = messages.map((one) => (one.fate === "lost" ? story.send(one, label, tone) : flightOf(one, label, tone)));
    story.add(t, sentences(text, failures(flights)), flights);
  });
}
