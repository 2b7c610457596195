// @ts-check
// What the user has chosen to see: the present, a past moment or a replay, and the selected nodes.

import { byId } from "../base/dom.js";
import { frameLoop } from "../base/frame_loop.js";
import { Replay } from "./replay.js";
import { MIN_SPAN, Timeline } from "./timeline.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { Focus, ReplayStep } from "../story/story.js" */

export class Viewpoint {
  /** The moment that the page shows; null for the present. @type {number | null} */
  moment = null;
  /** @type {string[]} */
  selected = [];
  /** The moment and the visible time to which the page returns after a replay. */
  beforeReplay = { moment: /** @type {number | null} */ (null), span: 0, end: 0 };
  /** The start of the run that the page has drawn last. @type {number | undefined} */
  run;
  replay = new Replay(() => this.endReplay());

  /** @param {Recording} recording @param {() => number} present */
  constructor(recording, present) {
    this.recording = recording;
    this.present = present;
    this.timeline = new Timeline(byId("timeline"), recording, (t) => this.goTo(t));
  }

  /** Shows the first moment that has what happened at `t`; the present without one. @param {number | null} t */
  show(t) {
    this.goTo(t === null ? Infinity : this.recording.momentOf(t));
  }

  /** Shows the moment at a place of the timeline. After the present comes the live view again. @param {number} t */
  goTo(t) {
    this.endReplay();

    const isPresent = t >= this.present() - this.timeline.span / 500;
    this.moment = isPresent ? null : this.recording.momentAt(t);
    frameLoop.invalidate();
  }

  /** A moment belongs to one run, so the next run begins in the present. */
  followRun() {
    const { startedAt } = this.recording.header;

    if (startedAt !== (this.run ?? startedAt)) this.show(null);
    this.run = startedAt;
  }

  /** To select the same nodes again takes them out of the selection. @param {string[]} ids @param {boolean} isAdded */
  select(ids, isAdded) {
    const { selected } = this;
    const isKnown = ids.every((id) => selected.includes(id));

    if (!isAdded) this.selected = isKnown && ids.length === selected.length ? [] : ids;
    else if (isKnown) this.selected = selected.filter((id) => !ids.includes(id));
    else this.selected = [...new Set([...selected, ...ids])];
  }

  /** @param {{title: string, steps: ReplayStep[], focus: Focus}} story */
  startReplay({ title, steps, focus }) {
    const { timeline, moment } = this;
    this.beforeReplay = { moment, span: timeline.span, end: timeline.end };

    const length = Math.max(MIN_SPAN, steps[steps.length - 1].t - steps[0].t);
    timeline.span = length * 1.2;
    timeline.end = steps[0].t + length * 1.1;
    this.replay.open(title, steps, focus);
  }

  endReplay() {
    if (!this.replay.isOpen) return;

    this.replay.close();
    this.moment = this.beforeReplay.moment;
    this.timeline.span = this.beforeReplay.span;
    this.timeline.end = this.beforeReplay.end;
  }
}
