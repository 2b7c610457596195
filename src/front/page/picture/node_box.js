// @ts-check
// Draws one node as a box: its name, role and term, a badge with its election timeout, its data, and a note below it.
// Each size of box has the same parts. `picture.css` hides those for which it has no room.

import { html, set, setText, svg } from "../base/dom.js";
import { plural, shortened } from "../base/format.js";
import { conditionText, say, sayReason } from "../base/words.js";
import { timeLeft } from "../recording/cluster_time.js";
import { entryAt, isSameEntry, lastIndex } from "../recording/recording.js";
import { store } from "../recording/store.js";
import { NAME_SIZE, PLATE_HEAD } from "./frame.js";
import { boxAround, textWidth } from "./labels.js";
import { plateContent, plateElements, plateTexts } from "./plates.js";

/** @import { State, View } from "../recording/recording.js" */
/** @import { Focus, Scene } from "../story/story.js" */
/** @import { Plate } from "./frame.js" */
/** @import { Box } from "./places.js" */
/** @import { PlateContent } from "./plates.js" */

/** The width of the data in a box of one line. */
const LINE_DATA = 92;

/** Returns the badge: a crown, a cross, or the rest of the election timeout. @param {SVGElement} arc @param {string} transform */
export function nodeBadge(arc, transform) {
  return svg(
    "g",
    { class: "badge", transform },
    svg("circle", { class: "track", r: 15 }),
    arc,
    svg("path", { class: "cross", d: "M-10 -10L10 10M10 -10L-10 10" }),
    svg("path", { class: "halt", d: "M-5 -10V10M5 -10V10" }),
    svg("path", { class: "crown", d: "M-9 7L-11 -4L-5 1L0 -8L5 1L11 -4L9 7Z" }),
  );
}

/** @param {number} percent @returns {SVGElement} */
export function timeoutArc(percent) {
  return svg("circle", {
    class: "arc",
    r: 15,
    pathLength: 100,
    transform: "rotate(-90)",
    "stroke-dasharray": `${percent} 100`,
  });
}

/**
 * The frame of a selected node lies on its border, because notes and neighbours take the room around it. Only a mark has
 * its frame outside, because its name fills it.
 * @param {Plate} plate
 */
function haloBox({ kind, width, height }) {
  const extra = kind === "dot" ? 2 : 0;
  return boxAround([0, 0], { width: width + extra, height: height + extra });
}

/** A long text gets a smaller font. @param {Element} element @param {string} text @param {number} size @param {number} room */
function setFittedText(element, text, size, room) {
  if (element.textContent === text) return;

  setText(element, text);
  set(element, { "font-size": size * Math.min(1, Math.max(1, room) / textWidth(text, size)) });
}

/** Returns what a node does, as its box says it. @param {State} state @param {string} id */
export function roleWord(state, id) {
  const condition = state.condition(id);
  return condition === "candidate" && state.views.get(id)?.preVote
    ? say("asks for pre-votes")
    : conditionText(condition);
}

/** @param {View} view @param {number} nodes */
function campaignNote({ votes = [], asked = [], preVote }, nodes) {
  const counts = { votes: votes.length, nodes, needed: Math.floor(nodes / 2) + 1 };
  if (votes.length > 0)
    return preVote
      ? say("{votes} of {nodes} pre-votes, needs {needed}", counts)
      : say("{votes} of {nodes} votes, needs {needed}", counts);
  if (asked.length > 1) return say("asks {count} nodes", { count: asked.length });

  return asked.length === 1 ? say("is {node} alive?", { node: asked[0] }) : "";
}

/** Tells in numbers what the box has no room or no facts to show. @param {View} view @param {View | undefined} leader @param {Plate} plate */
function countNote(view, leader, plate) {
  if (plate.keys === 0 && view.role && view.keys !== undefined) return plural(view.keys, say("key"), say("keys"));
  if (plate.entries > 0 || !view.log) return "";

  const entries = (/** @type {number} */ count) => ({ entries: plural(count, say("entry"), say("entries")) });
  const last = lastIndex(view);
  const [own, leaders] = [entryAt(view, last), entryAt(leader, lastIndex(leader))];

  // The difference of two last indexes is no lag, so the box says only where the log ends.
  if (leaders && !(last === lastIndex(leader) && (!own || isSameEntry(own, leaders)))) {
    if (last === 0) return say("empty log");
    return say("log ends at {entry}", { entry: own ? `#${last} t${own.term}` : `#${last}` });
  }

  const waits = store.hasCommits && view.role === "leader" && last > view.commit;
  return waits ? say("not committed yet: {entries}", entries(last - view.commit)) : "";
}

export class NodeBox {
  title = svg("title");
  name = svg("text", { class: "name" });
  arc = timeoutArc(0);
  data = html("div", { class: "plate-data" });
  dataKey = "";

