// What a saved page shows in place of the controls: the result of the run, and the faults at the chosen moment.

import { html } from "../base/dom.js";
import { duration, plural } from "../base/format.js";
import { say } from "../base/words.js";
import { copy } from "./controls.js";

/** @import { Recording, State } from "../recording/recording.js" */

export class Summary {
  /** @param {Recording} recording @param {() => unknown} download */
  constructor(parent, recording, download) {
    this.parent = parent;
    this.recording = recording;
    this.faults = html("ul", { "aria-label": say("Active faults") });
    this.key = "";

    const button = html("button", { type: "button", click: download }, say("Download the recording"));
    parent.append(...this.heading(), this.faults, html("p", {}, button));
  }

  heading() {
    const { header, verdict } = this.recording;
    if (!verdict) {
      const nodes = plural(header.cluster.nodes.length, say("node"), say("nodes"));
      const text = say("{nodes}, recorded for {duration} until {time}", { nodes, duration: duration(this.recording.time.between(this.recording.first, header.now)), time: this.recording.clock(header.now, 0) });
      return [html("h2", { id: "selection" }, say("Saved recording")), html("p", {}, text)];
    }
    const facts = verdict.facts.map((fact) => html("li", {}, fact));
    const faults = verdict.faults?.map(({ at, ended, planned, effect }) => {
      const lasted = ended === null ? "" : duration(ended - at);
      return html("tr", {}, ...[this.recording.clock(at), lasted, planned, effect].map((text) => html("td", {}, text)));
    });
    const heads = ["at", "for", "planned", "effect"].map((text) => html("th", { scope: "col" }, text));
    const table = faults && html("details", {}, html("summary", {}, plural(faults.length, "planned fault")), html("table", {}, html("thead", {}, html("tr", {}, ...heads)), html("tbody", {}, ...faults)));
    const why = verdict.why.map((sentence) => html("p", {}, sentence));
    const command = html("button", { type: "button", class: "command", title: "Copy this command", click: () => copy(verdict.command) }, verdict.command);
    return [
      html("h2", { id: "selection" }, verdict.title),
      html("p", { class: `verdict ${verdict.tone}` }, verdict.text),
      ...why,
      html("ul", { class: "facts" }, ...facts),
      ...["drawing", "measured"].filter((name) => verdict[name]).map((name) => html("pre", { tabindex: 0, class: name }, verdict[name])),
      ...(table ? [table] : []),
      html("p", { class: "again" }, "Reproduce it:", command, html("small", {}, `cluster ${header.cluster.program}`)),
    ];
  }

  /** @param {State} state */
  draw(state) {
    const key = JSON.stringify(state.cluster.faults.map((fault) => fault.what));
    if (key === this.key) return;
    this.key = key;
    const rows = state.cluster.faults.map((fault) => html("li", {}, html("b", {}, fault.name), ` ${fault.what}`));
    this.faults.replaceChildren(...(rows.length > 0 ? rows : [html("li", { class: "none" }, say("No fault is active at this moment."))]));
  }
}
