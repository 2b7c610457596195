// @ts-check
// Gives each moment of a trace its height. Heights keep the order of events, but not the scale of time: a
// busy millisecond is tall, and a quiet time becomes a bar that says what it contains. While time is stopped, only
// virtual time counts.

import { duration, NUMBERS } from "../base/format.js";
import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { Message, Operation } from "../recording/traffic.js" */

/**
 * What needs room at a moment: the `lines` of each sentence, and the texts of `calls`. `now` is the time of the cluster.
 * @typedef {{lines: number[], calls: number, now: number}} Moment
 * @typedef {{t: number, now: number, y: number}} Stop
 */

/** The height of a message's usual delay, and the smallest and largest distance between two moments. */
const HOP = 30;
const LEAST_STEP = 2;
const MOST_STEP = 44;

/** Quiet time becomes a bar after this many usual delays. */
const MAX_QUIET_DELAYS = 12;

/** The height of a bar, and the room above and below it. */
export const BAR_HEIGHT = 20;
const BAR_MARGIN = 10;

/** The width of the time axis, and of a letter. */
export const AXIS_WIDTH = 92;
export const LETTER = 6.6;

export const MANY_MESSAGES = 20_000;

/** A live cluster delivers a message almost at once, but writes take longer. */
export const LIVE_DELAY = 2000;

/** A line of the story: the width of a letter, the letters that padding and wrapping cost, and its height. The gap follows a sentence. */
const STORY_LETTER = 7;
const UNUSED_LETTERS = 7;
const LINE_HEIGHT = 19;
const SENTENCE_GAP = 11;
export const CALL_HEIGHT = 15;

export const STORY_WIDTH = { least: 230, most: 350 };

/** Returns the operations that are drawn. Of a long run, the recording has only the last messages. @param {{operations: Operation[], messages: Message[]}} run */
export function drawnOperations({ operations, messages }) {
  if (messages.length < MANY_MESSAGES) return operations;

  const first = messages.reduce((first, one) => Math.min(first, one.sent), Infinity);
  return operations.filter((one) => one.invoked >= first);
}

/** @param {Message[]} messages */
export function usualDelay(messages) {
  const arrived = messages.filter((one) => one.fate === "arrived" && one.arrives > one.sent);
  const delays = arrived.map(
    ({ sent, arrives, sentUs = NaN, arrivesUs = NaN }) => arrivesUs - sentUs || arrives - sent,
  );

  delays.sort((one, other) => one - other);
  return Math.max(1, delays[delays.length >> 1] ?? 1000);
}

/** Returns what needs room at each moment, in order. @param {any} run @param {Recording} recording @param {number} storyWidth */
function momentsOf(run, { verdict, time }, storyWidth) {
  /** @type {Map<number, Moment>} */
  const moments = new Map();

  /** @param {number} t @param {number} [nowUs] */
  const at = (t, nowUs) => {
    const moment = moments.get(t) ?? { lines: [], calls: 0, now: time.of(t, nowUs) };

    moments.set(t, moment);
    return moment;
  };

  const lineLength = Math.floor(storyWidth / STORY_LETTER) - UNUSED_LETTERS;
  for (const { t, nowUs, event, text } of run.story) {
    // The broken promise is in bold letters.
    const letters = text.length + 10;
    at(t, nowUs).lines.push(Math.ceil(letters / (event === "broken" ? lineLength - 5 : lineLength)));
  }
  for (const { invoked, ended } of drawnOperations(run)) {
    at(invoked).calls += 1;
    if (ended !== null) at(Math.min(ended, run.to));
  }
  for (const { sent, sentUs, arrives, arrivesUs } of run.messages) {
    at(sent, sentUs);
    if (arrives <= run.to) at(arrives, arrivesUs);
  }
  for (const mark of run.marks) at(mark.at);
  if (verdict?.at) at(verdict.at);
  at(run.to);

  return [...moments].sort(([one], [other]) => one - other);
}

export class TimeScale {
  /** @type {Stop[]} */
  stops = [];
  /** @type {{top: number, text: string}[]} */
  bars = [];
  /** The top of each sentence of the story. @type {number[]} */
  sentences = [];
  height = 0;

  /** @param {any} run @param {Recording} recording */
  constructor(run, recording, storyWidth = STORY_WIDTH.most) {
    this.run = run;
    this.completeFrom = Math.max(recording.completeFrom, recording.idleFrom);
    this.delay = Math.max(recording.header.startedAt > 0 ? LIVE_DELAY : 1, usualDelay(run.messages));

    this.place(momentsOf(run, recording, storyWidth));
  }

  /** @param {[number, Moment][]} moments */
  place(moments) {
    let [y, textEnd, callEnd] = [20, 0, 0];

    for (const [t, { lines, calls, now }] of moments) {
      const before = this.stops.at(-1);
      if (before) y += this.distance(before, t, now);

      if (lines.length > 0) textEnd = y = Math.max(y, textEnd);
      for (const count of lines) {
        this.sentences.push(textEnd);
        textEnd += count * LINE_HEIGHT + SENTENCE_GAP;
      }

      if (calls > 0) {
        y = Math.max(y, callEnd);
        callEnd = y + calls * CALL_HEIGHT;
      }
      this.stops.push({ t, now, y });
    }
    this.height = Math.max(y + 40, textEnd + 20);
  }

  /** Returns the distance between two neighbouring moments, and adds a bar if much time has passed. @param {Stop} before @param {number} t @param {number} now */
  distance(before, t, now) {
    const passed = now - before.now;
    if (passed <= MAX_QUIET_DELAYS * this.delay)
      return Math.max(LEAST_STEP, Math.min(MOST_STEP, (passed / this.delay) * HOP));

    this.bars.push({ top: before.y + BAR_MARGIN, text: this.barText(before.t, t, passed) });
    return BAR_HEIGHT + 2 * BAR_MARGIN;
  }

  /** Claims only what the recording shows. @param {number} from @param {number} to @param {number} passed */
  barText(from, to, passed) {
    const { heartbeats } = this.run;
    const count = (/** @type {number[]} */ times) =>
      firstWhere(times, (t) => t >= to) - firstWhere(times, (t) => t > from);

    const time = duration(passed);
    if (from < this.completeFrom) return say("{time} later", { time });

    const [sent, lost] = [count(heartbeats.sent), count(heartbeats.lost)];
    const values = { time, sent: NUMBERS.format(sent), lost: NUMBERS.format(lost) };

    if (sent === 0) return say("{time} in which nothing happens", values);
    if (lost === 0) return say("{time}: only heartbeats and their answers ({sent})", values);
    return say("{time}: only heartbeats and their answers ({sent}, of which {lost} did not arrive)", values);
  }

  /** @param {number} t */
  y(t) {
    const next = firstWhere(this.stops, (stop) => stop.t >= t);
    const [before, after] = [this.stops[next - 1], this.stops[next]];
    if (!after) return before.y;
    if (!before || after.t === t) return after.y;

    return before.y + ((t - before.t) / (after.t - before.t)) * (after.y - before.y);
  }
}
