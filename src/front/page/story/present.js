// @ts-check
// What the picture shows at a moment while no replay is open. It is the first step of a story that would begin then, with
// the last requests of clients.

import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { queueOf } from "../recording/cluster_time.js";
import { discardsOf, missingWrites } from "../recording/discards.js";
import { lostWrites } from "../recording/lost.js";
import { AFTERMATH } from "../recording/times.js";
import { isRead, isWrite, requestOf } from "../recording/traffic.js";
import { asInLog } from "../recording/values.js";
import { answerOf } from "./answers.js";
import { Copies } from "./copies.js";
import { hasLinkFaults, strikeEarlierLosses } from "./faults.js";
import { discardNote } from "./outcomes.js";
import { SiteCopies } from "./sites.js";
import { Story } from "./story.js";
import { names, requestText } from "./texts.js";

/** @import { Recording, State, View } from "../recording/recording.js" */
/** @import { Operation } from "../recording/traffic.js" */
/** @import { Exchange, Focus, Scene } from "./story.js" */

const MAX_EXCHANGES = 3;

/** The page draws many frames in this time, and all have the same copies and requests. */
const SAME_MOMENT = 100_000;

/** @typedef {{t: number, size: number, focus: Focus} & Pick<Scene, "flights" | "struck" | "exchanges">} Surroundings */

/** The last result for each run, by its header. @type {WeakMap<object, Surroundings>} */
const surroundingsByRun = new WeakMap();

/** @type {WeakMap<Operation, {answer: string, tone: string}>} */
const answerByOperation = new WeakMap();

/** @param {Recording} recording @param {number} t @returns {{scene: Scene, focus: Focus}} */
export function presentOf(recording, t) {
  const known = surroundingsByRun.get(recording.header);

  // In the past, and while time is stopped, the next moment may follow within microseconds.
  const isLive = t > recording.last - AFTERMATH && recording.time.runsAt(t);
  const isNear = known && (t === known.t || (isLive && t > known.t && t < known.t + SAME_MOMENT));
  const surroundings = isNear && known.size === sizeOf(recording) ? known : surroundingsAt(recording, t, known);
  surroundingsByRun.set(recording.header, surroundings);

  const { focus, flights, struck, exchanges } = surroundings;
  const state = withDiscards(recording, withAwaitedNodes(recording, t), t);
  return { focus, scene: { t, state, time: state.time, flights, progress: 1, struck, exchanges } };
}

/** A value that goes back needs a note, also before its write counts as lost. @param {Recording} recording @param {State} recorded @param {number} t */
function withDiscards(recording, recorded, t) {
  const missing = missingWrites(recorded);
  if (missing.length === 0) return recorded;

  const state = recorded.copy();
  for (const write of missing) {
    for (const { node } of discardsOf(recording, write, t)) {
      const view = state.views.get(node);
      if (view) state.views.set(node, { ...view, note: discardNote(write) });
    }
  }
  return state;
}

/** With `sync`, a committed write still waits for every node, and no box would show why. @param {Recording} recording @param {number} t */
function withAwaitedNodes(recording, t) {
  const recorded = recording.at(t);
  if (!recording.store.isBuiltIn || recording.header.cluster.mode.replication !== "sync") return recorded;

  const state = recorded.copy();
  for (const leader of state.leaders()) {
    const view = /** @type {View} */ (state.views.get(leader));
    const others = [...state.entries.keys()].filter((node) => node !== leader);
    const behind = others.filter((node) => (view.matched[node] ?? 0) < view.commit);

    if (behind.length > 0)
      state.views.set(leader, { ...view, note: say("waits for {nodes}", { nodes: names(behind) }) });
  }
  return state;
}

