// @ts-check
// The buttons that stop the time of the cluster and step through it, and the report of each step.

import { byId, html, set, setText } from "../base/dom.js";
import { duration } from "../base/format.js";
import { say } from "../base/words.js";
import { store } from "../recording/store.js";
import { describeTravelling } from "../story/travelling.js";
import { post } from "./access.js";
import { commandLine, report, reportFailure } from "./controls.js";

/** @import { Recording } from "../recording/recording.js" */

const SHORT_STEP_MS = 10;
const MAX_REPORTED_STEPS = 200;

const PACE_BUTTONS = { stopped: "time-stop", slow: "time-slow", running: "time-run" };

export class TimeControls {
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

  /** @param {number} message */
  drop(message) {
    const dropped = this.recording.latest.time?.messages.find(({ number }) => number === message);
    if (!dropped) return;

    const { from, to } = dropped;
    const content = describeTravelling(dropped).label;
    this.send(
      { do: "drop", message },
      say("you dropped the message from {from} to {to}: {content}", { from, to, content }),
    );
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
      const { lines = [], passedUs } = await post("/api/time", request);
      const span = request.do === "step" ? `+${duration(passedUs)}` : "";
      this.addStep([done, ...(lines.length > 0 ? lines : [span])].filter(Boolean));
    } catch (error) {
      reportFailure(error);
    }
  }

  /** The newest step stands first, like the newest event. @param {string[]} lines */
  addStep(lines) {
    if (lines.length === 0) return;

    const list = byId("time-report");
    list.prepend(html("div", {}, ...lines.map((line) => html("p", {}, line))));
    list.children[MAX_REPORTED_STEPS]?.remove();
    list.scrollTop = 0;
  }

  /** @param {boolean} isStepping */
  drawSteps(isStepping) {
    const list = byId("time-report");
    if (!isStepping && !list.hidden) list.replaceChildren();

    list.hidden = !isStepping || list.childElementCount === 0;
    byId("more-steps").hidden = list.hidden || list.scrollTop + list.clientHeight >= list.scrollHeight - 2;
  }

  draw() {
    const { time } = this.recording.latest;
    byId("pace").hidden = !store.isBuiltIn;
    byId("time-hint").hidden = !time;
    this.drawSteps(time !== null);
    document.body.classList.toggle("stepping", time !== null);

    for (const [pace, id] of Object.entries(PACE_BUTTONS)) {
      set(byId(id), { "aria-pressed": String(pace === (time?.pace ?? "running")) });
    }
    setText(byId("time-command"), this.command(...(this.previewed ?? [time ? "step" : "stop"])));
  }
}
