// The beats of an election's rounds: a timeout, the requests of a candidate, and each answer.

import { plural } from "../base/format.js";
import { firstOfEach } from "../base/lists.js";
import { say } from "../base/words.js";
import { timeLeft } from "../recording/cluster_time.js";
import { SLACK } from "../recording/times.js";
import { ballotOf } from "../recording/traffic.js";
import { victoriesOf } from "./elections.js";
import { messageLabel } from "./message_labels.js";
import { refusalReason } from "./refusals.js";
import { failures, flightOf, lateFailures } from "./story.js";
import { names, sentences } from "./texts.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { Message } from "../recording/traffic.js" */
/** @import { Story } from "./story.js" */

/**
 * The requests that a candidate sent at once, and the answers to them. `kind` is `pre-vote`, `vote` or `ping`.
 * @typedef {{candidate: string, kind: string, term: number, requests: Message[], answers: Message[], wins?: boolean}} Round
 */

/** A story tells this many rounds that elect nobody, and only counts the others. */
const MAX_FAILED_ROUNDS = 4;

/** Returns the rounds of all candidates, in order. @param {Story} story */
function roundsOf({ recording, messages }) {
  /** @type {Round[]} */
  const rounds = [];

  for (const message of messages) {
    const ballot = message.kind === "elections" && ballotOf(message);
    if (!ballot) continue;

    const { kind, term, isRequest, isGranted } = ballot;
    const [candidate, voter] = isRequest ? [message.from, message.to] : [message.to, message.from];
    const last = rounds.findLast((one) => one.candidate === candidate);
    const round = last?.kind === kind && last.term === term ? last : null;

    // A candidate repeats its requests to silent nodes, which tells nothing new. A leader pings, too.
    if (!isRequest) {
      const isKnown = round?.answers.some((one) => one.from === voter && ballotOf(one)?.isGranted === isGranted);
      if (!isKnown) round?.answers.push(message);
    } else if (kind === "pre-vote" && last?.kind === "vote" && last.term === term) {
      // A request for a vote has overtaken this one. A new pre-vote would be for the next term.
      const earlier = rounds.findLast((one) => one.candidate === candidate && one.kind === kind && one.term === term);
      if (earlier?.requests.every((one) => one.to !== voter)) earlier.requests.push(message);
    } else if (round && !isNewAttempt(recording, round, message)) {
      if (!round.requests.some((one) => one.to === voter)) round.requests.push(message);
    } else if (kind !== "ping" || [message.sent, message.sent + SLACK].some((t) => recording.spell(candidate, t)?.condition === "candidate")) {
      rounds.push({ candidate, kind, term, requests: [message], answers: [] });
    }
  }
  return rounds;
}

/** Pre-votes and pings change no term, so only a whole timeout tells a new round from a repeat. @param {Recording} recording @param {Round} round @param {Message} request */
function isNewAttempt(recording, { kind, requests }, { sent }) {
  return kind !== "vote" && recording.time.between(requests[0].sent, sent) >= recording.header.cluster.electionTimeoutMs * 1000;
}

/** Returns the rounds that lead to a victory: the last one of each kind before it. @param {Story} story @param {Round[]} rounds */
function winningRounds(story, rounds) {
  return victoriesOf(story).flatMap(({ node, t }) => {
    const own = rounds.filter((round) => round.candidate === node && round.requests[0].sent <= t + SLACK);
    const [before, last] = [own.at(-2), own.at(-1)];
    if (!last) return [];

    return before && before.kind !== last.kind && last.kind === "vote" ? [before, last] : [last];
  });
}

/** Returns a text that is the same for two rounds if they went alike. @param {Round} round */
function courseOf({ candidate, kind, requests, answers }) {
  const fates = requests.map(({ to, fate }) => `${to} ${fate}`).sort();
  const results = answers.map((one) => `${one.from} ${ballotOf(one)?.isGranted}`).sort();

  return [candidate, kind, ...fates, ...results].join();
}

/** @param {Story} story */
export function planRounds(story) {
  const rounds = roundsOf(story);
  const winning = winningRounds(story, rounds);
  for (const round of winning) round.wins = true;

  // A node that pings and does not win only waits for its leader.
  const failed = rounds.filter((round) => round.kind !== "ping" && !round.wins);
  const firstAttempts = story.time.runsAt(story.until) ? [] : firstOfEach(failed, ({ candidate, kind }) => `${candidate} ${kind}`);
  const mayTell = (/** @type {Round} */ round) => firstAttempts.includes(round) || round.requests.every((one) => one.arrives <= story.until);
  const firsts = firstOfEach(failed.filter(mayTell), courseOf);
  const hasClient = story.requests.length > 0;
  const refused = story.tellsRefusal ? rounds.filter((round) => round.answers.some((one) => one.granted === false)) : [];
  const told = [...new Set([...winning, ...refused.slice(0, 1), ...firsts.slice(0, hasClient ? 1 : MAX_FAILED_ROUNDS)])];
  for (const round of told) planRound(story, round);

  // Beside a client's requests, rounds that change no term would only distract.
  const counted = failed.filter((round) => !told.includes(round) && (round.kind === "vote" || !hasClient));
  const nextTold = (/** @type {Round} */ { requests: [{ sent }] }) =>
    Math.min(story.nextBarrier(sent), ...told.map((round) => round.requests[0].sent).filter((t) => t > sent));
  for (const [end, untold] of Map.groupBy(counted, nextTold)) {
    story.plan(end - 1, () => tellFurtherRounds(story, untold, end - 1));
  }
}

