// Tells a period of the recording step by step. A lesson's card, an operation and an election are such periods.
//
// The other modules plan beats: one for each recorded message, event or change of role that may be worth a step.
// The story runs them in the order of their times. A beat changes the picture and adds a step, or finds that it has
// nothing new to tell.
//
// Steps follow causes, not only the clock: the copies of one write share a step, although they left one after another.
// But no step moves past a request or a fault. So a read sees in the picture what it saw in the cluster.

import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { linkFault } from "../recording/links.js";
import { VIEW_DELAY } from "../recording/times.js";
import { isHeartbeat } from "../recording/traffic.js";
import { messagesOfPeriod } from "./fault_times.js";
import { NodeHistory } from "./history.js";
import { Picture } from "./picture.js";
import { names, sentences } from "./texts.js";

/** @import { TimeState } from "../recording/cluster_time.js" */
/** @import { Recording, State, View } from "../recording/recording.js" */
/** @import { Message } from "../recording/traffic.js" */
/** @import { PendingWrite, ToldRequest } from "./requests.js" */

/**
 * A message in a step. `tone` is `ask`, `yes`, `no`, `stale` or `faint`. `fate` is that of a recorded message, or `waiting`.
 * @typedef {{from: string, to: string, label: string, tone: string, fate: string, wasUnderWay?: boolean}} Flight
 * A request as the client sees it. `answer` is null while the client waits.
 * @typedef {{request: string, node: string, answer: string | null, tone: string, invoked?: number}} Exchange
 * A step of a replay: its sentence, and what the picture shows once its flights have arrived. They leave in the
 * picture of the step before, unless it has a `departure`.
 * @typedef {{t: number, state: State, struck: Picture["struck"], exchanges: Exchange[]}} Still
 * @typedef {{t: number, text: string, state: State, flights: Flight[], struck: Picture["struck"], exchanges: Exchange[], departure?: Still,
 *   decides?: boolean, topic?: string, refusesVote?: boolean, wins?: boolean, candidacy?: string, parts?: ReplayStep[]}} ReplayStep
 * What the picture shows in one frame. `progress` says how far the messages have come, from 0 to 1.
 * @typedef {Omit<ReplayStep, "text"> & {progress: number, time?: TimeState | null}} Scene
 * The keys whose values the nodes show, and whether they show their logs.
 * @typedef {{keys: string[], showsLogs: boolean}} Focus
 */

/** The sender of a request in the ring. No node has this id. */
export const CLIENT = "a client";

/** How far a story looks back for copies that a link has dropped, or still holds. */
const LOOKBACK = 600e6;

/** @param {Message} message @param {string} label @param {string} tone @returns {Flight} */
export function flightOf({ from, to, fate }, label, tone) {
  return { from, to, fate, label, tone };
}

/** Returns what the picture shows while the messages of a step are in flight. @param {ReplayStep[]} steps @param {number} at @returns {Still} */
export function departureOf(steps, at) {
  return steps[at].departure ?? steps[at - 1] ?? steps[at];
}

/** Gives each step its departure, so that it keeps its causes when other steps are left out. @param {ReplayStep[]} steps @returns {ReplayStep[]} */
export function withDepartures(steps) {
  return steps.map((step, at) => ({ ...step, departure: departureOf(steps, at) }));
}

/** Returns sentences about the messages that did not arrive; nothing if all did. @param {{to: string, fate: string}[]} messages */
export function failures(messages) {
  const receivers = (/** @type {string} */ fate) => messages.filter((one) => one.fate === fate).map((one) => one.to);
  const parts = [...new Set(receivers("unheard"))].map((node) => say("{node} is not running.", { node }));

  const [lost, waiting] = [receivers("lost"), receivers("waiting")];
  if (lost.length === 1) parts.push(say("The network drops the message to {nodes}.", { nodes: lost[0] }));
  if (lost.length > 1) parts.push(say("The network drops the messages to {nodes}.", { nodes: names(lost) }));
  if (waiting.length === 1) parts.push(say("The message to {nodes} is still in flight.", { nodes: waiting[0] }));
  if (waiting.length > 1) parts.push(say("The messages to {nodes} are still in flight.", { nodes: names(waiting) }));

  return sentences(...parts);
}

/** Like `failures`, for messages that left in an earlier step. @param {Flight[]} flights */
export function lateFailures(flights) {
  const unheard = flights.filter(({ fate }) => fate === "unheard");
  const texts = unheard.map(({ from, to, label }) => say("The message from {from} ({label}) does not arrive, because {to} was not running.", { from, to, label }));

  return sentences(...texts, failures(flights.filter((flight) => !unheard.includes(flight))));
}

