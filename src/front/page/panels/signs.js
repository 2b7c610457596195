// The legend of the picture, the logs and the timeline. The diagram of messages has its own.

import { html, svg } from "../base/dom.js";
import { say } from "../base/words.js";
import { nodeBadge, timeoutArc } from "../picture/node_box.js";
import { store } from "../recording/store.js";

/** Returns the parts of the legend. The signs have the classes of the real ones, so they look the same. */
export function signs() {
  const picture = (...parts) => svg("svg", { width: 56, height: 28, viewBox: "-28 -14 56 28" }, ...parts);
  const node = (condition) => picture(svg("g", { class: condition }, svg("rect", { class: "plate", x: -25, y: -12, width: 50, height: 24, rx: 6 }), nodeBadge(timeoutArc(65), "translate(-12 0) scale(.5)")));
  const line = (kind, ...parts) => picture(svg("g", { class: "link" }, svg("line", { class: kind, x1: -24, x2: 24 }), ...parts));
  const message = (tone, state, text) => picture(svg("g", { class: `flight ${tone}` }, svg("g", { class: `token ${state}` }, svg("rect", { x: -20, y: -11, width: 40, height: 22, rx: 11 }), svg("text", { y: 4.5, "font-size": 14 }, text))));
  const sample = (classes, text = "") => html("span", { class: `sample ${classes}` }, text);
  const ring = [
    [node("leader"), say("leader, with a crown")],
    [node("leader old"), say("old leader: another node has a higher term")],
    [node("candidate"), say("candidate, or a node that only asks for pre-votes")],
    [node("follower"), say("follower; the arc shows its remaining election timeout")],
    [node("killed"), say("killed, or down after a crash; without the cross, paused or silent")],
    [line("follows", svg("path", { class: "tip", d: "M26 0l-11 -6v12Z" })), say("from a leader to its follower")],
    [line("cut", svg("path", { class: "mark", d: "M-6 -6L6 6M6 -6L-6 6" })), say("cut link; a cross at one end: only that node receives nothing")],
    [line("slow"), say("link with latency or packet loss")],
    [picture(svg("line", { class: "border", y1: -14, y2: 14 })), say("network partition: no message crosses this line")],
    [message("ask", "", "?"), say("request; a green response accepts, a red one refuses")],
    [message("stale", "", "⚠"), say("stale read: older than an acknowledged write")],
    [message("ask", "lost", "✗"), say("lost message")],
    [message("ask", "waiting", "◷"), say("message that is still in flight")],
    ...(store.isBuiltIn ? [[message("ask", "", "7"), say("message 7 while time is stopped; it is hollow if a hold keeps it")]] : []),
  ];
  const stages = [
    [sample("committed", "t1"), say("committed entry of term 1")],
    [sample("uncommitted", "t1"), say("not yet known to be committed on this node")],
  ];
  const logs = [
    ...(store.hasCommits ? stages : [[sample("stored", "t1"), say("entry of term 1")]]),
    [sample("void", "t1"), say("no effect: the entry did not change any value")],
    [sample("stored other", "≠ t1"), say("not in the leader's log")],
    [sample("stored matched", "t1"), say("the leader knows that this log matches up to here")],
    [sample("old"), say("entries that are in a snapshot, or not recorded")],
    [sample("stored", "1"), say("a narrow cell has only the term; point at it for the rest")],
    [html("s", { class: "sample gone" }, "x 1"), say("acknowledged, then lost")],
  ];
  const timeline = [
    [sample("leads"), say("the node is the leader")],
    [sample("stands"), say("it is a candidate")],
    [sample("follows"), say("it is a follower")],
    [sample("absent"), say("it is killed, down, paused or silent")],
    [sample("faulty"), say("a fault affects it")],
    [sample("answered", "■"), say("a client's operation succeeded; bars count the writes")],
    [sample("unanswered", "■"), say("it was refused, or its outcome is unknown")],
    [sample("bad", "■"), say("the verdict refers to it; a red bar counts failed writes")],
    [sample("bad", "✗"), say("a lost write: when a client wrote it, and where a node discarded it")],
    [sample("latency"), say("latency under load, from the median to the 99th percentile")],
  ];
  const list = (rows) => html("ul", {}, ...rows.map(([sign, text]) => html("li", {}, html("span", { "aria-hidden": "true" }, sign), text)));
  const parts = Object.entries({ [say("The picture")]: ring, ...(store.isBuiltIn ? { [say("Logs")]: logs } : {}), [say("Timeline")]: timeline });
  return parts.map(([title, rows]) => html("div", {}, html("h3", {}, title), list(rows)));
}
