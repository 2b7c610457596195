// Draws a scene: the boxes of the nodes, their links with the faults, the client, and the messages between them.

import { set, Size, svg } from "../base/dom.js";
import { shortened } from "../base/format.js";
import { labelled, say } from "../base/words.js";
import { linkFault, partsOf } from "../recording/links.js";
import { store } from "../recording/store.js";
import { clientFigure, ExchangeList } from "./client.js";
import { Flights } from "./flights.js";
import { CLIENT_STRIP, frameOf, NARROW_DRAWING, showsTimestamps } from "./frame.js";
import { boxAround, distinctEnd, Labels, sharedArea, textWidth, Way } from "./labels.js";
import { NodeBox } from "./node_box.js";
import { degrees, groupsOf, MAX_CAPTIONED, nodeBoxes, places, wayBetween } from "./places.js";
import { logLegend } from "./plates.js";
import { TimeLayer } from "./time_layer.js";

/** @import { Fault, State } from "../recording/recording.js" */
/** @import { Focus, Scene } from "../story/story.js" */
/** @import { Box, Places } from "./places.js" */

const MAX_LINKS = 200;

/** With more cut links, their crosses would cover each other. */
const MAX_CROSSES = 12;

/** If more links have the same fault, one label stands for all of them. */
const MAX_EQUAL_LABELS = 2;

/** In a narrower drawing, the label of a fault has no room for a long line. */
const ROOMY_FRAME = 800;

/** The font size of the label of a fault. */
const FAULT_SIZE = 17;

/** The room of the word on the line of a partition. */
const PARTITION_WORD = { length: 90, height: 20 };

/** Breaks a text after each colon. @param {string} text */
function shortLines(text) {
  return text.split(/(?<=: )/);
}

/** @param {string[]} lines */
function faultExtent(lines) {
  return { width: Math.max(...lines.map((line) => textWidth(line, FAULT_SIZE))) + 10, height: lines.length * FAULT_SIZE + 6 };
}

/** @param {string[]} lines @param {[number, number]} centre @param {string} pointer The path to its link. */
function faultLabel(lines, centre, pointer) {
  const box = boxAround(centre, faultExtent(lines));
  const texts = lines.map((line, at) => svg("text", { class: "fault", x: centre[0], y: box.y + (at + 1) * FAULT_SIZE }, line));

  return svg("g", { class: "fault-label" }, svg("path", { class: "pointer", d: pointer }), svg("rect", { ...box, rx: 6 }), ...texts);
}

/** The word runs along its line, where no box can stand, but a timer can. @param {Way} line @param {Places} places */
function partitionWord(line, { timers }) {
  const { length, height } = PARTITION_WORD;
  const isLevel = line.angle === 0;
  const boxAt = (along) => boxAround(line.point(along), isLevel ? { width: length, height } : { width: height, height: length });
  const isFree = (along) => [...timers.values()].every((timer) => sharedArea(timer, boxAt(along)) === 0);

  const along = isLevel ? 56 : ([line.length - 90, 50].find(isFree) ?? line.length / 2);
  const transform = `translate(${line.point(along)}) rotate(${-degrees(line.angle)})`;
  return { text: svg("text", { class: "fault along", y: 6, transform }, say("partition")), box: boxAt(along) };
}

export class Ring {
  frame = frameOf({ width: 0, height: 0 }, [[]], { keys: [], showsLogs: false });
  places = places([[]], [[]], this.frame);
  /** Whether messages were under way in the last drawing. */
  isMoving = false;
  /** What the nodes, the client and the labels of faults cover. */
  room = new Labels(this.frame, []);
  /** The groups of a partition, or all nodes as one group. @type {string[][]} */
  parts = [];
  /** What the words on the lines of a partition cover. @type {Box[]} */
  wordBoxes = [];
  /** The node on which a drag began. A drag to another node selects their link. */
  dragged = "";

