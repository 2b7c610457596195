// @ts-check
// The buttons and keys that stop the time of the cluster, step through it, and go back and forward.
// The recording brings the lines of each step.

import { byId, onClick, set, setText } from "../base/dom.js";
import { say, sayReason } from "../base/words.js";
import { queueOf } from "../recording/cluster_time.js";
import { store } from "../recording/store.js";
import { post } from "./access.js";
import { ActionHistory, noWayBackText, undoneText } from "./action_history.js";
import { ownCommand, report, reportFailure } from "./controls.js";

/** @import { Recording } from "../recording/recording.js" */

const SHORT_STEP_MS = 10;

/** The page's step also ends when entries are sent, so that the user can drop them. */
const STEP_WORDS = ["step", "--stop-at-entries"];

/** Where the user types letters. */
const TEXT_FIELDS = "input:not([type]), #kind, dialog";

const PACE_BUTTONS = { stopped: "time-stop", slow: "time-slow", running: "time-run" };

/** The keys of `cluster watch`. @type {Record<string, string | undefined>} */
const KEY_BUTTONS = { s: "time-step", b: "time-back", f: "time-forward" };

/**
 * A step that has given up leaves no line in the recording, so only its report says what it has waited for.
 * @param {{sentences?: {afterUs: number, text: string}[], changes: unknown[], events?: unknown[], passedUs: number, isUnfinished: boolean}} step
 */
function stepRemark({ sentences = [], changes, events = [], passedUs, isUnfinished }) {
  if (changes.length + events.length > 0 && !isUnfinished) return "";

  const last = sentences.filter(({ afterUs }) => afterUs === passedUs);
  return last.map(({ text }) => text).join(" — ");
}

/** The list of actions has all commands of a long way. @param {string[]} commands */
function listedCommands(commands) {
  return commands.length <= 2 ? commands.join("; ") : say("{count} commands", { count: commands.length });
}

/** Asks whether to return from running time to an action. @param {number} number */
function confirmGoingBack(number) {
  return confirmDiscard(
    number === 0 ? say("Go back to the start?") : say("Go back to the moment after action {number}?", { number }),
    say("Time has run since then. Going back discards all later writes, and “Forward” cannot bring them back."),
    say("Discard and go back"),
  );
}

/** @param {number} undone */
function confirmStep(undone) {
  return confirmDiscard(
    say("Discard {actions}?", { actions: undoneText(undone) }),
    say("A step is a new action, and replaces all that is undone. To continue the earlier run, use “Forward”."),
    say("Discard and step"),
  );
}

/** @param {string} question @param {string} consequence @param {string} label @returns {Promise<boolean>} */
function confirmDiscard(question, consequence, label) {
  const dialog = byId("discard");

  setText(byId("discard-title"), question);
  setText(byId("discard-text"), consequence);
  setText(byId("discard-yes"), label);
  dialog.returnValue = "";
  dialog.showModal();

  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.returnValue === "discard"), { once: true });
  });
}

/** @param {KeyboardEvent} event */
function pressButtonOfKey(event) {
  const id = KEY_BUTTONS[event.key];
  const hasModifier = event.ctrlKey || event.metaKey || event.altKey || event.shiftKey;
  const isElsewhere = /** @type {Element} */ (event.target).closest(TEXT_FIELDS);
  if (!id || hasModifier || event.repeat || isElsewhere || !byId("pace").checkVisibility()) return;

  event.preventDefault();
  byId(id).click();
}

export class TimeControls {
  /** The words of the command whose button has the pointer or the focus. @type {string[] | null} */
  previewed = null;

  /** A click waits for the one before it, because a cluster that is being replaced would refuse it. */
  lastClick = Promise.resolve();

  /** @param {Recording} recording @param {() => void} showPresent */
  constructor(recording, showPresent) {
    this.recording = recording;
    this.showPresent = showPresent;
    this.history = new ActionHistory(recording, (number) => this.inTurn(() => this.goTo(number)));

    for (const verb of ["stop", "slow", "run"]) this.connect(`time-${verb}`, [verb], () => this.send({ do: verb }));
    this.connect("time-step", STEP_WORDS, () => this.send({ do: "step", stopsAtEntries: true }));
    this.connect("time-short", ["step", `${SHORT_STEP_MS}ms`], () =>
      this.send({ do: "step", forUs: SHORT_STEP_MS * 1000 }),
    );
    this.connect("time-back", ["back"], () => this.inTurn(() => this.goBack()));
    this.connect("time-forward", ["forward"], () => this.inTurn(() => this.goForward()));

    onClick("discard-yes", () => byId("discard").close("discard"));
    onClick("discard-no", () => byId("discard").close());
    addEventListener("keydown", pressButtonOfKey);
  }

  /** @param {string} id @param {string[]} words @param {() => unknown} click */
  connect(id, words, click) {
    const preview = () => (this.previewed = words);
    set(byId(id), { click, focus: preview, pointerenter: preview });
  }

