// @ts-check
// The actions of a repeatable run: asks the control server for them, lists them, and downloads them as a script.
// Only a run whose time has been stopped can be repeatable. In any other, the page asks only to say why it is not.

import { byId, commandText, download, html, onClick, set, setText } from "../base/dom.js";
import { plural } from "../base/format.js";
import { frameLoop } from "../base/frame_loop.js";
import { say } from "../base/words.js";
import { get } from "./access.js";
import { ownCommand, report, reportFailure } from "./controls.js";

/** @import { Recording } from "../recording/recording.js" */

/**
 * The response of `GET /api/history`, and that of its refusal.
 * @typedef {{number: number, commands: string[]}} Action
 * @typedef {{actions: Action[], present: number, hasTimeRun: boolean}} RunHistory
 * @typedef {{reason: string, up: string}} NoWayBack
 */

/** The effects of an action can reach the page before the action is in the history. So it asks again after this many milliseconds. */
const RECHECK_DELAY = 400;

/** @param {NoWayBack} refusal */
export function noWayBackText({ reason }) {
  /** @type {Record<string, string | undefined>} */
  const reasons = {
    "not-of-up": say("“cluster up” has not started this run"),
    "began-running": say("this run began with running time"),
    "data-directory": say("this run keeps its data in a directory"),
    "time-ran": say("time has run"),
    "members-changed": say("the members of the cluster have changed"),
    "client-fault": say("this run has had a client fault"),
    "disk-fault": say("this run has had a disk fault"),
    trigger: say("this run has had a trigger"),
    "real-timeout": say("a real timeout has interfered with a step"),
    "too-long": say("this run has too many actions"),
  };
  const why = reasons[reason] ?? say("this run is not repeatable");
  const down = ownCommand("down");

  return say("You cannot go back, because {why}. For a run in which you can, type “{down}”, then:", { why, down });
}

/** @param {number} count */
export function undoneText(count) {
  return plural(count, say("undone action"), say("undone actions"));
}

/** Returns how many undone actions a new one has replaced. Neither going back nor forward changes the list. @param {RunHistory} before @param {RunHistory} now */
function countDiscarded(before, now) {
  const [earlier, later] = [before, now].map(({ actions }) => JSON.stringify(actions.map((one) => one.commands)));

  return earlier !== later ? before.actions.length - before.present : 0;
}

export class ActionHistory {
  /** Null unless the run is repeatable. @type {RunHistory | null} */
  known = null;
  /** A refusal holds for the rest of a run. @type {NoWayBack | null} */
  refusal = null;
  /** Whether this run has had a history, so that the user would miss it. */
  wasKnown = false;
  /** The start of the run, and its state, for which the page has last asked. */
  asked = { run: 0, state: "" };
  isAsking = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  recheck;
  drawn = "";

  /** @param {Recording} recording @param {(number: number) => void} goTo */
  constructor(recording, goTo) {
    this.recording = recording;
    this.goTo = goTo;
    onClick("download-script", () => this.downloadScript().catch(reportFailure));
    new ResizeObserver(() => this.scrollToPresent()).observe(byId("actions"));
  }

  get canGoBack() {
    return this.known !== null && (this.known.hasTimeRun || this.known.present > 0);
  }

  /** How many actions "Forward" can do again. */
  get undone() {
    return this.known && !this.known.hasTimeRun ? this.known.actions.length - this.known.present : 0;
  }

  async downloadScript() {
    const { script } = await get("/api/script");

    download("lab.sh", "text/x-shellscript", script);

    // The script starts a cluster, so it must take the place of this one.
    const { name } = this.recording.header.cluster;
    const command = `${ownCommand("down")}; ${name === "default" ? "" : `CLUSTER_NAME=${name} `}sh lab.sh`;
    report(say("to repeat this run, type: {command}", { command }));
  }

  /** Keeps what it knows if the cluster does not answer, as while it goes back. */
  async refresh() {
    try {
      this.learn(await get("/api/history"));
      this.refusal = null;
      this.wasKnown = true;
    } catch (/** @type {any} */ error) {
      const { reason, up } = error.fields ?? {};
      if (!up) return;

      this.known = null;
      this.refusal = { reason, up };
    } finally {
      frameLoop.invalidate();
    }
  }