  /** @param {(ids: string[], isAdded: boolean) => void} select */
  constructor(parent, select) {
    this.select = select;
    this.links = svg("g", { "aria-hidden": "true" });
    this.faultLabels = svg("g", { "aria-hidden": "true" });
    this.groups = svg("g");
    this.nodes = svg("g");
    this.strip = svg("g", { "aria-hidden": "true" });
    this.exchanges = new ExchangeList();
    this.flights = new Flights();
    this.timeLayer = new TimeLayer();
    this.drawing = svg(
      "svg",
      { role: "group", "aria-label": say("Nodes. Arrow keys move, Enter selects, Shift+Enter adds") },
      this.groups,
      this.links,
      this.flights.arrows,
      this.timeLayer.ways,
      this.timeLayer.messages,
      this.nodes,
      this.strip,
      this.faultLabels,
      this.flights.tokens,
      this.timeLayer.timers,
      this.timeLayer.spotlight,
    );
    parent.append(this.drawing);
    addEventListener("pointerup", () => (this.dragged = ""));
    this.drawing.addEventListener("pointerdown", (event) => event.target === this.drawing && select([], false));
    this.size = new Size(parent);
    /** @type {Map<string, NodeBox>} */
    this.drawn = new Map();
    this.ids = "";
    /** @type {Fault[]} */
    this.linkFaults = [];
  }

  /** @param {Scene} scene @param {Focus} focus @param {string[]} selected @param {number} timeout The longest election timeout. */
  draw(scene, focus, selected, timeout) {
    this.isMoving = scene.progress < 1;

    const { state } = scene;
    const ids = state.cluster.nodes.map((node) => node.id);
    if (ids.length === 0 || this.size.width === 0 || this.size.height === 0) return;
    this.arrange(ids, state.cluster.faults, focus);

    const leaders = store.sitesOf(state.leaders());
    for (const [id, box] of this.drawn) {
      box.draw(scene, focus, leaders.find((site) => site.includes(id)) ?? leaders[0], timeout);
      set(box.group, { "aria-pressed": selected.includes(id) });
    }

    this.drawLinks(state, ids, selected, Boolean(scene.time));
    this.exchanges.draw(scene.exchanges, ids.length > 4 || this.size.width < NARROW_DRAWING ? 2 : 3, scene.time?.pace === "stopped");
    this.flights.isNarrow = this.size.width < NARROW_DRAWING;
    this.flights.blankNotes = ids.filter((id) => !this.drawn.get(id)?.detail.textContent);
    this.timeLayer.draw(scene.time, this.places, this.room);

    // A label gives way only to messages that stand still. Moving ones would make it jump.
    const stoppedRoom = scene.time?.pace === "stopped" ? this.timeLayer.room : null;
    this.flights.draw(scene.flights, scene.progress, this.places, stoppedRoom ?? this.room);
  }

  /** Places the nodes anew if they, the size, the focus or the partition have changed. @param {string[]} ids @param {Fault[]} faults @param {Focus} focus */
  arrange(ids, faults, focus) {
    const { width, height } = this.size;
    const key = `${ids} ${width} ${height} ${focus.keys} ${focus.showsLogs} ${store.sites} ${store.hasCommits} ${showsTimestamps()}`;
    const isNew = this.ids !== key;
    if (!isNew && faults === this.linkFaults) return;
    const parts = faults.length > 0 ? partsOf(ids, faults) : [ids];
    if (!isNew && parts.join(" ") === this.parts.join(" ")) return;

    const groups = groupsOf(ids, parts);
    this.frame = frameOf(this.size, groups, focus);
    [this.ids, this.parts, this.places] = [key, parts, places(groups, parts, this.frame)];
    this.linkKey = this.linkCauses = "";
    set(this.drawing, { width, height, viewBox: `0 0 ${this.frame.width} ${this.frame.height}` });

    this.createNodes(ids);
    for (const [id, [x, y]] of this.places.centres) this.drawn.get(id)?.group.style.setProperty("transform", `translate(${x}px, ${y}px)`);
    this.drawGroups();
    this.drawStrip(focus);

    // The boxes glide only for a partition. After a change of size, they would lag behind their links.
    if (isNew) for (const glide of this.nodes.getAnimations({ subtree: true })) glide.finish();
  }

  drawGroups() {
    const { sites, borders } = this.places;
    const boxes = sites.map((box, at) => svg("g", { class: "site" }, svg("rect", { ...box, rx: 12 }), svg("text", { x: box.x + 12, y: box.y + 22 }, say("site {site}", { site: at + 1 }))));
    const lines = borders.map(([[x1, y1], [x2, y2]]) => svg("line", { class: "border", x1, y1, x2, y2 }));
    const words = borders.map(([from, to]) => partitionWord(new Way(from, to), this.places));

    this.wordBoxes = words.map(({ box }) => box);
    this.groups.replaceChildren(...boxes, ...lines, ...words.map(({ text }) => text));
  }