export class Story {
  /** @type {ReplayStep[]} */
  steps = [];
  /** The beats that have not run, in order. @type {{t: number, tell: () => void}[]} */
  beats = [];
  /** The times of the requests and the faults, in order. @type {number[]} */
  barriers = [];
  /** The messages that a step has told, or that need none. @type {Set<Message>} */
  told = new Set();
  /** The flights that stay on their links, by their messages. @type {Map<Message, Flight>} */
  resting = new Map();
  /** @type {Exchange[]} */
  exchanges = [];
  /** The writes for whose copies a leader may still wait. @type {PendingWrite[]} */
  pending = [];
  /** @type {ToldRequest[]} */
  requests = [];
  /** Whether the first refused vote gets a step, even if it changes nothing. */
  tellsRefusal = false;
  /** That of the next step. @type {Still | undefined} */
  departure;

  /** @param {Recording} recording @param {number} from @param {number} until @param {Focus} focus @param {Message[]} [waiting] */
  constructor(recording, from, until, focus, waiting) {
    this.recording = recording;
    this.store = recording.store;
    this.time = recording.time;
    this.waiting = waiting;
    this.from = from;
    this.until = until;
    this.focus = focus;
    this.mode = recording.header.cluster.mode;
    this.untoldViolations = recording.violations.filter(({ t }) => from < t && t <= until);
    this.history = new NodeHistory(recording, from, until);
    this.picture = new Picture(recording.at(from), this.history, focus.keys);
    /** The messages of the period, in the order in which they left. */
    this.messages = messagesOfPeriod(recording, from, until, waiting);

    // A recording begins a moment before the cluster lists its nodes.
    const [listed] = this.history.clusters;
    if (this.nodeCount === 0 && listed) this.picture.state.setCluster(listed.cluster);
    for (const [node, [{ view }]] of this.history.views) this.picture.takeView(node, view);

    for (const key of focus.keys) {
      const named = recording.operations.find((one) => one.invoked >= from && one.key === key)?.ended ?? from;
      for (const node of this.picture.state.views.keys()) this.picture.takeHeld(node, this.history.firstHeld(node, key, named));
    }
  }

  /** Returns the copies that left before the period, for each link. */
  earlierCopies() {
    const earlier = messagesOfPeriod(this.recording, this.time.after(this.from, -LOOKBACK), this.from - 1, this.waiting);
    const copies = earlier.filter((one) => one.type === "append" || one.writes);

    return Map.groupBy(copies, (one) => `${one.from} ${one.to}`).values();
  }

  get nodeCount() {
    return this.picture.state.cluster.nodes.length;
  }

  /** Plans a beat. Beats with the same time keep their order. @param {number} t @param {() => void} tell */
  plan(t, tell) {
    if (t <= this.until) this.beats.splice(firstWhere(this.beats, (beat) => beat.t > t), 0, { t, tell });
  }

  /** Plans a beat past which no step moves. @param {number} t @param {() => void} tell */
  planBarrier(t, tell) {
    if (t > this.until) return;

    this.barriers.splice(firstWhere(this.barriers, (barrier) => barrier > t), 0, t);
    this.plan(t, tell);
  }

  /** @param {number} t */
  nextBarrier(t) {
    return this.barriers.find((barrier) => barrier > t) ?? this.until;
  }

  /** Returns until when messages may share a step with one at `t`. @param {number} t @param {number} span */
  endOfStep(t, span) {
    return Math.min(this.time.together(t, span), this.nextBarrier(t));
  }

  /** Runs all beats, also those that a beat plans. @param {string} opening The sentence of the first step. */
  run(opening) {
    this.add(this.from, opening);

    for (let beat = this.beats.shift(); beat; beat = this.beats.shift()) beat.tell();
    return this.steps;
  }

  /** Lets the messages of the next step leave in the present picture, in which their sender has what it sends. */
  depart() {
    this.departure = this.pictureAt(this.steps[this.steps.length - 1].t);
  }

  /** Adds a step that ends in the present picture. @param {number} t @param {string} text @param {Flight[]} [flights] @param {Pick<ReplayStep, "topic" | "refusesVote" | "wins" | "candidacy">} [about] */
  add(t, text, flights = [], about = {}) {
    const before = this.steps.at(-1)?.t ?? this.from;
    const time = Math.max(t, before);

    // A message may outlive its sender, but does not leave a dead node.
    for (const flight of flights) {
      if (this.picture.state.condition(flight.from) === "killed") flight.wasUnderWay = true;
    }

    const shown = [...flights, ...this.restingFlights(flights)];
    const heartbeats = this.heartbeats(before, time, shown);

    this.steps.push({ ...this.pictureAt(time), ...about, text, flights: [...shown, ...heartbeats], departure: this.departure });
    this.departure = undefined;
  }