  /** Says what the latest action has discarded, wherever the user has done it. @param {RunHistory} known */
  learn(known) {
    if (JSON.stringify(known) === JSON.stringify(this.known)) return;

    const count = this.known && this.wasKnown ? countDiscarded(this.known, known) : 0;
    setText(byId("discarded"), count > 0 ? say("discarded {actions}", { actions: undoneText(count) }) : "");
    this.known = known;
  }

  /** Asks again if the recording shows a change. While time runs, only a fault or a new member can end the history. @param {boolean} showsAll */
  async follow(showsAll) {
    const { header, latest, last, time } = this.recording;
    const { nodes, faults } = latest.cluster;
    const state =
      latest.time?.pace === "stopped" ? String(last) : `${latest.time?.pace} ${JSON.stringify([nodes, faults])}`;
    const hasStopped = time.marks.some((mark) => !mark.runs);

    if (this.asked.run !== header.startedAt) this.beginRun(header.startedAt, hasStopped);

    // A lesson stops the time for each experiment, and shows no actions.
    const isWanted = (hasStopped || showsAll) && !document.body.classList.contains("in-lesson");
    if (!isWanted || this.refusal || this.isAsking || state === this.asked.state) return;

    this.asked.state = state;
    this.isAsking = true;
    clearTimeout(this.recheck);
    await this.refresh();

    this.isAsking = false;
    if (!this.refusal) this.recheck = setTimeout(() => this.refresh(), RECHECK_DELAY);
  }

  /** Going back begins a run, too. The list then stays until the new one arrives. @param {number} run @param {boolean} hasStopped */
  beginRun(run, hasStopped) {
    this.asked = { run, state: "" };
    this.refusal = null;
    this.wasKnown = false;
    if (!hasStopped) this.known = null;
  }

  /** @param {boolean} showsAll Also explains a refusal to a user who has never stopped the time. */
  draw(showsAll) {
    const isStepping = this.recording.latest.time !== null;
    const refusal = isStepping || this.wasKnown || showsAll ? this.refusal : null;

    const key = JSON.stringify([this.known, refusal]);
    if (key === this.drawn) return;
    this.drawn = key;

    document.body.classList.toggle("with-history", this.known !== null);
    if (this.known) this.list(this.known);

    byId("no-way-back").hidden = !refusal;
    if (refusal) byId("no-way-back").replaceChildren(noWayBackText(refusal), " ", commandText(refusal.up));
  }

  /** @param {RunHistory} known */
  list(known) {
    const list = byId("actions");
    const hadFocus = list.contains(document.activeElement);
    const start = { number: 0, commands: [say("the start")] };
    const rows = [start, ...known.actions].map((action) => this.row(action, known));

    list.replaceChildren(...rows);
    setText(byId("history-note"), known.hasTimeRun ? say("time has run since") : "");
    byId("download-script").hidden = known.hasTimeRun;

    if (hadFocus) rows[known.present].firstChild.focus({ preventScroll: true });
    this.scrollToPresent();
  }

  /** Shows the present action, the next one, and the one before it if that has room. */
  scrollToPresent() {
    const list = byId("actions");
    const present = list.children[this.known?.present ?? 0];
    if (!present) return;

    const before = present.previousElementSibling ?? present;
    const next = present.nextElementSibling ?? present;
    const hasRoom = next.offsetTop + next.offsetHeight - before.offsetTop <= list.clientHeight;
    list.scrollTop = (hasRoom ? before : present).offsetTop;
  }

  /** @param {Action} action @param {RunHistory} known */
  row({ number, commands }, { present, hasTimeRun }) {
    const isUndone = number > present;
    const text = number === 0 ? html("span", {}, commands[0]) : commandText(commands.join("; "));
    const mark = isUndone ? [html("small", {}, say("undone"))] : [];

    // The list scrolls after a click, so the second half of a double click would hit another action.
    const click = (/** @type {MouseEvent} */ event) => event.detail <= 1 && this.goTo(number);
    const button = html("button", { type: "button", click }, html("b", {}, String(number)), " ", text, " ", ...mark);
    set(button, {
      title: say("Go to this moment"),
      "aria-current": number === present && "step",
      disabled: isUndone && hasTimeRun && "",
    });

    return html("li", { class: isUndone && "undone" }, button);
  }
}
