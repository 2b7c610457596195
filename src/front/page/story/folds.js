// @ts-check
// Shortens the replay of a card. A step may name a topic, and steps of the same topic in a row become one.
// That one shows the picture of the last, so a fold loses sentences, but no change.
//
// Elections keep their causes. A step that `wins` belongs to the winning round, which a card about an election shows in
// full. A step with a `candidacy` begins a term, and a fold keeps that short sentence.

import { withDepartures } from "./story.js";

/** @import { ReplayStep } from "./story.js" */

/** A replay with more steps before its answer is folded. */
const MAX_STEPS_TO_ANSWER = 10;

/** The least needed topics come first. */
const FOLDED_TOPICS = [
  ["no-op"],
  ["pre-vote"],
  ["vote"],
  ["read-check"],
  ["confirmation", "commit", "no-op"],
  ["read-check", "commit"],
  ["request", "append"],
  ["timeout", "pre-vote", "vote"],
  ["timeout", "pre-vote", "vote", "victory", "followers", "no-op"],
];

/** @param {ReplayStep[]} steps @param {boolean} hasRequests A card without requests is about its election. */
export function foldSteps(steps, hasRequests) {
  let folded = joinFirstRefusals(withDepartures(steps), hasRequests);
  if (!hasRequests) folded = folded.map((step) => (step.wins ? { ...step, topic: undefined } : step));

  for (const topics of hasRequests ? FOLDED_TOPICS : FOLDED_TOPICS.slice(0, -1)) {
    if (folded.findIndex((step) => step.decides) < MAX_STEPS_TO_ANSWER) break;
    folded = runsOfTopics(folded, topics).map(foldRun);
  }
  return folded;
}

/**
 * The first refusals explain why an election fails, and a split vote needs two. They share a step that no fold takes.
 * @param {ReplayStep[]} steps
 * @param {boolean} hasRequests
 */
function joinFirstRefusals(steps, hasRequests) {
  const first = steps.findIndex((step) => step.refusesVote && (step.decides || !hasRequests));
  if (first < 0) return steps;

  const refusals = steps.slice(first, first + 2).filter((step) => step.refusesVote);
  const joined = { ...foldRun(refusals), topic: undefined, decides: refusals.some((step) => step.decides) };
  if (refusals.length > 1) joined.flights = [refusals[0].flights[0], ...joined.flights];

  return [...steps.slice(0, first), joined, ...steps.slice(first + refusals.length)];
}

/** @param {ReplayStep[]} steps @param {string[]} topics */
function runsOfTopics(steps, topics) {
  const mayFold = (/** @type {ReplayStep} */ { topic = "" }) => topics.includes(topic);

  /** @type {ReplayStep[][]} */
  const runs = [];
  for (const [at, step] of steps.entries()) {
    const before = steps[at - 1];

    if (before && !before.decides && mayFold(before) && mayFold(step)) runs[runs.length - 1].push(step);
    else runs.push([step]);
  }
  return runs;
}

/** Keeps the victories of a run, or else its outline. @param {ReplayStep[]} run @returns {ReplayStep} */
function foldRun(run) {
  const last = run[run.length - 1];
  if (run.length === 1) return last;

  const parts = run.flatMap((step) => step.parts ?? [step]);
  const victories = parts.filter((step) => step.topic === "victory");
  const kept = victories.length > 0 ? victories.map((step) => step.text) : outlineOf(parts);
  const text = kept.join(parts.length > kept.length ? " … " : " ");

  const moving = run.findLast((step) => step.flights.some((one) => one.tone !== "faint" && !one.wasUnderWay)) ?? last;
  const flights = victories.length > 0 ? last.flights.filter(({ fate }) => fate !== "arrived") : moving.flights;
  const { departure } = victories.length > 0 ? last : moving;

  return { ...last, text, flights, departure, parts };
}

/** Returns the first and last sentences, and the latest candidacies between them. @param {ReplayStep[]} parts */
function outlineOf(parts) {
  if (parts.length === 2) return parts.map((step) => step.text);

  const candidacies = parts.slice(1, -1).filter((step) => step.candidacy);
  const kept = [parts[0], ...candidacies.slice(-2), parts[parts.length - 1]];
  return kept.map((step) => step.candidacy ?? step.text);
}