  /** Lets the last step last until the end of the period, whose state it shows. */
  end() {
    Object.assign(this.steps[this.steps.length - 1], this.pictureAt(this.until));
  }

  /** @param {number} t */
  pictureAt(t) {
    const state = this.picture.state.copy();
    state.time = this.recording.at(t).time;
    for (const [node, recorded] of this.recording.at(t).views) {
      const deadline = this.deadline(node, recorded, t);
      state.views.set(node, { ...this.picture.view(node), deadline, note: this.picture.note(node) });
    }
    return { t, state, struck: this.picture.stillStruck(), exchanges: this.exchanges };
  }

  /** Returns the messages that stay on their links. @param {Flight[]} moving @returns {Flight[]} */
  restingFlights(moving) {
    const resting = [...this.resting.values()].filter((flight) => !moving.includes(flight));
    return resting.map((flight) => ({ ...flight, wasUnderWay: true }));
  }

  /** Returns when the timeout of a node ends. A node may send in a new term before it records its view. @param {string} node @param {View} recorded @param {number} t */
  deadline(node, recorded, t) {
    const { term } = this.picture.view(node);
    const later = term > recorded.term ? this.history.next(node, t, (view) => view.term === term) : undefined;

    return (later?.view ?? recorded).deadline;
  }

  /** Returns a faint flight for each link that carried a heartbeat, and shows nothing else. @param {number} from @param {number} until @param {Flight[]} shown */
  heartbeats(from, until, shown) {
    const linkOf = (/** @type {{from: string, to: string}} */ one) => [one.from, one.to].sort().join();
    const { state } = this.picture;
    const isLed = (/** @type {Message} */ one) => state.condition(one.from) === "leader" && state.views.get(one.to)?.leader === one.from;
    const isShown = (/** @type {Message} */ one) => one.fate === "arrived" && isHeartbeat(one) && isLed(one) && this.isOpen(one);

    const byLink = Map.groupBy(this.messages.filter((one) => one.sent > from && one.sent <= until && isShown(one)), linkOf);
    for (const flight of shown) byLink.delete(linkOf(flight));

    return [...byLink.values()].map(([heartbeat]) => flightOf(heartbeat, "", "faint"));
  }

  /** Returns whether the picture lets a message through. A heartbeat just before a fault must not seem to pass it. @param {Message} message */
  isOpen({ from, to }) {
    const { state } = this.picture;
    return state.entries.get(to)?.state === "up" && linkFault(state.cluster.faults, from, to) !== "cut";
  }

  /** Returns whether a message needs a step of its own to arrive. @param {Message} message */
  isSlow({ from, to, sent, arrives, fate }) {
    if (fate === "lost") return false;
    if (fate === "unheard" && this.picture.state.entries.get(to)?.state === "up") return true;

    const isAhead = (/** @type {Message} */ one) => one.from === from && one.to === to && one.fate === "arrived" && one.sent < sent && one.arrives > sent;
    if (!this.time.runsAt(sent) && [...this.resting.keys()].some(isAhead)) return true;

    const isDelayed = this.time.between(sent, arrives) > VIEW_DELAY && linkFault(this.picture.state.cluster.faults, from, to) !== "";
    return isDelayed || arrives > this.nextBarrier(sent);
  }

  /** Returns the flight of a message. One that waits or is dropped stays on its link. @param {Message} message @param {string} label @param {string} tone */
  send(message, label, tone) {
    const flight = flightOf(message, label, tone);
    if (this.isSlow(message)) flight.fate = "waiting";

    this.forgetDropped((one) => one.from === message.from && one.to === message.to);
    if (["waiting", "lost"].includes(flight.fate)) this.resting.set(message, flight);
    return flight;
  }

  /** Returns the rest of the flight of a message that has waited. @param {Message} message @returns {Flight[]} */
  finish(message) {
    const flight = this.resting.get(message);
    this.resting.delete(message);

    return flight ? [{ ...flight, fate: message.fate, wasUnderWay: true }] : [];
  }

  /** Takes dropped messages off their links. @param {(flight: Flight) => boolean} isOld */
  forgetDropped(isOld) {
    for (const [message, flight] of this.resting) {
      if (flight.fate === "lost" && isOld(flight)) this.resting.delete(message);
    }
  }
}
