// @ts-check
// The buttons and keys of the timeline: they jump from event to event, zoom, and start a replay.

import { byId, onClick, setText } from "../base/dom.js";
import { say } from "../base/words.js";
import { store } from "../recording/store.js";
import { electionStory, operationNear, operationStory } from "../story/stories.js";
import { report } from "./controls.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { Viewpoint } from "./viewpoint.js" */

/** The events to which the user can jump, by their kind. @type {Record<string, string[]>} */
const LANDMARKS = { election: ["leader"], fault: ["killed", "crashed"], loss: ["lost"] };

/** Returns the times of all events of a kind, in order. @param {Recording} recording @param {string} kind @returns {number[]} */
function timesOf({ told, events, faults, verdict, violations }, kind) {
  if (kind === "event") return told.map((/** @type {{t: number}} */ one) => one.t);
  if (kind === "violation") return verdict?.at ? [verdict.at] : violations.map((one) => one.t);

  const times = events.filter((one) => LANDMARKS[kind].includes(one.event)).map((one) => one.t);
  if (kind === "fault") times.push(...faults.map((one) => one.from));
  return times.sort((one, other) => one - other);
}

export class TimeBar {
  /** @param {Viewpoint} viewpoint */
  constructor(viewpoint) {
    const { timeline, recording } = viewpoint;
    this.viewpoint = viewpoint;
    this.recording = recording;

    onClick("earlier", () => this.jump(-1));
    onClick("later", () => this.jump(1));
    onClick("replay-election", () => this.replayElection());
    onClick("replay-write", () => this.replayOperation());
    onClick("as-table", () => byId("periods").replaceChildren(...timeline.rows()));
    onClick("wider", () => timeline.zoom(2));
    onClick("closer", () => timeline.zoom(0.5));
    timeline.canvas.addEventListener("keydown", this.press.bind(this));
  }

  /** @param {KeyboardEvent} event */
  press(event) {
    const { viewpoint } = this;
    const action = {
      ArrowLeft: () => this.jump(-1),
      ArrowRight: () => this.jump(1),
      Home: () => viewpoint.goTo(this.recording.first),
      End: () => viewpoint.show(null),
      Escape: () => viewpoint.show(null),
      "+": () => viewpoint.timeline.zoom(0.5),
      "-": () => viewpoint.timeline.zoom(2),
    }[event.key];
    if (!action) return;

    action();
    event.preventDefault();
  }

  /** Shows the event of the chosen kind before or after the moment that is shown. @param {number} direction */
  jump(direction) {
    const { viewpoint, recording } = this;
    const t = viewpoint.moment ?? viewpoint.present();
    const kind = byId("kind").value;
    const times = timesOf(recording, kind).map((one) => recording.momentOf(one));
    const found = direction > 0 ? times.find((one) => one > t) : times.findLast((one) => one < t);

    viewpoint.endReplay();
    if (found !== undefined) viewpoint.moment = found;
    else if (direction < 0) report(say("the recording has no earlier {kind}", { kind: say(kind) }));
    else if (kind === "event") viewpoint.show(null);
    else report(say("the recording has no later {kind}", { kind: say(kind) }));
  }

  /** The moment whose election and operation the buttons replay. */
  get chosen() {
    const { replay, beforeReplay, moment } = this.viewpoint;
    return (replay.isOpen ? beforeReplay.moment : moment) ?? Infinity;
  }

  election() {
    const elections = this.recording.events.filter((one) => one.event === "leader");
    return elections.findLast((one) => one.t <= this.chosen) ?? elections[0];
  }

  operation() {
    return store.hasValues ? operationNear(this.recording, this.chosen) : undefined;
  }

  replayElection() {
    const elected = this.election();

    this.viewpoint.endReplay();
    if (elected) this.viewpoint.startReplay(electionStory(this.recording, elected));
  }

  replayOperation() {
    const operation = this.operation();

    this.viewpoint.endReplay();
    if (operation) this.viewpoint.startReplay(operationStory(this.recording, operation));
  }

  draw() {
    const operation = this.operation();

    byId("kind").querySelector("[value=violation]").hidden = timesOf(this.recording, "violation").length === 0;
    byId("replay-election").hidden = !this.election();
    byId("replay-write").hidden = !operation;
    setText(byId("replay-write"), operation?.call === "get" ? say("Replay the read") : say("Replay the write"));
  }
}
