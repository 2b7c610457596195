// @ts-check
// Shortens the replay of a card. A step may name a topic, and steps of the same topic in a row become one.
// That one shows the picture of the last, so a fold loses sentences, but no change.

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
  // The first refusal explains why an election fails.
  const refusal = steps.find((step) => step.refusesVote && (step.decides || !hasRequests));
  let folded = steps.map((step) => (step === refusal ? { ...step, topic: undefined } : step));

  for (const topics of hasRequests ? FOLDED_TOPICS : FOLDED_TOPICS.slice(0, -1)) {
    if (folded.findIndex((step) => step.decides) < MAX_STEPS_TO_ANSWER) break;
    folded = runsOfTopics(folded, topics).map(foldRun);
  }
  return folded;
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

/** Keeps the victories of a run, or else its first and last sentences. @param {ReplayStep[]} run @returns {ReplayStep} */
function foldRun(run) {
  const last = run[run.length - 1];
  if (run.length === 1) return last;

  const parts = run.flatMap((step) => step.parts ?? [step]);
  const victories = parts.filter((step) => step.topic === "victory");
  const kept = victories.length > 0 ? victories : [parts[0], parts[parts.length - 1]];
  const text = kept.map((step) => step.text).join(parts.length > 2 ? " … " : " ");

  const moving = run.findLast((step) => step.flights.some((one) => one.tone !== "faint" && !one.wasUnderWay)) ?? last;
  const flights = victories.length > 0 ? last.flights.filter(({ fate }) => fate !== "arrived") : moving.flights;
  return { ...last, text, flights, parts };
}
