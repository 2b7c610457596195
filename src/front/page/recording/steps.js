// @ts-check
// Merges the reports of the user's steps with the recorded events, so that one list tells each thing once.
//
// A report says more than the events: it also has votes, writes and lost messages. So it replaces the events that it
// covers. The other events stay, such as a kill between two steps, or a step from a terminal.

/** @import { ClusterTime } from "./cluster_time.js" */

/**
 * `now` is the time of the cluster, if `t` does not tell it.
 * @typedef {{t: number, now?: number, seq?: number, event: string, node?: string, text: string}} Happening
 * @typedef {{node?: string, seq?: number, refusal?: string | null}} StepItem
 * The step began after the record at `since`, when the cluster's clock showed `beganUs`.
 * @typedef {{since: number, beganUs: number, endedUs: number, sentences: {afterUs: number, text: string}[],
 *   items: StepItem[], hint?: string}} ReportedStep
 */

/** A report has the requests for votes and the writes in the place of these events. */
const TOLD_AS_FACTS = ["election", "replicated"];

/** Returns one happening for each moment of a step. @param {ReportedStep} step @param {ClusterTime} time @returns {Happening[]} */
function momentsOfStep({ since, beganUs, sentences, hint }, { marks }) {
  const offsets = new Set(sentences.map(({ afterUs }) => afterUs));
  const moments = [...offsets].flatMap((offset) => {
    const nowUs = beganUs + offset;
    const mark = marks.find((one) => one.t > since && one.nowUs >= nowUs);
    if (!mark) return [];

    const lines = sentences.filter(({ afterUs }) => afterUs === offset).map(({ text }) => text);
    return [{ t: mark.t, now: mark.now + nowUs - mark.nowUs, event: "step", text: lines.join("\n") }];
  });

  const last = moments.at(-1);
  return hint && last ? [...moments, { ...last, event: "hint", text: hint }] : moments;
}

/** @param {ReportedStep} step @param {Happening[]} events @param {ClusterTime} time */
function coveredEvents({ since, endedUs, items }, events, { marks }) {
  const end = marks.findLast(({ nowUs }) => nowUs <= endedUs)?.t ?? since;
  const during = events.filter(({ t }) => since < t && t <= end);

  return during.filter(({ seq, event, node }) =>
    items.some((item) => (TOLD_AS_FACTS.includes(event) ? item.node === node : seq && item.seq === seq)),
  );
}

/** @param {Happening[]} events @param {ReportedStep[]} steps @param {ClusterTime} time */
export function withReportedSteps(events, steps, time) {
  const covered = new Set(steps.flatMap((step) => coveredEvents(step, events, time)));
  const untold = events.filter((event) => !covered.has(event));

  return [...untold, ...steps.flatMap((step) => momentsOfStep(step, time))];
}