/** @param {Story} story @param {Round} round */
function planRound(story, round) {
  const { sent } = round.requests[0];

  // A simulated node starts and asks in the same instant, and its start is recorded a few microseconds later.
  const stood = story.recording.lanes.get(round.candidate)?.findLast((one) => one.condition === "candidate" && Math.abs(one.t - sent) < SLACK)?.t ?? 0;
  const asked = story.recording.header.startedAt === 0 ? Math.max(sent, stood) : sent;
  story.plan(asked, () => tellBallot(story, round));

  for (const answer of round.answers) {
    // The time may stop before an answer arrives, but its sender has decided.
    const isUnderWay = answer.arrives > story.until && !story.time.runsAt(story.until);
    const shown = isUnderWay ? { ...answer, arrives: answer.sent, fate: "waiting" } : answer;
    story.plan(Math.max(asked, shown.arrives), () => tellVote(story, round, shown));
  }
}

/** @param {Round} round */
function aboutRound({ kind, wins }) {
  return { topic: kind === "vote" ? "vote" : "pre-vote", wins };
}

/** Sums up rounds that get no steps of their own. @param {Story} story @param {Round[]} rounds @param {number} end */
function tellFurtherRounds(story, rounds, end) {
  const { picture, recording } = story;
  const lastOfEach = [...Map.groupBy(rounds, (round) => round.candidate).values()].map((own) => own[own.length - 1]);
  const latest = lastOfEach.filter(({ candidate }) => picture.state.condition(candidate) === "candidate" || recording.spell(candidate, end)?.condition === "candidate");
  if (latest.length === 0) return;

  for (const round of latest) standAsCandidate(story, round);
  const count = Math.max(...latest.map(({ candidate }) => rounds.filter((round) => round.candidate === candidate).length));
  const flights = latest.flatMap((round) => round.requests.map((one) => flightOf(one, messageLabel(one), "ask")));

  const values = { nodes: names(latest.map((round) => round.candidate)), rounds: plural(count, say("further round"), say("further rounds")) };

  // The picture shows each candidate in its last round, so all of these rounds must have begun.
  const began = Math.max(...latest.map((round) => round.requests[0].sent));
  story.add(began, say("{rounds} by {nodes}: still no majority.", values), flights, { topic: "vote" });
}

/** @param {Story} story @param {Round} round */
function standAsCandidate({ picture }, { candidate, kind, term }) {
  const votes = kind === "ping" ? [] : [candidate];
  picture.change(candidate, { role: "candidate", leader: null, votes, asked: [], preVote: kind === "pre-vote" });

  if (kind === "vote") picture.change(candidate, { term, vote: candidate });
}

/** Tells why a node begins a round, unless it is a candidate already. @param {Story} story @param {string} node @param {number} t @param {boolean} isPreVote */
export function tellTimeout(story, node, t, isPreVote, wins = false) {
  const { picture, recording } = story;
  if (picture.state.condition(node) === "candidate") return;

  const since = recording.spell(node, t + SLACK);
  const began = since?.condition === "candidate" ? Math.min(since.t, t) : t;
  picture.change(node, { role: "candidate", leader: null, votes: [], preVote: isPreVote });

  story.add(began, timeoutText(story, node, began), [], { topic: "timeout", wins });
}

/** @param {Story} story @param {string} node @param {number} began */
function timeoutText({ recording, time }, node, began) {
  const before = recording.at(began - 1);
  const left = timeLeft(before.time, node);
  const passed = time.ofAction(began) - time.reached(began - 1);
  if (left && passed === 0) return say("The election timeout of {node} is triggered manually.", { node });

  const deadline = before.views.get(node)?.deadline ?? Infinity;
  const hasRunOut = before.time ? (left ?? Infinity) <= passed + SLACK : deadline <= began + SLACK;
  return hasRunOut ? say("The election timeout of {node} expires: it has not heard from a leader.", { node }) : say("{node} tries to become the leader.", { node });
}

