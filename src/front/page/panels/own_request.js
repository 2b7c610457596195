// @ts-check
// Lets the user's own request travel in the live picture.
//
// The request leaves at once, and stays on its way while the client waits. If the recording has the operation when the
// request arrives, its copies and its answer follow, and each node changes when its message arrives. Otherwise only
// the answer travels. Any later change of the cluster ends the show, so the picture never hides one.
// The cluster is much faster than this, so the page labels it as slow motion.
// While the time is stopped or slow, the picture has the real messages, so only the request and its answer travel.

import { frameLoop } from "../base/frame_loop.js";
import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { store } from "../recording/store.js";
import { travelSteps } from "../story/stories.js";
import { CLIENT, departureOf } from "../story/story.js";
import { requestText } from "../story/texts.js";
import { REDUCED_MOTION } from "./replay.js";

/** @import { Recording, State } from "../recording/recording.js" */
/** @import { Operation } from "../recording/traffic.js" */
/** @import { Exchange, Flight, Scene } from "../story/story.js" */

/** How long a request or a single answer travels, and all steps of a recorded operation, in milliseconds. */
const HOP_TIME = 500;
const TRAVEL_TIME = 1500;

/**
 * Messages that travel together. Meanwhile the nodes show the moment `shown`, or the present if there is none.
 * @typedef {{flights: Flight[], until: number, lasts: number, shown?: {state: State, t: number}}} Leg
 */

export class OwnRequest {
  /** The legs that have not ended. @type {Leg[]} */
  legs = [];
  /** @type {"leaving" | "waiting" | "answered"} */
  stage = "leaving";
  /** @type {Operation | undefined} */
  operation;
  /** @type {number | undefined} */
  invoked;
  /** The last result of `beside`. @type {{own?: Flight[], resting?: Flight[], all: Flight[]}} */
  joined = { all: [] };

  /** @param {Recording} recording @param {number} now @param {string} node @param {Parameters<typeof requestText>[0]} request */
  constructor(recording, now, node, request) {
    this.recording = recording;
    this.request = request;
    this.run = recording.header.startedAt;
    this.since = recording.last;
    this.before = recording.latest.copy();

    /** @type {Exchange & {invoked: number}} */
    this.exchange = {
      request: requestText(request),
      node,
      answer: null,
      tone: "ask",
      invoked: Math.max(now, this.since),
    };
    /** @type {Flight[]} */
    this.asking = [{ from: CLIENT, to: node, label: this.exchange.request, tone: "ask", fate: "arrived" }];
    this.addLeg(this.asking, HOP_TIME, this.isStepped ? undefined : { state: this.before, t: now });
  }

  get isStepped() {
    return this.before.time !== null || this.recording.latest.time !== null;
  }

  /** Stays true after the animation, which is too short to read a hint. */
  get usesSlowMotion() {
    return !this.isStepped && !REDUCED_MOTION.matches;
  }

  /** Whether the picture lags behind the cluster. */
  get isSlowMotion() {
    return this.usesSlowMotion && this.legs.length > 0;
  }

  /** @param {string} answer @param {string} tone @param {boolean} isFromNode False if no answer came. */
  end(answer, tone, isFromNode) {
    this.exchange = { ...this.exchange, answer, tone };
    if (!isFromNode) this.stage = "answered";
    frameLoop.invalidate();
  }

  /** Ends a request that has no node to travel to. @param {string} reason */
  cancel(reason) {
    this.legs = [];
    this.end(reason, "no", false);
  }

  /** @param {Flight[]} flights @param {number} lasts @param {Leg["shown"]} [shown] */
  addLeg(flights, lasts, shown) {
    const from = this.legs.at(-1)?.until ?? performance.now();
    if (!REDUCED_MOTION.matches) this.legs.push({ flights, lasts, shown, until: from + lasts });
  }

  /** Returns the operations since the request left, without those of the load. @returns {Operation[]} */
  laterOperations() {
    const { operations } = this.recording.run;
    const first = firstWhere(operations, (/** @type {Operation} */ one) => one.invoked >= this.since);

    return operations.slice(first).filter((/** @type {Operation} */ one) => !one.isLoad);
  }