  /** @param {string} id @param {string} shortName What a mark shows. @param {Plate} plate */
  constructor(id, shortName, plate) {
    this.id = id;
    this.plate = plate;

    const box = boxAround([0, 0], plate);
    const { x, y, width, height } = box;
    const isFull = plate.kind === "full";
    const rx = Math.min(12, height / 4);
    const belowHead = { x: x + 6, y: y + PLATE_HEAD, width: width - 12, height: height - PLATE_HEAD };
    const besideName = { x: x + width - LINE_DATA, y, width: LINE_DATA, height };

    this.term = svg("text", { class: "term", x: x + width - 8, y: y + 23 });
    this.caption = svg("text", { class: "caption", x: x + 50, y: y + 42 });
    this.detail = svg("text", { class: "detail", y: y + height + 16 });
    this.placeName(shortName, box);

    this.group = svg(
      "g",
      { role: "button" },
      this.title,
      svg("rect", { class: "plate", ...box, rx }),
      svg("rect", { class: "halo", ...haloBox(plate), rx }),
      nodeBadge(this.arc, isFull ? `translate(${x + 26} ${y + 25})` : `translate(${x + 16} 0) scale(.62)`),
      this.name,
      this.term,
      this.caption,
      this.detail,
      svg("foreignObject", { ...(isFull ? belowHead : besideName), "aria-hidden": "true" }, this.data),
    );
  }

  /** @param {string} shortName @param {Box} box */
  placeName(shortName, { x, y, width, height }) {
    const { name, id, plate } = this;

    if (plate.kind === "full") {
      set(name, { x: x + 50, y: y + 24 });
      setFittedText(name, id, NAME_SIZE, width - 130);
    } else if (plate.kind === "line") {
      set(name, { x: x + 32, y: 6 });
      setFittedText(name, id, 18, width - 34 - plate.keys * LINE_DATA);
    } else {
      set(name, { y: height * 0.2 });
      setFittedText(name, shortName, height * 0.6, width - 2);
    }
  }

  /**
   * @param {Scene} scene
   * @param {Focus} focus
   * @param {string[]} leaders Those of the node's site.
   * @param {number} timeout The longest election timeout.
   */
  draw(scene, focus, leaders, timeout) {
    const { state, t } = scene;
    const { id, plate } = this;
    const condition = state.condition(id);
    const view = state.views.get(id);
    const isOld = condition === "leader" && leaders.some((other) => state.term(other) > state.term(id));
    const content = plateContent(scene, id, focus, plate);

    set(this.group, { class: `node ${condition} ${plate.kind} ${isOld ? "old" : ""}` });
    setText(this.term, typeof view?.term === "number" ? say("term {term}", { term: view.term }) : "");
    setFittedText(this.caption, isOld ? say("OLD LEADER") : roleWord(state, id).toUpperCase(), 15, plate.width - 58);
    setFittedText(this.detail, this.note(state, leaders, content), 14, plate.width + 16);
    this.drawData(content);

    // Screen readers read the title, and it is the tooltip.
    const texts = [this.term, this.caption, this.detail].map((part) => part.textContent);
    const follows = condition === "follower" && view?.leader ? say("follows {leader}", { leader: view.leader }) : "";
    const why = sayReason(state.entries.get(id)?.why ?? "");
    setText(this.title, [id, ...texts, follows, why, ...plateTexts(content)].filter(Boolean).join(", "));

    const rest = state.time ? (timeLeft(state.time, id) ?? 0) : (view?.deadline ?? t) - t;
    const left = Math.max(0, Math.min(1, rest / timeout));
    set(this.arc, { "stroke-dasharray": `${Math.round(left * 100)} 100` });
  }

  /** @param {PlateContent} content */
  drawData(content) {
    const key = JSON.stringify(content);
    if (key === this.dataKey) return;
    this.dataKey = key;

    const width = this.plate.kind === "full" ? this.plate.width - 26 : LINE_DATA + 20;
    this.data.replaceChildren(...plateElements(content, width));
  }

  /** @param {State} state @param {string[]} leaders @param {PlateContent} content */
  note(state, leaders, { rows }) {
    const view = state.views.get(this.id);
    const campaign = view && state.condition(this.id) === "candidate" && campaignNote(view, state.cluster.nodes.length);
    if (campaign) return campaign;

    const leader = leaders.length === 1 ? state.views.get(leaders[0]) : undefined;
    const faults = state.cluster.faults.filter(
      (fault) => !fault.links?.length && fault.kind !== "pause" && fault.struck.includes(this.id),
    );
    const lost = rows.flatMap((row) => row.struck).at(-1);

    const notes = [
      view?.note ?? (lost && say("✗ {value} is lost", { value: shortened(lost, 12) })),
      view && countNote(view, leader, this.plate),
      ...faults.map((fault) => say(fault.kind.replace("-", " "))),
      view?.recovering && say("lost its disk"),
    ];
    return notes.filter(Boolean).join(" · ");
  }
}