/** @param {Recording} recording @param {number} t @param {Surroundings} [before] @returns {Surroundings} */
function surroundingsAt(recording, t, before) {
  const focus = focusAt(recording, t);
  const exchanges = lastRequests(recording, t).flatMap((one) => exchangeOf(recording, one, t));

  const story = new Story(recording, t, t, focus);
  strikeEarlierLosses(story);
  if (hasLinkFaults(story.picture.state.cluster)) {
    const isShown = (/** @type {{key?: string}} */ { key = "" }) => focus.keys.includes(key);
    const copies = story.store.hasSites ? new SiteCopies(story, isShown) : new Copies(story, isShown);
    copies.resume();
  }

  // The picture has these messages already.
  const { time } = recording.at(t);
  const travelling = time ? queueOf(time).filter(({ count }) => count) : [];

  // The picture places the messages anew for each new list.
  const resting = story
    .restingFlights([])
    .filter(({ from, to }) => !travelling.some((one) => one.from === from && one.to === to));
  const flights = before && JSON.stringify(before.flights) === JSON.stringify(resting) ? before.flights : resting;

  return { t, size: sizeOf(recording), focus, flights, struck: story.picture.stillStruck(), exchanges };
}

/** Grows with each message, request and response. @param {Recording} recording */
function sizeOf({ run, requests }) {
  return 2 * run.size + requests.size;
}

/** Returns the last operations, with those that still wait for their responses. @param {Recording} recording @param {number} t */
function lastRequests(recording, t) {
  const open = [...recording.requests.values()].filter((one) => one.invoked <= t && (isWrite(one) || isRead(one)));
  const all = [...lastOperations(recording, t, MAX_EXCHANGES), ...open];

  return all.sort((one, other) => one.invoked - other.invoked).slice(-MAX_EXCHANGES);
}

/** Returns the last operations up to `t` that are not part of the load. @param {Recording} recording @param {number} t @param {number} most */
function lastOperations({ operations }, t, most) {
  const end = firstWhere(operations, (/** @type {Operation} */ one) => one.invoked > t);
  const found = [];

  for (let at = end - 1; at >= 0 && found.length < most; at--) {
    const operation = operations[at];
    if (!operation.isLoad && (isWrite(operation) || isRead(operation))) found.unshift(operation);
  }
  return found;
}

/** The nodes show the key that was last used or lost, or else the first one that they hold. @param {Recording} recording @param {number} t @returns {Focus} */
export function focusAt(recording, t) {
  const { store, proposed } = recording;
  const [last] = lastOperations(recording, t, 1);
  const stored = [...recording.at(t).views.values()].flatMap((view) => view.data?.keys[0] ?? []);

  // An operation is recorded only when it has ended, but a write that waits is in a log already.
  const isWaiting = proposed && proposed.at <= t && proposed.at > (last?.invoked ?? 0);
  const used = isWaiting ? proposed.key : (last ?? stored[0])?.key;
  const usedAt = isWaiting ? proposed.at : (last?.invoked ?? 0);

  const lostSince = lostWrites(recording, t).filter(({ event }) => event.t >= usedAt);
  const lostKeys = lostSince.map((write) => asInLog(write.key));
  const key = lostKeys.includes(used) ? used : (lostKeys.at(-1) ?? used);

  return { keys: store.hasValues && key !== undefined ? [key] : [], showsLogs: store.isBuiltIn };
}

/** @param {Recording} recording @param {Operation} operation @param {number} t @returns {Exchange[]} */
function exchangeOf(recording, operation, t) {
  const request = requestOf(operation);
  const { invoked, ended, node = request.entry?.leader } = request;
  if (!node) return [];

  const asked = { request: requestText(request), node, invoked };
  if (operation.ended === null || ended > t) return [{ ...asked, answer: null, tone: "ask" }];

  const isLost = lostWrites(recording, t).some((write) => write.operation === operation);
  if (isLost) return [{ ...asked, answer: say("OK, then lost"), tone: "no" }];

  const { answer, tone } = answerByOperation.get(operation) ?? answerOf(recording, { ...request, node });
  if (recording.last > ended + AFTERMATH) answerByOperation.set(operation, { answer, tone });
  return [{ ...asked, answer, tone }];
}
