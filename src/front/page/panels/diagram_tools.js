// @ts-check
// Gets the diagrams that the cluster has made, and takes one out of the page: as an SVG file, or as the Mermaid text of
// `cluster save`. A saved page and the card of a lesson have theirs already.

import { byId, download, html, onClick, set, setText } from "../base/dom.js";
import { frameLoop } from "../base/frame_loop.js";
import { say } from "../base/words.js";
import { svgFile } from "./diagram_export.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { Diagram } from "./diagram.js" */
/** @import { Outline } from "./diagram_outline.js" */

/** @typedef {{mermaid: string, outline: Outline}} Drawings */

/** The period on the screen is short already, so it omits nothing. */
const ARROWS_ON_SCREEN = 2000;

/** The milliseconds between two requests for that period. */
const OUTLINE_PAUSE = 300;

/** @param {string} path */
async function fetchDiagram(path) {
  const response = await fetch(path);
  if (!response.ok) throw new Error(response.statusText);

  return response;
}

export class Outlines {
  /** The diagrams of a saved recording. @type {(Drawings & {screen: Outline}) | null} */
  saved = null;
  /** @type {Outline | null} */
  shown = null;
  key = "";
  /** A heartbeat is recorded after its effect, so each change needs a second request. */
  requestsLeft = 0;
  isAsking = false;

  /** @param {Recording} recording */
  constructor(recording) {
    this.recording = recording;
  }

  /** Returns the last outline that has arrived, and asks for a newer one if there is news. @param {number} t */
  around(t) {
    if (this.saved) return this.saved.screen;

    const { from, to, version } = this.recording.windowAround(t);
    const key = `${this.recording.header.startedAt} ${from} ${version}`;
    if (key !== this.key) [this.key, this.requestsLeft] = [key, 2];

    if (this.requestsLeft > 0 && !this.isAsking) this.ask(`from=${from}&until=${to}&arrows=${ARROWS_ON_SCREEN}`);
    return this.shown;
  }

  /** Keeps the last outline if the cluster has ended. @param {string} query */
  async ask(query) {
    this.isAsking = true;
    this.requestsLeft -= 1;

    const text = fetchDiagram(`/api/outline?${query}`).then((response) => response.text());
    const received = await text.catch(() => null);
    if (received && received !== JSON.stringify(this.shown)) this.shown = JSON.parse(received);
    frameLoop.invalidate();

    // The next drawing asks again if there has been news meanwhile.
    await new Promise((resolve) => setTimeout(resolve, OUTLINE_PAUSE));
    this.isAsking = false;
    frameLoop.invalidate();
  }

  /** Returns the diagram of `cluster save`. @param {number | null} moment @returns {Promise<Drawings>} */
  async upTo(moment) {
    if (this.saved) return this.saved;

    const query = moment === null ? "" : `?until=${Math.round(moment)}`;
    const [text, json] = await Promise.all(["diagram", "outline"].map((form) => fetchDiagram(`/api/${form}${query}`)));
    return { mermaid: await text.text(), outline: await json.json() };
  }
}

export class DiagramTools {
  isOpen = false;
  /** Whether the diagram should come into view once it is drawn. */
  isAwaited = false;
  status = html("span", { role: "status" });

  /** @param {Diagram} diagram @param {() => Promise<Drawings>} drawings */
  constructor(diagram, drawings) {
    this.diagram = diagram;
    this.drawings = drawings;

    const button = (/** @type {string} */ label, /** @type {() => unknown} */ click) =>
      html("button", { type: "button", click }, label);
    const buttons = [
      button(say("Download SVG"), () => this.downloadSvg()),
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

  /** Without a cluster, the file has what the page shows. */
  async downloadSvg() {
    const drawings = this.diagram.isOutlined ? await this.drawings().catch(() => null) : null;

    download("diagram.svg", "image/svg+xml", svgFile(this.diagram, drawings?.outline ?? null));
  }

  async copy() {
    const text = (await this.drawings().catch(() => null))?.mermaid;
    if (!text) return setText(this.status, say("the cluster is not responding"));

    try {
      await navigator.clipboard.writeText(text);
      setText(this.status, say("copied"));
    } catch {
      download("diagram.mmd", "text/plain", text);
      setText(this.status, say("the browser refused the clipboard, so the text is in diagram.mmd"));
    }
  }
}