/** Tells the timeout after which a Raft candidate tries a new term. @param {Story} story @param {Round} round */
function tellRetry(story, { candidate: node, kind, term, requests, wins }) {
  const view = story.picture.view(node);
  const hasFailed = view.role === "candidate" && !view.preVote && view.term < term;
  if (story.mode.election !== "raft" || kind !== "vote" || !hasFailed) return;

  const text = say("{node} has not won term {term}. Its election timeout expires again, so it retries.", { node, term: view.term });
  story.add(requests[0].sent, text, [], { topic: "timeout", wins });
}

/** @param {Story} story @param {Round} round */
function tellBallot(story, round) {
  const { candidate: node, kind, term, requests } = round;
  const { sent } = requests[0];
  tellRetry(story, round);
  tellTimeout(story, node, sent, kind === "pre-vote", round.wins);
  standAsCandidate(story, round);

  const texts = {
    ping: say("{node} probes {nodes} for liveness.", { node, nodes: names(requests.map((one) => one.to)) }),
    "pre-vote": say("{node} asks whether the others would vote for it. This pre-vote does not change the term.", { node }),
    vote: say("{node} votes for itself and asks the others for their votes in term {term}.", { node, term }),
  };
  const late = requests.filter((one) => one.fate === "arrived" && story.isSlow(one));
  const unheard = requests.filter((one) => one.fate === "unheard" && story.picture.state.entries.get(one.to)?.state === "up");
  const flights = requests.map((one) => (late.includes(one) || unheard.includes(one) ? story.send(one, messageLabel(one), "ask") : flightOf(one, messageLabel(one), "ask")));
  const candidacy = kind === "vote" ? say("{node} votes for itself in term {term}.", { node, term }) : undefined;
  story.add(sent, sentences(texts[kind], failures(flights)), flights, { ...aboutRound(round), candidacy });

  if (late.length > 0) story.plan(late[0].arrives, () => tellLateBallot(story, round, late));
  for (const request of unheard) story.plan(request.arrives, () => tellUnheardBallot(story, round, request));
}

/** Tells a request whose receiver has died while it was in flight. @param {Story} story @param {Round} round @param {Message} request */
function tellUnheardBallot(story, round, request) {
  const flights = story.finish(request);
  story.add(request.arrives, lateFailures(flights), flights, aboutRound(round));
}

/** @param {Story} story @param {Round} round @param {Message[]} requests */
function tellLateBallot(story, { wins }, requests) {
  const [{ from: node, arrives }] = requests;
  const flights = requests.flatMap((one) => story.finish(one));

  story.add(arrives, say("The request from {node} reaches {nodes}.", { node, nodes: names(requests.map((one) => one.to)) }), flights, { topic: "vote", wins });
}

/** @param {Story} story @param {Round} round @param {Message} answer */
function tellVote(story, round, answer) {
  const { picture } = story;
  const { candidate, kind, term } = round;
  const { from: node, arrives, fate } = answer;
  const view = picture.view(candidate);

  const isOver = view.role !== "candidate" || Boolean(view.preVote) !== (kind === "pre-vote") || (kind === "vote" && view.term !== term);
  const isAwaited = story.tellsRefusal && answer.granted === false && !story.steps.some((step) => step.refusesVote);
  if (!isAwaited && (isOver || 2 * view.votes.length > story.nodeCount)) return;

  const isYes = kind === "ping" || Boolean(ballotOf(answer)?.isGranted);
  if (isYes && kind !== "ping" && fate === "arrived") picture.change(candidate, { votes: [...new Set([...view.votes, node])] });
  if (isYes && kind === "vote") picture.change(node, { role: "follower", term, vote: candidate, leader: null, votes: [], preVote: false });

  // A voter also takes the term of a candidate that it refuses.
  if (!isYes && answer.term === term && picture.view(node).role === "follower" && picture.view(node).term < term) picture.change(node, { term, leader: answer.leader ?? null });

  const flight = flightOf(answer, messageLabel(answer), isYes ? "yes" : "no");
  const text = isYes ? grantText(story, round, node) : say("{node} refuses: {reason}.", { node, reason: refusalReason(story, round, answer) });

  flight.wasUnderWay = fate === "arrived" && !story.isOpen(answer) && story.nextBarrier(answer.sent) < arrives;
  const remark = flight.wasUnderWay ? say("This response was sent before the fault began.") : "";
  story.add(arrives, sentences(text, remark, failures([flight])), [flight], { ...aboutRound(round), refusesVote: !isYes });
}

/** @param {Story} story @param {Round} round @param {string} node */
function grantText({ picture, nodeCount: count }, { candidate, kind }, node) {
  if (kind === "ping") return say("{node} tells {candidate} that it is alive.", { node, candidate });

  const votes = picture.view(candidate).votes.length;
  const tally = 2 * votes > count ? say("{votes} of {count}, a majority", { votes, count }) : say("{votes} of {count}", { votes, count });
  return kind === "vote" ? say("{node} votes for {candidate}: {tally}.", { node, candidate, tally }) : say("{node} would vote for {candidate}: {tally}.", { node, candidate, tally });
}