  /** Draws the client's figure, and beside it what the boxes have no room to explain. @param {Focus} focus */
  drawStrip({ keys }) {
    const { plate, height } = this.frame;
    this.strip.replaceChildren();

    if (plate.entries > 0) this.strip.append(logLegend(this.frame, this.places.client));
    if (plate.kind === "line" && plate.keys > 0) this.strip.append(svg("text", { class: "shown-key", x: 14, y: height - 10 }, labelled(say("key"), shortened(keys[0], 20))));
    if (store.hasClient) this.strip.append(clientFigure(this.places.client));
  }

  /** Keeps the boxes if their size stays, so that the eye can follow them and the focus stays. @param {string[]} ids */
  createNodes(ids) {
    const { plate } = this.frame;
    const key = JSON.stringify([ids, plate]);
    if (key === this.plateKey) return;
    this.plateKey = key;

    const focused = [...this.drawn.values()].find(({ group }) => group === document.activeElement);
    this.drawn = new Map(ids.map((id) => [id, new NodeBox(id, distinctEnd(id, ids), plate)]));
    this.nodes.replaceChildren();

    for (const [at, { id, group }] of [...this.drawn.values()].entries()) {
      set(group, {
        tabindex: at === 0 ? 0 : -1,
        click: (event) => this.select([id], event.shiftKey || event.ctrlKey || event.metaKey),
        pointerdown: () => (this.dragged = id),
        pointerup: () => this.dragged && this.dragged !== id && this.select([this.dragged, id], false),
        keydown: (event) => this.move(event, at, ids),
      });
      this.nodes.append(group);
    }
    if (focused && ids.includes(focused.id)) this.focus(focused.id);
  }

