// @ts-check
// Draws the client. Its figure is the lowest part of the drawing, and stands on the box with its last requests.

import { byId, html, svg } from "../base/dom.js";
import { say } from "../base/words.js";
import { store } from "../recording/store.js";
import { boxAround } from "./labels.js";

/** @import { Exchange } from "../story/story.js" */
/** @import { Frame } from "./frame.js" */
/** @import { Border, Box } from "./places.js" */

const FIGURE = { width: 116, height: 30 };

/** A head and shoulders. */
const PERSON = "M-42 -11a5 5 0 0 1 0 10a5 5 0 0 1 0 -10M-51 11a9 9 0 0 1 18 0Z";

/** The client stands below the line of a partition, because it reaches both sides. @param {Frame} frame @param {Border[]} borders */
export function clientBox({ width, height }, borders) {
  const x = borders.length === 1 ? (borders[0][0][0] + borders[0][1][0]) / 2 : width / 2;
  return boxAround([x, height - FIGURE.height / 2], FIGURE);
}

/** @param {Box} box @returns {SVGElement} */
export function clientFigure({ x, y, width, height }) {
  // The edge of the drawing cuts off the lower corners.
  const body = svg("rect", { x: -width / 2, y: -height / 2, width, height: height + 8, rx: 8 });
  const transform = `translate(${x + width / 2} ${y + height / 2})`;

  return svg(
    "g",
    { class: "writer", transform },
    body,
    svg("path", { d: PERSON }),
    svg("text", { x: 12, y: 7 }, say("client")),
  );
}

/** @param {Exchange} exchange @param {boolean} isStopped */
function exchangeRow({ request, node, answer, tone }, isStopped) {
  const reply =
    answer === null
      ? html("i", {}, isStopped ? say("waiting for a step …") : say("waiting …"))
      : html("b", { class: tone }, answer);
  const mark = answer !== null && tone === "stale" ? [" ", html("mark", {}, `⚠ ${say("stale")}`)] : [];
  const cells = [
    html("span", { class: "request" }, request),
    html("span", {}, `→ ${node}`),
    html("span", {}, reply, ...mark),
  ];

  return html("div", { class: "exchange" }, ...cells);
}

export class ExchangeList {
  key = "";

  /** @param {Exchange[]} exchanges @param {number} rows The list keeps this height, so that the picture does not jump. @param {boolean} isStopped */
  draw(exchanges, rows, isStopped) {
    const shown = exchanges.slice(-rows);
    const key = JSON.stringify([shown, rows, isStopped, store.hasClient]);
    if (key === this.key) return;
    this.key = key;

    const content =
      shown.length > 0 ? shown.map((one) => exchangeRow(one, isStopped)) : [html("p", {}, say("no request"))];
    byId("client").hidden = !store.hasClient;
    byId("exchanges").style.height = `${rows}lh`;
    byId("exchanges").replaceChildren(...content);
  }
}
