// Checks every frame of a story: a node sends or acknowledges only what its box holds, and the start or end of a fault
// comes before its effect. The checks read the labels and the sentences, as a user does.

import assert from "node:assert/strict";

import { linkFault } from "../../src/front/page/recording/links.js";
import { entryAt, lastIndex } from "../../src/front/page/recording/recording.js";
import { VIEW_DELAY } from "../../src/front/page/recording/times.js";
import { isSameId, requestOf } from "../../src/front/page/recording/traffic.js";
import { hasWrite, heldAt } from "../../src/front/page/recording/values.js";
import { numberedEntries } from "../../src/front/page/story/periods.js";
import { CLIENT, departureOf } from "../../src/front/page/story/story.js";
import { writeText } from "../../src/front/page/story/texts.js";
import { wholeText } from "./steps.mjs";

/** @import { Recording, State, View } from "../../src/front/page/recording/recording.js" */
/** @import { Flight, ReplayStep } from "../../src/front/page/story/story.js" */

/**
 * A message in flight, and the `state` that the picture shows meanwhile.
 * @typedef {{recording: Recording, keys: string[], step: ReplayStep, flight: Flight, state: State, sender: View}} Frame
 */

/** @param {Frame} frame */
function carriesWrite({ flight, keys }) {
  const isNamed = (key) => flight.label.startsWith(`${key} = `) || flight.label.startsWith(`delete ${key}`);
  return flight.from !== CLIENT && flight.to !== CLIENT && keys.some(isNamed);
}

/** @param {Frame} frame */
function senderHoldsWrite(frame) {
  const { flight, sender, keys } = frame;
  if (flight.wasUnderWay || !carriesWrite(frame)) return true;

  const stored = keys.flatMap((key) => {
    const values = heldAt(sender, key)?.values ?? [];
    return values.length > 0 ? values.map((value) => ({ key, value })) : [{ key }];
  });
  const logged = numberedEntries(sender).filter(({ key }) => key !== undefined);

  return [...stored, ...logged].some((write) => flight.label.startsWith(writeText(write)));
}

/** @param {Frame} frame */
function senderHoldsEntry({ step, flight, sender }) {
  const named = step.text.match(/^(\S+) (?:sends|confirms) entr(?:y|ies \d+ to) (\d+)/);
  if (flight.wasUnderWay || named?.[1] !== flight.from) return true;

  return lastIndex(sender) >= Number(named[2]);
}

/** @param {Frame} frame */
function senderHasCommitted({ flight, sender }) {
  const named = flight.to !== CLIENT && flight.label.match(/^commit #?(\d+)$/);
  return !named || sender.commit >= Number(named[1]);
}

/** @param {Frame} frame */
function senderHoldsAcknowledgedWrite({ recording, step, flight, sender }) {
  if (flight.to !== CLIENT || flight.label !== "OK") return true;

  const { invoked } = step.exchanges.findLast(({ node, answer }) => node === flight.from && answer === "OK");
  const write = requestOf(recording.operations.find((operation) => operation.invoked === invoked));
  if (!sender.log) return hasWrite(heldAt(sender, write.key), write);

  const { index } = write.entry;
  return isSameId({ ...entryAt(sender, index), index }, write.entry) && sender.commit >= index;
}

/** @param {Frame} frame */
function senderRuns({ flight, state }) {
  return flight.wasUnderWay || state.condition(flight.from) !== "killed";
}

/** @param {Frame} frame */
function faultPrecedesFailure({ recording, step, flight, state }) {
  if (flight.fate === "unheard") {
    const isRestart = ({ event, node, t }) => event === "revived" && node === flight.to && t <= step.t + VIEW_DELAY;
    return state.entries.get(flight.to).state !== "up" || (flight.wasUnderWay && recording.events.some(isRestart));
  }

  // With several leaders, a link queues only a few messages for a node that does not answer, and drops the others.
  if (recording.store.hasSites && state.entries.get(flight.to)?.state === "paused") return true;

  // While the time is stopped, a user drops messages by hand.
  const isDropped = flight.fate === "lost" && !flight.wasUnderWay && recording.time.runsAt(step.t);
  return !isDropped || linkFault(state.cluster.faults, flight.from, flight.to) !== "";
}

/** @param {Frame} frame */
function healPrecedesDelivery(frame) {
  const { flight, state } = frame;
  if (flight.fate !== "arrived" || flight.wasUnderWay) return true;

  const fault = linkFault(state.cluster.faults, flight.from, flight.to);
  const isDropped = fault === "replication: dropped" && carriesWrite(frame);
  return fault !== "cut" && !isDropped && state.condition(flight.to) !== "killed";
}

const INVARIANTS = [
  senderHoldsWrite,
  senderHoldsEntry,
  senderHasCommitted,
  senderHoldsAcknowledgedWrite,
  senderRuns,
  faultPrecedesFailure,
  healPrecedesDelivery,
];

/** The first step only sets the scene. @param {Recording} recording @param {string[]} keys @param {ReplayStep[]} steps */
export function checkFrames(recording, keys, steps) {
  for (let at = 1; at < steps.length; at++) {
    const step = steps[at];
    const { state } = departureOf(steps, at);

    for (const flight of step.flights) {
      const frame = { recording, keys, step, flight, state, sender: state.views.get(flight.from) };
      const violated = INVARIANTS.find((invariant) => !invariant(frame));
      if (violated) assert.fail(`${violated.name}: ${JSON.stringify(flight)} in step ${at} of:\n${wholeText(steps)}`);
    }
  }
}
