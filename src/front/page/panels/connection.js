// @ts-check
// Receives the recording of a running cluster while the page is visible, and connects again when the cluster is back.

import { frameLoop } from "../base/frame_loop.js";
import { store } from "../recording/store.js";
import { readRecording, Refusal } from "./access.js";

/** @import { Recording } from "../recording/recording.js" */

/** How much of the past a new page asks for, in seconds. */
const PAST = 1800;

/** The page shows the cluster this much late, so that an update has arrived before it is due. */
const DELAY = 80_000;

const RETRY = 1000;

export class Connection {
  isOpen = false;
  /** The page has all records up to this time. An update brings its messages last, so `recording.last` is ahead of it. */
  received = 0;
  /** The recording's time minus the browser's. */
  offset = -Infinity;

  /** @param {Recording} recording */
  constructor(recording) {
    this.recording = recording;
  }

  now() {
    if (!this.isOpen) return this.recording.last;
    return Math.max(this.recording.first, performance.now() * 1000 + this.offset - DELAY);
  }

  /** Returns only if the server refuses the first request. @param {() => boolean} isAwaited Whether a cluster will start soon. */
  async follow(isAwaited) {
    for (;;) {
      if (document.hidden) {
        await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
        continue;
      }

      const stream = new AbortController();
      const failure = await this.read(stream).catch((error) => error);

      // A cluster that has had a recording refuses it only while it replays actions.
      if (failure instanceof Refusal && !this.recording.header) return failure;

      // The next card may belong to another cluster, so its replay must wait for the next connection.
      this.received = 0;
      if (stream.signal.aborted) continue;

      // After `time back`, the next cluster is there at once.
      const isSoonBack = this.isOpen || isAwaited();
      if (this.isOpen) frameLoop.invalidate();
      this.isOpen = false;
      this.offset = -Infinity;
      await new Promise((resolve) => setTimeout(resolve, isSoonBack ? RETRY / 10 : RETRY));
    }
  }

  /** @param {AbortController} stream */
  async read(stream) {
    const { recording } = this;
    const stop = () => stream.abort();

    const add = (/** @type {string} */ line) => {
      if (stream.signal.aborted) return;

      const run = recording.header?.startedAt;
      recording.add(line);

      // This is another run of the cluster, so the next request asks for it from its start.
      if (run !== undefined && run !== recording.header.startedAt) stop();
    };

    const query = recording.last > 0 ? `after=${recording.last}` : `last=${PAST}`;
    document.addEventListener("visibilitychange", stop);
    try {
      await readRecording(query, stream.signal, add, this.noteUpdate.bind(this));
    } finally {
      document.removeEventListener("visibilitychange", stop);
    }
  }

  /** @param {boolean} isComplete */
  noteUpdate(isComplete) {
    const { last, segments, header } = this.recording;
    this.received = isComplete ? last : Math.min(this.received, last);
    this.isOpen = true;

    // An idle engine adds no records, so its last one may be old.
    const now = Math.max(last, segments.length > 0 && store.isBuiltIn ? 0 : header.now);
    this.offset = Math.max(this.offset - 50, now - performance.now() * 1000);
    frameLoop.invalidate();
  }
}