  /** Returns when this request began according to the recording, which has it as soon as it waits at its node. */
  recordedBeginning() {
    const { node } = this.exchange;
    const { call, key } = this.request;
    const isOwn = (/** @type {Operation} */ one) =>
      one.invoked >= this.since && one.node === node && one.call === call && one.key === key;

    this.invoked ??= [...this.recording.requests.values()].find(isOwn)?.invoked;
    return this.recordedOperation()?.invoked ?? this.invoked;
  }

  /** Returns the operation of this request once it has ended. */
  recordedOperation() {
    const isOwn = (/** @type {Operation} */ { node, call, invoked }) =>
      node === this.exchange.node && call === this.request.call && invoked === (this.invoked ?? invoked);

    this.operation ??= this.laterOperations().find(isOwn);
    return this.operation;
  }

  isOvertaken() {
    const outline = (/** @type {State} */ state) =>
      JSON.stringify([state.cluster.nodes, state.cluster.faults, state.leaders(), state.time === null]);
    return this.laterOperations().length > 1 || outline(this.recording.latest) !== outline(this.before);
  }

  /** Plans the way back, once the request has arrived and its answer is known. @param {Exchange} exchange */
  planAnswer({ node, answer, tone }) {
    const isRecorded = this.stage === "leaving" && store.hasValues && !this.isStepped;
    this.stage = answer === null ? "waiting" : "answered";
    if (answer === null) return;

    const steps = isRecorded && this.operation ? travelSteps(this.recording, this.operation) : [];
    const rest = steps.slice(1);
    for (const [at, { flights }] of rest.entries())
      this.addLeg(flights, TRAVEL_TIME / Math.max(2, rest.length), departureOf(steps, at + 1));

    if (rest.length === 0)
      this.addLeg([{ from: node, to: CLIENT, label: answer, tone, fate: "arrived" }], 2 * HOP_TIME);
  }

  /** Joins two lists of flights. The picture builds its messages anew for each new list. @param {Flight[]} own @param {Flight[]} resting */
  beside(own, resting) {
    if (own !== this.joined.own || resting !== this.joined.resting)
      this.joined = { own, resting, all: [...own, ...resting] };
    return this.joined.all;
  }

  /** Returns the scene of the present with this request in it. @param {Scene} scene @returns {Scene} */
  addTo(scene) {
    // Only the recording knows whether an answer is stale.
    const began = this.recordedBeginning();
    const recorded = scene.exchanges.find(({ invoked }) => invoked === began);
    const isAnswerLost = this.exchange.tone === "no" && recorded?.answer === "OK";
    const exchange =
      store.hasValues && !isAnswerLost && recorded?.answer
        ? { ...recorded, request: this.exchange.request }
        : this.exchange;

    const time = performance.now();
    this.legs = this.legs.filter((leg) => leg.until > time);
    if (this.legs.length === 0 && this.stage !== "answered") this.planAnswer(exchange);
    if (this.legs.length > 0 && this.isOvertaken()) this.legs = [];

    const waits = this.stage !== "answered" || this.legs.some((leg) => leg.flights.some(({ to }) => to === CLIENT));
    const showsRequest = waits && !this.isStepped;
    const placeholder = this.isSlowMotion && exchange.answer !== null ? say("slow motion …") : null;
    const exchanges = [
      ...scene.exchanges.filter((one) => one !== recorded),
      showsRequest ? { ...exchange, answer: placeholder, tone: "ask" } : exchange,
    ];
    exchanges.sort((one, other) => (one.invoked ?? 0) - (other.invoked ?? 0));

    const leg = this.legs.at(0);
    if (!leg)
      return { ...scene, exchanges, flights: showsRequest ? this.beside(this.asking, scene.flights) : scene.flights };

    // The copies of a write must not rest on their links before they have left.
    const isAlone = leg.shown && (leg.flights !== this.asking || this.request.call !== "get");
    const flights = isAlone ? leg.flights : this.beside(leg.flights, scene.flights);
    const { state, t } = leg.shown ?? scene;

    return { ...scene, exchanges, flights, state, t, progress: Math.max(0, 1 - (leg.until - time) / leg.lasts) };
  }
}
