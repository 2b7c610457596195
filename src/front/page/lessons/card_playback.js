// Decides what the picture shows during a card: the present before the experiment, a still picture while the experiment
// runs at full speed, and then its replay. The card may tell the result once the replay has reached the deciding step.

import { say } from "../base/words.js";
import { cardSteps, focusOf } from "../story/stories.js";

/** @import { OwnRequest } from "../panels/own_request.js" */
/** @import { Viewpoint } from "../panels/viewpoint.js" */
/** @import { Focus, ReplayStep, Scene } from "../story/story.js" */
/** @import { Card, LessonState } from "./sources.js" */

/** Returns the student's answer if the card had shown its result before a reload. @param {Card} card @returns {{prediction: number | null} | null} */
export function earlierAnswer({ progress, began }) {
  return history.state?.card === `${progress} ${began}` ? history.state : null;
}

export class CardPlayback {
  /** @type {Card | null} */
  card = null;
  /** Tells the cards apart, and a card before its experiment from the same card after it. */
  key = "";
  /** The steps of the card; null until its replay has begun. @type {ReplayStep[] | null} */
  steps = null;
  /** Whether the picture stands still, so that it does not give the result away. */
  isHeld = false;
  /** What the picture showed when the student began the experiment. `card.began` is exact, but comes later. */
  clicked = 0;
  /** @type {"before" | "running" | "playing" | "decided"} */
  phase = "before";
  /** @type {Focus | null} */
  focus = null;

  /** @param {Viewpoint} viewpoint */
  constructor(viewpoint) {
    this.viewpoint = viewpoint;
    this.recording = viewpoint.recording;
    this.replay = viewpoint.replay;
  }

  /** The moment at which the picture stands still; null if it does not. */
  get stillAt() {
    return this.isHeld && this.card ? Math.max(this.clicked, this.card.began) : null;
  }

  /** Whether the card must still hide its result. */
  get hidesResult() {
    return this.phase === "running" || this.phase === "playing";
  }

  /** @param {LessonState} state */
  follow({ title, card, awaits }) {
    const hasBegun = Boolean(card?.hasAction) && awaits !== "action";
    const key = `${title} ${card?.number} ${hasBegun}`;
    this.card = card;
    if (key === this.key) return;

    if (this.steps) this.viewpoint.endReplay();
    if (!hasBegun) this.clicked = 0;
    if (!hasBegun) history.replaceState(null, "");
    [this.key, this.steps, this.isHeld] = [key, null, hasBegun];
    this.phase = hasBegun ? "running" : "before";
  }

  /** Stops the picture, because the student begins the experiment. */
  hold() {
    [this.clicked, this.isHeld] = [this.viewpoint.present(), true];
  }

  /** Returns to the present, because the student changes the cluster. */
  release() {
    this.isHeld = false;
  }

  /**
   * Limits a picture to the keys of the card, and to the student's own requests: the checks of a lesson read the nodes, too.
   * @param {{scene: Scene, focus: Focus}} picture
   * @param {OwnRequest[]} own
   */
  narrow({ scene, focus }, own) {
    if (!this.focus) return { scene, focus };

    const exchanges = scene.exchanges.filter(({ invoked }) => own.some(({ operation }) => operation?.invoked === invoked));
    const keys = new Set([...own.slice(-1).map(({ request }) => request.key), ...this.focus.keys]);
    return { scene: { ...scene, exchanges }, focus: { ...this.focus, keys: [...keys] } };
  }

  /** Runs in each frame. @param {number} received The recording is complete up to this time. */
  advance(received) {
    const { card } = this;
    this.focus = card ? focusOf(this.recording, card) : null;

    if (this.phase === "running" && card?.next) {
      if (!card.recorded) this.skip();
      else if (received >= card.recorded.ended) this.begin(card);
    }
  }

  /** A student who has closed the replay wants the result, too. */
  noteDecision() {
    if (this.phase !== "playing" || (this.replay.isOpen && !this.replay.hasDecided)) return;

    const { progress, began, prediction } = /** @type {Card} */ (this.card);
    history.replaceState({ card: `${progress} ${began}`, prediction }, "");
    this.phase = "decided";
  }

  /** @param {Card} card */
  begin(card) {
    [this.phase, this.isHeld] = ["playing", false];
    this.steps = cardSteps(this.recording, card);
    this.play();
    if (earlierAnswer(card)) this.skip();
  }

  /** Plays the steps from their beginning. */
  play() {
    this.viewpoint.endReplay();
    if (this.steps && this.focus) this.viewpoint.startReplay({ title: say("The experiment in slow motion"), steps: this.steps, focus: this.focus });
  }

  /** Goes to the deciding step. If the recording has not come, the card tells its result without a replay. */
  skip() {
    if (this.replay.isOpen) this.replay.skip();
    [this.phase, this.isHeld] = ["playing", false];
  }
}
