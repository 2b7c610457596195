// @ts-check
// Converts between the real time of the records and the time of the cluster, which a user can stop.
//
// While the time does not run, each moment of the recording is a mark. What a node does belongs to the next mark, and any
// other time to the last one.

import { firstWhere } from "../base/lists.js";

/** @import { Entry } from "./recording.js" */
/** @import { Message, Operation } from "./traffic.js" */

/**
 * @typedef {{number: number, isIdle: boolean, takesUs: number, leftUs: number, hold?: string, entries?: Entry[]}} Flight
 * @typedef {Message & Flight} Travelling
 * @typedef {{node: string, leftUs: number | null, isPaused: boolean}} NodeTimer
 * @typedef {{messages: Travelling[], held?: Travelling[], omitted: number, omittedHeld?: number}} Queue
 * @typedef {Queue & {pace: string, nowUs: number, timers: NodeTimer[]}} TimeState
 */

/** @param {TimeState | null} time @param {string} node */
export function timeLeft(time, node) {
  return time?.timers.find((timer) => timer.node === node)?.leftUs ?? null;
}

/** Returns the messages in flight, then the held ones. Heartbeats and other idle ones come last. @param {TimeState} time */
export function queueOf({ messages, held = [] }) {
  return [...messages, ...held].sort((one, other) => Number(one.isIdle) - Number(other.isIdle));
}

export class ClusterTime {
  /** `now` counts like the records until the first stop, and `nowUs` is what the cluster has said. */
  marks = [{ t: 0, now: 0, nowUs: 0, runs: true }];

  /** @param {number} t @param {TimeState} time */
  mark(t, { pace, nowUs }) {
    const last = this.marks[this.marks.length - 1];
    const passed = last.runs ? t - last.t : nowUs - last.nowUs;

    this.marks.push({ t, now: last.now + passed, nowUs, runs: pace === "running" });
  }

  /** Drops the marks that no moment from `t` on needs. @param {number} t */
  forget(t) {
    this.marks.splice(0, this.position(t));
  }

  /** @param {number} t */
  position(t) {
    return Math.max(0, firstWhere(this.marks, (mark) => mark.t > t) - 1);
  }

  /** @param {number} t */
  runsAt(t) {
    return this.marks[this.position(t)].runs;
  }

  /** Returns the mark since which the time has not run; undefined while it runs. */
  get stop() {
    return this.marks.at(this.marks.findLastIndex((mark) => mark.runs) + 1);
  }

  /** Returns the time that the cluster had reached at `t`. @param {number} t */
  reached(t) {
    const mark = this.marks[this.position(t)];
    return mark.runs ? mark.now + t - mark.t : mark.now;
  }

  /** Returns the time of the cluster for what a node did at `t`. @param {number} t */
  ofAction(t) {
    const next = this.marks[firstWhere(this.marks, (mark) => mark.t >= t)];
    return next && !this.runsAt(t) ? next.now : this.reached(t);
  }

  /** Like `ofAction`, but exact if the record names its virtual time. @param {number} t @param {number} [nowUs] */
  of(t, nowUs) {
    if (nowUs === undefined) return this.ofAction(t);

    const mark = this.marks[this.steppedPosition(t)];
    return mark.now + nowUs - mark.nowUs;
  }

  /** Returns the mark at which time had stopped for something that happened in a step. @param {number} t */
  stopBefore(t) {
    let position = this.steppedPosition(t);
    while (this.marks[position - 1]?.runs === false) position -= 1;

    return this.marks[position];
  }

  /** The mark of a stop is recorded a little after it. @param {number} t */
  steppedPosition(t) {
    const position = this.position(t);
    return this.marks[position].runs ? Math.min(position + 1, this.marks.length - 1) : position;
  }

  /** Returns how long an operation took in the cluster, or has taken by `end`. @param {Operation} operation @param {number} end */
  latency({ invoked, invokedUs, ended, endedUs }, end) {
    return this.of(ended ?? end, endedUs) - this.of(invoked, invokedUs);
  }

  /** Returns the time of the cluster between two actions. @param {number} from @param {number} to */
  between(from, to) {
    return this.ofAction(to) - this.ofAction(from);
  }

  /** Returns the last real time at which the cluster had not passed `now`. @param {number} now */
  realTime(now) {
    const later = firstWhere(this.marks, (mark) => mark.now > now);
    const mark = this.marks[Math.max(0, later - 1)];
    if (mark.runs) return mark.t + now - mark.now;

    return later < this.marks.length ? mark.t : Number.MAX_SAFE_INTEGER;
  }

  /** Returns the real time at which `span` has passed in the cluster. @param {number} t @param {number} span */
  after(t, span) {
    return this.realTime(this.ofAction(t) + span);
  }

  /** Returns until when things count as happening together with `t`. Two steps never do. @param {number} t @param {number} span */
  together(t, span) {
    return this.after(t, this.runsAt(t) ? span : 0);
  }
}