  move(event, at, ids) {
    const step = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key];
    if (event.key === "Enter" || event.key === " ") this.select([ids[at]], event.shiftKey);
    else if (step) this.focus(ids[(at + step + ids.length) % ids.length]);
    else return;
    event.preventDefault();
  }

  focus(id) {
    for (const [other, { group }] of this.drawn) set(group, { tabindex: other === id ? 0 : -1 });
    this.drawn.get(id)?.group.focus();
  }

  /** @param {State} state @param {boolean} hasTimers */
  drawLinks(state, ids, selected, hasTimers) {
    const { faults } = state.cluster;
    const causes = `${ids.map((id) => `${state.condition(id)} ${state.views.get(id)?.leader}`)} ${selected} ${hasTimers}`;
    if (causes === this.linkCauses && faults === this.linkFaults) return;
    [this.linkCauses, this.linkFaults] = [causes, faults];
    const follows = (one, other) => state.condition(one) === "follower" && state.views.get(one)?.leader === other && state.condition(other) === "leader";
    const links = [];
    const partOf = new Map(this.parts.flatMap((part, at) => part.map((id) => [id, at])));
    for (let a = 0; a < ids.length; a++) {
      for (let b = a + 1; b < ids.length; b++) {
        const [one, other] = [ids[a], ids[b]];
        const effects = faults.length > 0 ? [linkFault(faults, one, other), linkFault(faults, other, one)] : ["", ""];
        const leads = follows(other, one) ? 1 : follows(one, other) ? -1 : 0;
        const isSelected = selected.length === 2 && selected.includes(one) && selected.includes(other);
        // One line stands for all links that a partition cuts.
        if (this.places.borders.length > 0 && partOf.get(one) !== partOf.get(other) && !isSelected) continue;
        if (ids.length > MAX_CAPTIONED && !leads && !isSelected && !effects.some(Boolean)) continue;
        links.push({ a, b, faults: effects, leads, isSelected });
      }
    }
    const key = JSON.stringify([links, hasTimers]);
    if (key === this.linkKey) return;
    this.linkKey = key;
    // A fault among a hundred nodes can affect thousands of links. A sample shows the same picture.
    const stride = Math.ceil(links.length / MAX_LINKS);
    const shown = links.filter((link, at) => link.leads || link.isSelected || at % stride === 0);
    const isCrowded = ids.length > MAX_CAPTIONED && shown.filter((link) => link.faults.some(Boolean)).length > MAX_CROSSES;

    const { width } = this.frame;
    const strip = { x: 0, y: this.places.client.y, width, height: CLIENT_STRIP };
    const timers = hasTimers ? this.places.timers.values() : [];
    this.room = new Labels(this.frame, [...nodeBoxes(this.places), ...timers, ...this.wordBoxes, strip]);
    const healthy = ids.length > MAX_CAPTIONED ? [] : shown.filter((link) => link.leads && !link.faults.some(Boolean));
    const avoided = healthy.flatMap(({ a, b }) => wayBetween(this.places, ids[a], ids[b])?.boxes() ?? []);
    const labels = isCrowded ? [] : this.createFaultLabels(shown, ids, avoided);
    this.links.replaceChildren(...shown.flatMap((link) => this.createLink(link, ids, isCrowded)));
    this.faultLabels.replaceChildren(...labels);
  }

  createLink({ a, b, faults, leads, isSelected }, ids, isCrowded) {
    const way = wayBetween(this.places, ids[a], ids[b]);
    if (!way) return [];

    const { length } = way;
    const [there, back] = faults;
    const isCut = there === "cut" || back === "cut";
    const kind = isCut ? "cut" : there || back ? "slow" : leads ? "follows" : "idle";
    const parts = [svg("line", { x2: length, class: kind })];

    if (leads && !isCut && ids.length <= MAX_CAPTIONED) {
      parts.push(svg("path", { class: "tip", d: `M${leads > 0 ? length : 0} 0 l${-11 * leads} -6 v12 Z` }));
    }
    if (isCut && !isCrowded) {
      // A link that is cut in one direction has its mark near the node that hears nothing.
      const at = there === back ? length / 2 : there === "cut" ? length - 18 : 18;
      // A cross that turned with its link could look like a plus.
      const upright = `translate(${at} 0) rotate(${-degrees(way.angle)})`;
      parts.push(svg("path", { class: "mark", d: "M-8 -8l16 16m0 -16l-16 16", transform: upright }));
    }

    const area = svg("line", { x2: length, class: "area", click: (event) => this.select([ids[a], ids[b]], event.shiftKey) });
    const transform = `translate(${way.from}) rotate(${degrees(way.angle)})`;
    return [svg("g", { transform, class: `link ${isSelected ? "chosen" : ""} ${ids.length > MAX_CAPTIONED ? "fine" : ""}` }, ...parts, area)];
  }

  /** Says what the faults do to the links that they do not cut. */
  createFaultLabels(links, ids, avoided) {
    const slowed = links.filter(({ faults }) => faults.some(Boolean) && !faults.includes("cut"));
    const byText = Map.groupBy(slowed, ({ faults: [there, back] }) => there || back);

    return [...byText].flatMap(([text, equal]) => {
      if (equal.length > MAX_EQUAL_LABELS) return this.createSharedLabel(text, equal.length);
      return equal.flatMap((link) => this.createFaultLabel(link, ids, avoided));
    });
  }

  /** The label of many links stands as near to the upper left corner as it can. @param {string} text @param {number} count */
  createSharedLabel(text, count) {
    const lines = [...shortLines(text), say("on {count} links", { count })];
    const extent = faultExtent(lines);
    const leftEdge = new Way([extent.width / 2 + 4, 0], [extent.width / 2 + 4, this.frame.height]);

    return [faultLabel(lines, this.room.place(leftEdge, extent.height / 2, extent), "")];
  }

  /** The label stands near the sender and outside the ring, and leaves the link to the messages. */
  createFaultLabel({ a, b, faults: [there, back] }, ids, avoided) {
    const way = there ? wayBetween(this.places, ids[a], ids[b]) : wayBetween(this.places, ids[b], ids[a]);
    if (!way) return [];

    const text = there === back ? there : `${way.arrow} ${there || back}`;
    const lines = this.frame.width < ROOMY_FRAME || ids.length > 3 ? shortLines(text) : [text];
    const extent = faultExtent(lines);
    const messages = boxAround(way.point(way.length / 2), { width: 12 * FAULT_SIZE, height: (there && back ? 6.4 : 3.2) * FAULT_SIZE });
    const outside = way.beside(extent, [this.frame.width / 2, (this.frame.height - CLIENT_STRIP) / 2]);
    const centre = this.room.place(outside, way.length * 0.25, extent, [messages, ...avoided]);

    return [faultLabel(lines, centre, way.pointerFrom(centre, extent))];
  }
}