  /** @param {() => Promise<void>} change */
  inTurn(change) {
    this.showPresent();
    this.lastClick = this.lastClick.then(change).catch(reportFailure);
  }

  async goBack() {
    const { history } = this;
    await history.refresh();

    const { known, refusal } = history;
    if (refusal) return report(`${noWayBackText(refusal)} ${refusal.up}`);
    if (known?.hasTimeRun) return this.goTo(known.present);
    if (known?.present === 0) return report(say("this is the start of the run"));

    return this.undo({});
  }

  async goForward() {
    await this.history.refresh();
    return this.history.undone > 0 ? this.redo({}) : report(say("there is no undone action"));
  }

  /** Goes to the moment after an action. @param {number} number */
  async goTo(number) {
    await this.history.refresh();
    const { known } = this.history;
    if (!known) return;

    if (known.hasTimeRun && !(await confirmGoingBack(number))) return;
    if (known.hasTimeRun || number < known.present) await this.undo({ to: number });
    else if (number > known.present) await this.redo({ actions: number - known.present });
  }

  /** @param {{to?: number}} request */
  async undo(request) {
    report(`${say("Go back")} …`);
    const { undone, divergence } = await post("/api/time/back", request);
    await this.history.refresh();

    if (divergence) report(sayReason(divergence), true);
    else if (undone.length === 0) report(say("{label}: done", { label: say("Go back") }));
    else report(say("undone: {commands}", { commands: listedCommands(undone) }));
  }

  /** @param {{actions?: number}} request */
  async redo(request) {
    report(`${say("Forward")} …`);
    const { redone, divergence } = await post("/api/time/forward", request);
    await this.history.refresh();

    if (divergence) report(sayReason(divergence), true);
    else report(say("redone: {commands}", { commands: listedCommands(redone) }));
    byId("events").scrollTop = 0;
  }

  /** @param {...string} words */
  command(...words) {
    return ownCommand("time", ...words);
  }

  /** What a click does to a message. @returns {"drop" | "deliver"} */
  get messageAction() {
    return byId("message-action").value;
  }

  /** Drops or delivers a message. @param {number} message */
  actOn(message) {
    const { time } = this.recording.latest;
    const chosen = time && queueOf(time).find(({ number }) => number === message);
    if (!chosen) return;

    const values = { from: chosen.from, to: chosen.to, content: chosen.text };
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

  /** @param {{do: string, message?: number, node?: string, forUs?: number, stopsAtEntries?: boolean}} request @param {string} [done] Confirms the click. */
  send(request, done) {
    this.inTurn(async () => {
      // "Step" stands beside "Forward".
      const { undone } = this.history;
      if (request.do === "step" && undone > 0 && !(await confirmStep(undone))) return;

      report("");
      const answer = await post("/api/time", request);
      if (undone > 0) await this.history.refresh();

      report(done ?? stepRemark(answer));
      byId("events").scrollTop = 0;
    });
  }

  /**
   * While a repeatable run is stopped, no button comes or goes. Otherwise "Step" could slide under a pointer that
   * clicks "Forward" again and again, and replace the undone actions.
   */
  offerButtons() {
    const { known, canGoBack, undone } = this.history;
    const isWalking = known !== null && !known.hasTimeRun;

    byId("time-stop").hidden = isWalking;
    byId("time-back").hidden = known === null;
    byId("time-forward").hidden = !isWalking;
    set(byId("time-back"), { "aria-disabled": !canGoBack && "true" });
    set(byId("time-forward"), { "aria-disabled": undone === 0 && "true" });
  }

  /** Moves the focus from a button that has just disappeared to the first one. @param {Element | null} focused */
  keepFocus(focused) {
    if (!focused || !byId("pace").contains(focused) || focused.checkVisibility()) return;

    byId(byId("time-stop").hidden ? "time-step" : "time-stop").focus();
  }

  /** Returns the command beside the buttons. One that would fail gives way to the usual one. */
  shownCommand() {
    const { known, canGoBack, undone } = this.history;
    const usual = this.recording.latest.time ? STEP_WORDS : ["stop"];
    const [verb] = this.previewed ?? usual;
    const wouldFail = (verb === "back" && !canGoBack) || (verb === "forward" && undone === 0);

    if (verb === "back" && known?.hasTimeRun) return this.command(verb, "--to", String(known.present));
    return this.command(...(wouldFail ? usual : (this.previewed ?? usual)));
  }

  /** @param {boolean} showsAll Whether the user has asked for more controls. */
  draw(showsAll) {
    const { time } = this.recording.latest;
    const focused = document.activeElement;
    byId("pace").hidden = !store.isBuiltIn;
    document.body.classList.toggle("stepping", time !== null);

    this.history.follow(showsAll && store.isBuiltIn);
    this.history.draw(showsAll);
    this.offerButtons();
    this.keepFocus(focused);

    for (const [pace, id] of Object.entries(PACE_BUTTONS)) {
      set(byId(id), { "aria-pressed": String(pace === (time?.pace ?? "running")) });
    }
    setText(byId("time-command"), this.shownCommand());
  }
}
