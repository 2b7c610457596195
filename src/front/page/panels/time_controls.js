// @ts-check
// The buttons that stop the time of the cluster and step through it. The list of events shows the report of each step.

import { byId, set, setText } from "../base/dom.js";
import { say } from "../base/words.js";
import { store } from "../recording/store.js";
import { describeTravelling } from "../story/travelling.js";
import { post } from "./access.js";
import { commandLine, report, reportFailure } from "./controls.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { ReportedStep, StepItem } from "../recording/steps.js" */

const SHORT_STEP_MS = 10;
const MAX_REPORTED_STEPS = 200;

const PACE_BUTTONS = { stopped: "time-stop", slow: "time-slow", running: "time-run" };

/** A reader of the Raft paper ends two timers, and expects a split vote. @param {StepItem[]} items */
function splitVoteHint(items) {
  if (!store.isRaft || !items.some(({ refusal }) => refusal === "hears-leader")) return undefined;

  return say("A node that has just heard from a leader refuses to vote. To see a split vote, start with: {command}", {
    command: "\ncluster up --raft --nodes 4 --no-pre-vote --no-check-quorum",
  });
}

export class TimeControls {
  /** The user's latest steps, in order. @type {ReportedStep[]} */
  steps = [];
  /** The words of the command whose button has the pointer or the focus. @type {string[] | null} */
  previewed = null;

  /** @param {Recording} recording @param {() => void} showPresent */
  constructor(recording, showPresent) {
    this.recording = recording;
    this.showPresent = showPresent;

    for (const verb of ["stop", "step", "slow", "run"]) this.connect(`time-${verb}`, [verb], { do: verb });
    this.connect("time-short", ["step", `${SHORT_STEP_MS}ms`], { do: "step", forUs: SHORT_STEP_MS * 1000 });
  }

  /** @param {string} id @param {string[]} words @param {{do: string, forUs?: number}} request */
  connect(id, words, request) {
    const preview = () => (this.previewed = words);
    set(byId(id), { click: () => this.send(request), focus: preview, pointerenter: preview });
  }

  /** @param {...string} words */
  command(...words) {
    return commandLine(this.recording.header.cluster.name, "time", ...words);
  }

  /** What a click does to a message. @returns {"drop" | "deliver"} */
  get messageAction() {
    return byId("message-action").value;
  }

  /** Drops or delivers a message. @param {number} message */
  actOn(message) {
    const chosen = this.recording.latest.time?.messages.find(({ number }) => number === message);
    if (!chosen) return;

    const values = { from: chosen.from, to: chosen.to, content: describeTravelling(chosen).label };
    const done = {
      drop: say("you dropped the message from {from} to {to}: {content}", values),
      deliver: say("you delivered the message from {from} to {to}: {content}", values),
    };
    this.send({ do: this.messageAction, message }, done[this.messageAction]);
  }

  /** @param {string} node */
  expire(node) {
    this.send({ do: "expire", node });
  }

  /** @param {{do: string, message?: number, node?: string}} request @param {string} [done] Its line in the list of steps. */
  async send(request, done) {
    this.showPresent();
    report("");

    try {
      const since = this.recording.last;
      const answer = await post("/api/time", request);
      this.addStep(since, answer, done);
    } catch (error) {
      reportFailure(error);
    }
  }

  /** @param {number} since @param {any} answer @param {string} [done] */
  addStep(since, { sentences = [], changes, passedUs, time }, done) {
    const items = changes.flatMap((/** @type {{items: StepItem[]}} */ change) => change.items);
    const step = {
      since,
      beganUs: time.nowUs - passedUs,
      endedUs: time.nowUs,
      sentences: done ? [{ afterUs: 0, text: done }, ...sentences] : sentences,
      items,
      hint: splitVoteHint(items),
    };
    if (step.sentences.length === 0) return;

    this.steps = [...this.steps, step].slice(-MAX_REPORTED_STEPS);
    byId("events").scrollTop = 0;
  }

  endStepping() {
    // The other buttons disappear.
    if (byId("pace").contains(document.activeElement)) byId("time-stop").focus();
  }

  draw() {
    const { time } = this.recording.latest;
    byId("pace").hidden = !store.isBuiltIn;
    byId("time-hint").hidden = !time;
    if (!time && document.body.classList.contains("stepping")) this.endStepping();
    document.body.classList.toggle("stepping", time !== null);

    for (const [pace, id] of Object.entries(PACE_BUTTONS)) {
      set(byId(id), { "aria-pressed": String(pace === (time?.pace ?? "running")) });
    }
    setText(byId("time-command"), this.command(...(this.previewed ?? [time ? "step" : "stop"])));
  }
}
