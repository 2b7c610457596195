// @ts-check
// The buttons that stop the time of the cluster and step through it, and the report of each step.

import { byId, set, setText } from "../base/dom.js";
import { duration } from "../base/format.js";
import { store } from "../recording/store.js";
import { post } from "./access.js";
import { commandLine, report, reportFailure } from "./controls.js";

/** @import { Recording } from "../recording/recording.js" */

const SHORT_STEP_MS = 10;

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
    this.send({ do: "drop", message });
  }

  /** @param {string} node */
  expire(node) {
    this.send({ do: "expire", node });
  }

  /** @param {{do: string, message?: number, node?: string}} request */
  async send(request) {
    this.showPresent();
    report("");

    try {
      const { lines = [], passedUs } = await post("/api/time", request);
      const span = request.do === "step" ? `+${duration(passedUs)}` : "";
      setText(byId("time-report"), lines.join("\n") || span);
    } catch (error) {
      reportFailure(error);
    }
  }

  draw() {
    const { time } = this.recording.latest;
    byId("pace").hidden = !store.isBuiltIn;
    byId("time-hint").hidden = !time;
    byId("time-report").hidden = !time || byId("time-report").textContent === "";
    document.body.classList.toggle("stepping", time !== null);

    for (const [pace, id] of Object.entries(PACE_BUTTONS)) {
      set(byId(id), { "aria-pressed": String(pace === (time?.pace ?? "running")) });
    }
    setText(byId("time-command"), this.command(...(this.previewed ?? [time ? "step" : "stop"])));
  }
}
