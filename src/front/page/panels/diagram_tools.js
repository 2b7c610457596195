// @ts-check
// The button that opens the space-time diagram, and the buttons that take it out of the page: as an SVG file, or as the
// Mermaid text of `cluster save`. The cluster writes that text. A saved page and the card of a lesson have it already.

import { byId, download, html, onClick, set, setText } from "../base/dom.js";
import { say } from "../base/words.js";
import { svgFile } from "./diagram_export.js";

/** @import { Diagram } from "./diagram.js" */

/** @param {number | null} moment */
export async function fetchMermaid(moment) {
  const response = await fetch(moment === null ? "/api/diagram" : `/api/diagram?until=${Math.round(moment)}`);
  if (!response.ok) throw new Error(response.statusText);

  return response.text();
}

export class DiagramTools {
  isOpen = false;
  /** Whether the diagram should come into view once it is drawn. */
  isAwaited = false;
  status = html("span", { role: "status" });

  /** @param {Diagram} diagram @param {() => string | Promise<string>} mermaid */
  constructor(diagram, mermaid) {
    this.diagram = diagram;
    this.mermaid = mermaid;

    const button = (/** @type {string} */ label, /** @type {() => unknown} */ click) =>
      html("button", { type: "button", click }, label);
    const buttons = [
      button(say("Download SVG"), () => download("diagram.svg", "image/svg+xml", svgFile(diagram))),
      button(say("Copy Mermaid"), () => this.copy()),
      button(say("Go to the picture"), () => this.leave()),
    ];
    diagram.said.before(html("div", { class: "bar" }, ...buttons, this.status));

    onClick("show-diagram", () => this.open(!this.isOpen));
  }

  /** @param {boolean} isOpen */
  open(isOpen) {
    this.isOpen = isOpen;
    this.isAwaited = isOpen;

    set(byId("show-diagram"), { "aria-expanded": String(isOpen) });
    setText(this.status, "");
  }

  leave() {
    this.open(false);
    scrollTo(0, 0);
    byId("show-diagram").focus();
  }

  /** Call it after the diagram is drawn. @param {boolean} isOffered */
  draw(isOffered) {
    byId("show-diagram").hidden = !isOffered;
    if (!isOffered && this.isOpen) this.open(false);
    if (!this.isAwaited || this.diagram.parent.hidden) return;

    this.isAwaited = false;
    this.diagram.parent.scrollIntoView();
    this.diagram.area.focus({ preventScroll: true });
  }

  async copy() {
    const text = await Promise.resolve(this.mermaid()).catch(() => null);
    if (text === null) return setText(this.status, say("the cluster is not responding"));

    try {
      await navigator.clipboard.writeText(text);
      setText(this.status, say("copied"));
    } catch {
      download("diagram.mmd", "text/plain", text);
      setText(this.status, say("the browser refused the clipboard, so the text is in diagram.mmd"));
    }
  }
}
