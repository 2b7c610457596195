// Plays the steps of an election, an operation or a lesson's experiment. Each step takes the same time, however short it
// really was. Playing stops at a step that decides a question.

import { byId, html, set, setText, withWholeNames } from "../base/dom.js";
import { frameLoop } from "../base/frame_loop.js";
import { say } from "../base/words.js";
import { isMoving } from "../picture/flights.js";
import { VIEW_DELAY } from "../recording/times.js";
import { departureOf } from "../story/story.js";

/** @import { Focus, ReplayStep, Scene } from "../story/story.js" */

/** How long a step lasts at normal speed, and how long its messages travel, in milliseconds. */
const STEP_TIME = 2500;
const FLIGHT_TIME = 1200;

/** A sentence with more letters needs a third line below the picture of a lesson. */
const LONG_SENTENCE = 165;

export const REDUCED_MOTION = matchMedia("(prefers-reduced-motion: reduce)");

export class Replay {
  /** None while no replay is open. @type {ReplayStep[]} */
  steps = [];
  at = 0;
  /** How long the step has been shown, in milliseconds at normal speed. */
  shown = 0;
  isPlaying = false;
  /** The time up to which `shown` is counted. */
  time = 0;
  /** @type {Focus} */
  focus = { keys: [], showsLogs: false };
  /** Whether the messages of the deciding step have arrived. */
  hasDecided = false;

  /** @param {() => void} leave Returns to the usual page. */
  constructor(leave) {
    this.leave = leave;
    byId("step-back").addEventListener("click", () => this.step(-1));
    byId("step-on").addEventListener("click", () => this.step(1));
    byId("play").addEventListener("click", () => this.toggle());
    byId("leave-replay").addEventListener("click", leave);
    REDUCED_MOTION.addEventListener("change", () => frameLoop.invalidate());
    // The timeline and the nodes use the same keys while no replay is open.
    addEventListener("keydown", (event) => this.press(event), { capture: true });
  }

  get isOpen() {
    return this.steps.length > 0;
  }

  /** Whether the replay goes on without the user. */
  get needsFrames() {
    return this.isOpen && (this.isPlaying || this.shown < FLIGHT_TIME);
  }

  /** @param {string} title @param {ReplayStep[]} steps @param {Focus} focus */
  open(title, steps, focus) {
    [this.steps, this.focus, this.hasDecided] = [steps, focus, false];
    setText(byId("replay-title"), title);
    document.body.classList.add("replaying");

    this.play(!REDUCED_MOTION.matches);
    this.go(0);
    byId(REDUCED_MOTION.matches ? "step-on" : "play").focus({ preventScroll: true });
  }

  close() {
    this.steps = [];
    document.body.classList.remove("replaying");
  }

  /** @param {number} at */
  go(at) {
    [this.at, this.shown, this.time] = [at, 0, performance.now()];
    frameLoop.invalidate();

    byId("sentence").replaceChildren(withWholeNames(this.steps[at].text));
    byId("sentence").classList.toggle("long", this.steps[at].text.length > LONG_SENTENCE);
    setText(byId("step-count"), say("step {step} of {steps}", { step: at + 1, steps: this.steps.length }));
    set(byId("step-back"), { "aria-disabled": at === 0 && "true" });
    set(byId("step-on"), { "aria-disabled": at === this.steps.length - 1 && "true" });

    const earlier = this.steps.slice(Math.max(0, at - 3), at).reverse();
    byId("earlier-steps").replaceChildren(...earlier.map(({ text }) => html("li", {}, text)));
  }

  /** @param {number} direction */
  step(direction) {
    this.play(false);
    if (this.steps[this.at + direction]) this.go(this.at + direction);
  }

  /** @param {boolean} isPlaying */
  play(isPlaying) {
    this.isPlaying = isPlaying;
    setText(byId("play"), isPlaying ? "Pause" : say("Play"));
  }

  toggle() {
    // A lesson has no such button with reduced motion, and the space bar then steps.
    if (!byId("play").checkVisibility()) return this.step(1);

    this.play(!this.isPlaying);
    if (this.isPlaying && this.shown >= FLIGHT_TIME) this.go((this.at + 1) % this.steps.length);
  }

  /** Shows the end of the deciding step. */
  skip() {
    this.play(false);
    this.go(this.decidingStep);
    this.shown = FLIGHT_TIME;
  }

  /** The last step decides if no other does. */
  get decidingStep() {
    const at = this.steps.findIndex((step) => step.decides);
    return at < 0 ? this.steps.length - 1 : at;
  }

  /** @param {number} direction */
  changeSpeed(direction) {
    const speed = byId("speed");
    speed.selectedIndex = Math.max(0, Math.min(speed.length - 1, speed.selectedIndex + direction));
  }

  /** @param {any} event */
  press(event) {
    if (!this.isOpen || event.ctrlKey || event.metaKey || event.altKey || event.target.matches("input, select, .node")) return;
    // The space bar presses a button that has the focus.
    if (event.key === " " && event.target.matches("button")) return;
    const action = {
      " ": () => this.toggle(),
      ArrowLeft: () => this.step(-1),
      ArrowRight: () => this.step(1),
      "+": () => this.changeSpeed(1),
      "-": () => this.changeSpeed(-1),
      // In a lesson, Escape only ends a selection: to leave would give the answer away.
      Escape: document.body.classList.contains("in-lesson") ? null : this.leave,
    }[event.key];
    if (!action) return;
    action();
    event.preventDefault();
    event.stopPropagation();
  }

  /**
   * Moves on to the frame at `time`, and returns what it shows. The messages of a paused step still reach their end.
   * @param {number} time
   * @returns {Scene}
   */
  advance(time) {
    // A hidden page gets no frames, and must not skip steps when it returns.
    this.shown += Math.max(0, Math.min(200, time - this.time)) * Number(byId("speed").value);
    this.time = time;
    if (this.isPlaying && this.shown >= STEP_TIME) {
      if (this.at + 1 < this.steps.length) this.go(this.at + 1);
      else this.play(false);
    }

    const step = this.steps[this.at];
    const before = this.steps[this.at - 1] ?? step;
    const takesTime = step.flights.some(isMoving) || step.t - before.t > VIEW_DELAY;
    const progress = REDUCED_MOTION.matches || !takesTime ? 1 : Math.min(1, this.shown / FLIGHT_TIME);

    if (progress === 1 && this.at >= this.decidingStep) this.hasDecided = true;
    if (progress === 1 && step.decides && this.isPlaying) this.stopAtEnd();

    // Nothing that a message brings may appear before it arrives.
    const { state, struck, exchanges } = progress < 1 ? departureOf(this.steps, this.at) : step;
    return { t: before.t + progress * (step.t - before.t), state, flights: step.flights, progress, struck, exchanges };
  }

  /** Pauses, so that "Play" goes on with the next step. */
  stopAtEnd() {
    this.play(false);
    this.shown = FLIGHT_TIME;
  }
}
