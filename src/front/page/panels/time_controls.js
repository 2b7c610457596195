// @ts-check
// The buttons that stop the time of the cluster, step through it, and go back.
// The recording brings the lines of each step.

import { byId, set, setText } from "../base/dom.js";
import { say, sayReason } from "../base/words.js";
import { store } from "../recording/store.js";
import { describeTravelling } from "../story/travelling.js";
import { post } from "./access.js";
import { commandLine, report, reportFailure } from "./controls.js";

/** @import { Recording } from "../recording/recording.js" */

const SHORT_STEP_MS = 10;

const PACE_BUTTONS = { stopped: "time-stop", slow: "time-slow", running: "time-run" };

/**
 * A step that has given up leaves no line in the recording, so only its report says what it has waited for.
 * @param {{sentences?: {afterUs: number, text: string}[], changes: unknown[], events?: unknown[], passedUs: number, isUnfinished: boolean}} step
 */
function stepRemark({ sentences = [], changes, events = [], passedUs, isUnfinished }) {
  if (changes.length + events.length > 0 && !isUnfinished) return "";

  const last = sentences.filter(({ afterUs }) => afterUs === passedUs);
  return last.map(({ text }) => text).join(" — ");
}

export class TimeControls {
  /** The words of the command whose button has the pointer or the focus. @type {string[] | null} */
  previewed = null;

  /** A click waits for the replay before it, because the cluster that is being replaced would refuse it. */
  goingBack = Promise.resolve();

  /** @param {Recording} recording @param {() => void} showPresent */
  constructor(recording, showPresent) {
    this.recording = recording;
    this.showPresent = showPresent;

    for (const verb of ["stop", "step", "slow", "run"])
      this.connect(`time-${verb}`, [verb], () => this.send({ do: verb }));
    this.connect("time-short", ["step", `${SHORT_STEP_MS}ms`], () =>
      this.send({ do: "step", forUs: SHORT_STEP_MS * 1000 }),
    );
    this.connect("time-back", ["back"], () => (this.goingBack = this.goingBack.then(() => this.goBack())));
  }

  /** @param {string} id @param {string[]} words @param {() => unknown} click */
  connect(id, words, click) {
    const preview = () => (this.previewed = words);
    set(byId(id), { click, focus: preview, pointerenter: preview });
  }

  async goBack() {
    this.showPresent();
    report(`${say("Go back")} …`);

    try {
      const { undone, divergence } = await post("/api/time/back", {});
      if (divergence) report(sayReason(divergence), true);
      else report(say("undone: {commands}", { commands: undone.join("; ") }));
    } catch (error) {
      reportFailure(error);
    }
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
    const { messages = [], held = [] } = this.recording.latest.time ?? {};
    const chosen = [...messages, ...held].find(({ number }) => number === message);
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

  /** @param {{do: string, message?: number, node?: string, forUs?: number}} request @param {string} [done] Confirms the click. */
  async send(request, done) {
    this.showPresent();
    report("");

    try {
      const answer = await post("/api/time", request);
      report(done ?? stepRemark(answer));
      byId("events").scrollTop = 0;
    } catch (error) {
      reportFailure(error);
    }
  }

  endStepping() {
    // The other buttons disappear.
    if (byId("pace").contains(document.activeElement)) byId("time-stop").focus();
  }

  /**
   * "Go back" takes the place of "Stop time", so that "Step" stays under the pointer after its first click.
   * @param {boolean} canGoBack
   */
  offerGoingBack(canGoBack) {
    const [shown, hidden] = canGoBack ? ["time-back", "time-stop"] : ["time-stop", "time-back"];
    if (document.activeElement === byId(hidden)) byId("time-step").focus();

    byId(shown).hidden = false;
    byId(hidden).hidden = true;
  }

  draw() {
    const { time } = this.recording.latest;
    byId("pace").hidden = !store.isBuiltIn;
    byId("time-hint").hidden = !time;
    this.offerGoingBack(time?.canGoBack ?? false);
    if (!time && document.body.classList.contains("stepping")) this.endStepping();
    document.body.classList.toggle("stepping", time !== null);

    for (const [pace, id] of Object.entries(PACE_BUTTONS)) {
      set(byId(id), { "aria-pressed": String(pace === (time?.pace ?? "running")) });
    }
    setText(byId("time-command"), this.command(...(this.previewed ?? [time ? "step" : "stop"])));
  }
}
