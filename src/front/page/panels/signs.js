// The legend of the ring, the logs and the timeline. The diagram of messages has its own.

import { html, svg } from "../base/dom.js";
import { store } from "../recording/store.js";

/** Returns the parts of the legend. The signs have the classes of the real ones, so they look the same. */
export function signs() {
  const picture = (...parts) => svg("svg", { width: 56, height: 28, viewBox: "-28 -14 56 28" }, ...parts);
  const node = (condition, ...parts) => picture(svg("g", { class: condition }, svg("circle", { class: "body", r: 10 }), ...parts));
  const line = (kind, ...parts) => picture(svg("g", { class: "link" }, svg("line", { class: kind, x1: -24, x2: 24 }), ...parts));
  const message = (tone, state, text) => picture(svg("g", { class: `flight ${tone}` }, svg("g", { class: `token ${state}` }, svg("rect", { x: -20, y: -11, width: 40, height: 22, rx: 11 }), svg("text", { y: 4.5, "font-size": 14 }, text))));
  const sample = (classes, text = "") => html("span", { class: `sample ${classes}` }, text);
  const ring = [
    [node("leader"), "leader, with a crown"],
    [node("leader old"), "old leader: another node has a higher term"],
    [node("candidate"), "candidate, or a node that only asks for pre-votes"],
    [node("follower", svg("circle", { class: "arc", r: 11, pathLength: 100, "stroke-dasharray": "65 100" })), "follower; the arc is the rest of its election timeout"],
    [node("killed", svg("path", { class: "cross", d: "M-6 -6L6 6M6 -6L-6 6" })), "dead; without the cross, paused or silent"],
    [line("follows", svg("path", { class: "tip", d: "M26 0l-11 -6v12Z" })), "from a leader to its follower"],
    [line("cut", svg("path", { class: "mark", d: "M-6 -6L6 6M6 -6L-6 6" })), "cut link; a cross at one end: only that node hears nothing"],
    [line("slow"), "slow or lossy link"],
    [picture(svg("line", { class: "border", y1: -14, y2: 14 })), "partition: no message crosses this line"],
    [message("ask", "", "?"), "request in a replay; green says yes, red says no"],
    [message("ask", "lost", "✗"), "message that does not arrive"],
    [message("ask", "waiting", "◷"), "message that is delayed on its link"],
  ];
  const logs = [
    [sample("c1", "t1"), "committed entry of term 1; each term has a colour"],
    [sample("c1 open", "t1"), "not committed yet"],
    [sample("c1 other", "≠ t1"), "not in the leader's log"],
    [sample("c1 matched", "t1"), "the leader knows that this log matches up to here"],
    [sample("old"), "entries that a snapshot replaced"],
    [html("s", { class: "sample gone" }, "x 1"), "acknowledged, then lost"],
  ];
  const timeline = [
    [sample("leads"), "the node leads"],
    [sample("stands"), "it is a candidate"],
    [sample("follows"), "it follows"],
    [sample("absent"), "it is dead, paused or silent"],
    [sample("faulty"), "a fault affects it"],
    [sample("answered", "■"), "a client's operation succeeded; bars count the writes"],
    [sample("unanswered", "■"), "it was refused, or its outcome is unknown"],
    [sample("bad", "■"), "the verdict is about it; a red bar counts failed writes"],
    [sample("bad", "✗"), "a lost write: when a client wrote it, and where a node discarded it"],
    [sample("latency"), "latency under load, from the median to the 99th percentile"],
  ];
  const list = (rows) => html("ul", {}, ...rows.map(([sign, text]) => html("li", {}, html("span", { "aria-hidden": "true" }, sign), text)));
  const parts = Object.entries({ Ring: ring, ...(store.isBuiltIn ? { Logs: logs } : {}), Timeline: timeline });
  return parts.map(([title, rows]) => html("div", {}, html("h3", {}, title), list(rows)));
}
