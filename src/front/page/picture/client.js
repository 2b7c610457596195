// Draws the client below the nodes, with its last requests and their answers.

import { html, svg } from "../base/dom.js";
import { say } from "../base/words.js";
import { CLIENT_HEIGHT, EXCHANGE_HEIGHT, EXCHANGES_FRAME } from "./frame.js";
import { boxAround } from "./labels.js";

/** @import { Exchange } from "../story/story.js" */
/** @import { Frame } from "./frame.js" */
/** @import { Box, Places } from "./places.js" */

const FIGURE_WIDTH = 116;

/** A head and shoulders. */
const PERSON = "M-42 -11a5 5 0 0 1 0 10a5 5 0 0 1 0 -10M-51 11a9 9 0 0 1 18 0Z";

/** Returns the place of the client's figure. It stands below the line of a partition, because it reaches both sides. @param {Frame} frame @param {Places["borders"]} borders @returns {Box} */
export function clientBox({ width, height, strip }, borders) {
  const x = borders.length === 1 ? borders[0][0][0] : width / 2;
  return boxAround([x, height - strip + CLIENT_HEIGHT / 2], { width: FIGURE_WIDTH, height: CLIENT_HEIGHT });
}

/** @param {Exchange} exchange */
function exchangeRow({ request, node, answer, tone }) {
  const reply = answer === null ? html("i", {}, say("waits …")) : html("b", { class: tone }, answer);
  return html("div", { class: "exchange" }, html("span", { class: "request" }, request), html("span", {}, `→ ${node}`), reply);
}

export class ClientFigure {
  group = svg("g", { class: "client" });
  key = "";

  /** @param {Frame} frame @param {Box | undefined} box @param {Exchange[]} exchanges */
  draw(frame, box, exchanges) {
    const key = JSON.stringify([frame, box, exchanges]);
    if (key === this.key) return;
    this.key = key;
    if (!box) return this.group.replaceChildren();

    const { x, y, width, height } = box;
    const body = svg("rect", { x: -width / 2, y: -height / 2, width, height, rx: 8 });
    const place = `translate(${x + width / 2} ${y + height / 2})`;
    const figure = svg("g", { class: "writer", transform: place }, body, svg("path", { d: PERSON }), svg("text", { x: 12, y: 7 }, "client"));

    const rows = html("div", { class: "exchanges" }, ...exchanges.slice(-frame.exchanges).map(exchangeRow));
    const reach = Math.min(x + width / 2, frame.width - x - width / 2);
    const list = svg("foreignObject", { x: x + width / 2 - reach, y: y + height - 1, width: 2 * reach, height: frame.exchanges * EXCHANGE_HEIGHT + EXCHANGES_FRAME }, rows);
    this.group.replaceChildren(list, figure);
  }
}
