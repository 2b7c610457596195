// The button that starts and stops the load. The cluster itself sends that load, so all pages and boards share it.

import { setText } from "../base/dom.js";
import { say } from "../base/words.js";
import { post } from "./access.js";

/** @import { Connection } from "./connection.js" */
/** @import { Controls } from "./controls.js" */

/** How often the page asks whether the load runs, in milliseconds. */
const LOAD_POLL = 1000;

export class LoadButton {
  isRunning = false;
  /** Counts the answers to clicks, so that an older poll cannot undo one. */
  changes = 0;

  /** @param {HTMLElement} button @param {Controls} controls */
  constructor(button, controls) {
    this.button = button;
    button.addEventListener("click", () => controls.perform(button.textContent ?? "", () => this.toggle()));
  }

  /** Keeps the button up to date, because another page or a board may start the load. @param {Connection} connection */
  async follow(connection) {
    for (;;) {
      await new Promise((resolve) => setTimeout(resolve, connection.isOpen ? LOAD_POLL : LOAD_POLL / 10));
      // A lesson hides the controls, and replaces its cluster often.
      if (connection.isOpen && !document.hidden && !document.body.classList.contains("in-lesson")) await this.poll();
    }
  }

  async poll() {
    const { changes } = this;
    const response = await fetch("/api/load").catch(() => null);
    const load = response?.ok ? await response.json().catch(() => null) : null;
    if (changes === this.changes) this.draw(load);
  }

  async toggle() {
    const load = await post("/api/load", { running: !this.isRunning });
    this.changes += 1;
    this.draw(load);
    return { ownNote: load.running ? say("the load sends 10 writes and 10 reads each second") : say("the load has stopped") };
  }

  /** @param {{running: boolean, refusal: string | null} | null} load Null if the cluster does not say. */
  draw(load) {
    this.isRunning = Boolean(load?.running);
    this.button.hidden = !load || Boolean(load.refusal);
    this.button.classList.toggle("running", this.isRunning);
    setText(this.button, this.isRunning ? say("Stop the load") : say("Start the load"));
  }
}
