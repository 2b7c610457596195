// Draws the nodes in a ring, the leader of each node, election timeouts, and faulty links. With a focus, each node is a
// plate that also shows its data, and the client stands below the ring.

import { html, set, setText, Size, svg } from "../base/dom.js";
import { NUMBERS, plural } from "../base/format.js";
import { conditionText, say } from "../base/words.js";
import { linkFault, partsOf } from "../recording/links.js";
import { lastIndex } from "../recording/recording.js";
import { store } from "../recording/store.js";
import { ClientFigure } from "./client.js";
import { Flights } from "./flights.js";
import { frameOf, isNarrowPlate, labelSizes, PLATE_HEAD } from "./frame.js";
import { boxAround, Labels, textWidth } from "./labels.js";
import { CAPTION_SIDE, degrees, MAX_CAPTIONED, nodeBoxes, noteBoxes, places, wayBetween } from "./places.js";
import { logLegend, plateContent, plateElements, plateTexts } from "./plates.js";

/** @import { Fault, State, View } from "../recording/recording.js" */
/** @import { Focus, Scene } from "../story/story.js" */
/** @import { Extent } from "./frame.js" */
/** @import { Places } from "./places.js" */
/** @import { PlateContent } from "./plates.js" */

const MAX_LINKS = 200;

/** With more cut links, their crosses would cover each other. */
const MAX_CROSSES = 12;

/** The radius of the circle on a plate. */
const BADGE_RADIUS = 14;

/** An arrow for each eighth of a turn. */
const ARROWS = "→↘↓↙←↖↑↗";

/** Returns the circle of a node, with its election timeout and the cross of a dead node. @param {number} radius @param {number} track The radius of the timeout. */
function bodyParts(radius, track) {
  const arm = radius * 0.6;

  return {
    track: svg("circle", { class: "track", r: track }),
    arc: svg("circle", { class: "arc", r: track, pathLength: 100, transform: "rotate(-90)" }),
    body: svg("circle", { class: "body", r: radius }),
    cross: svg("path", { class: "cross", d: `M${-arm} ${-arm} L${arm} ${arm} M${arm} ${-arm} L${-arm} ${arm}` }),
  };
}

/** @param {number} y @param {number} scale */
function crown(y, scale) {
  return svg("path", { class: "crown", d: "M-13 0 L-16 -14 L-7 -7 L0 -18 L7 -7 L16 -14 L13 0 Z", transform: `translate(0 ${y}) scale(${scale})` });
}

/** @param {number} radius @param {boolean} isCaptioned */
function circleParts(radius, isCaptioned) {
  return {
    halo: svg("circle", { class: "halo", r: radius + 13 }),
    ...bodyParts(radius, radius + (isCaptioned ? 6 : 2)),
    crown: crown(-radius - 9, Math.max(0.7, Math.min(1.2, radius / 30))),
    name: svg("text", { class: "name", y: isCaptioned ? -2 : radius * 0.35, "font-size": isCaptioned ? Math.max(13, radius * 0.36) : radius * 0.95 }),
    term: svg("text", { class: "term", y: Math.max(14, radius * 0.36) }),
    caption: svg("text", { class: "caption", y: radius + 24 }),
    detail: svg("text", { class: "detail", y: radius + 40 }),
  };
}

/** The circle of the node stands in a corner of its plate. @param {Extent} plate */
function plateParts(plate) {
  const box = boxAround([0, 0], plate);
  const { x, y, width, height } = box;
  const body = bodyParts(BADGE_RADIUS, BADGE_RADIUS + 2);
  const data = html("div", { class: "plate-data" });

  return {
    halo: svg("rect", { class: "halo", ...boxAround([0, 0], { width: width + 12, height: height + 12 }), rx: 17 }),
    plate: svg("rect", { class: "plate", ...box, rx: 12 }),
    badge: svg("g", { transform: `translate(${x + 26} ${y + 26})` }, ...Object.values(body), crown(6, 0.7)),
    ...body,
    name: svg("text", { class: "name", x: x + 51, y: y + 24, "font-size": 20 }),
    term: svg("text", { class: "term", x: x + width - 8, y: y + 23, "font-size": isNarrowPlate(plate) ? 11 : 16 }),
    caption: svg("text", { class: "caption", x: x + 51, y: y + 43 }),
    detail: svg("text", { class: "detail", y: y + height + 17 }),
    holder: svg("foreignObject", { x: x + 6, y: y + PLATE_HEAD, width: width - 12, height: height - PLATE_HEAD, "aria-hidden": "true" }, data),
    data,
  };
}

/** @param {string} condition @param {View | undefined} view @param {boolean} isOld */
function captionOf(condition, view, isOld) {
  if (isOld) return say("OLD LEADER");
  if (condition === "candidate" && view?.isPreVote) return say("ASKS FOR PRE-VOTES");
  return conditionText(condition).toUpperCase();
}

export class Ring {
  /** @type {Places} */
  places = { radius: 0, isCaptioned: true, plate: null, centres: new Map(), borders: [], sites: [] };
  frame = frameOf({ width: 0, height: 0 }, [], null);
  /** What the nodes, the client and the labels of faults cover. */
  room = new Labels(this.frame, []);
  /** The groups of a partition, or all nodes as one group. @type {string[][]} */
  parts = [];
  /** The node on which a drag began. A drag to another node selects their link. */
  dragged = "";

  /** @param {(ids: string[], isAdded: boolean) => void} select */
  constructor(parent, select) {
    this.select = select;
    this.links = svg("g", { "aria-hidden": "true" });
    this.faultLabels = svg("g", { "aria-hidden": "true" });
    this.groups = svg("g");
    this.nodes = svg("g");
    this.legend = svg("g", { "aria-hidden": "true" });
    this.client = new ClientFigure();
    this.flights = new Flights();
    this.drawing = svg(
      "svg",
      { role: "group", "aria-label": say("Nodes. Arrow keys move, Enter selects, Shift+Enter adds") },
      this.groups,
      this.links,
      this.flights.arrows,
      this.nodes,
      this.legend,
      this.client.group,
      this.faultLabels,
      this.flights.tokens,
    );
    parent.append(this.drawing);
    addEventListener("pointerup", () => (this.dragged = ""));
    this.size = new Size(parent);
    /** @type {Map<string, any>} */
    this.drawn = new Map();
    this.ids = "";
    /** @type {Fault[]} */
    this.linkFaults = [];
  }

  /** @param {Scene} scene @param {Focus | null} focus @param {string[]} selected @param {number} timeout The longest election timeout. */
  draw(scene, focus, selected, timeout) {
    const { state } = scene;
    const ids = state.cluster.nodes.map((node) => node.id);
    if (ids.length === 0 || this.size.width === 0 || this.size.height === 0) return;
    this.arrange(ids, state.cluster.faults, focus);

    const leaders = store.sitesOf(state.leaders());
    for (const id of ids) {
      const content = focus && plateContent(state, id, focus, scene.struck);
      this.drawNode(scene, id, selected.includes(id), timeout, leaders.find((site) => site.includes(id)) ?? leaders[0], content);
    }

    this.drawLinks(state, ids, selected);
    this.client.draw(this.frame, this.places.client, scene.exchanges);
    this.flights.draw(scene.flights, scene.progress, this.places, this.room);
  }

  /** Places the nodes anew if they, the size, the focus or the partition have changed. @param {string[]} ids @param {Fault[]} faults @param {Focus | null} focus */
  arrange(ids, faults, focus) {
    const { width, height } = this.size;
    const key = `${ids} ${width} ${height} ${focus?.keys.length} ${focus?.showsLogs} ${store.sites}`;
    const isNew = this.ids !== key;
    if (!isNew && faults === this.linkFaults) return;
    const parts = faults.length > 0 ? partsOf(ids, faults) : [ids];
    if (!isNew && parts.join(" ") === this.parts.join(" ")) return;

    this.frame = frameOf(this.size, ids, focus);
    [this.ids, this.parts, this.places] = [key, parts, places(parts, this.frame)];
    this.linkKey = this.linkCauses = "";
    if (isNew) {
      const { plate } = this.frame;
      const style = plate && (isNarrowPlate(plate) ? "plates narrow" : "plates");
      set(this.drawing, { width, height, viewBox: `0 0 ${this.frame.width} ${this.frame.height}`, class: style ?? false });
      this.drawn.clear();
      this.nodes.replaceChildren(...ids.map((id, at) => this.createNode(id, at, ids)));
      this.legend.replaceChildren(...(plate && focus?.showsLogs ? [logLegend(this.frame)] : []));
    }

    // The same elements move, so that the eye can follow them and the focus stays.
    for (const [id, [x, y]] of this.places.centres) this.drawn.get(id).group.style.transform = `translate(${x}px, ${y}px)`;
    this.drawGroups();
  }

  drawGroups() {
    const { sites, borders } = this.places;
    const boxes = sites.map((box, at) => svg("g", { class: "site" }, svg("rect", { ...box, rx: 12 }), svg("text", { x: box.x + 12, y: box.y + 20 }, `site ${at + 1}`)));
    const lines = borders.map(([[x1, y1], [x2, y2]]) => svg("line", { class: "border", x1, y1, x2, y2 }));
    const label = borders.length === 1 && sites.length === 0 ? [svg("text", { class: "fault", x: borders[0][0][0], y: 17 }, "partition")] : [];
    this.groups.replaceChildren(...boxes, ...lines, ...label);
  }

  createNode(id, at, ids) {
    const { radius, isCaptioned, plate } = this.places;
    const parts = plate ? plateParts(plate) : circleParts(radius, isCaptioned);
    setText(parts.name, isCaptioned ? id : id.replace(/^node-/, ""));
    const title = svg("title");
    const group = svg(
      "g",
      {
        role: "button",
        tabindex: at === 0 ? 0 : -1,
        click: (event) => this.select([id], event.shiftKey || event.ctrlKey || event.metaKey),
        pointerdown: () => (this.dragged = id),
        pointerup: () => this.dragged && this.dragged !== id && this.select([this.dragged, id], false),
        keydown: (event) => this.move(event, at, ids),
      },
      title,
      ...Object.values(parts).filter((part) => !part.parentNode),
    );
    this.drawn.set(id, { group, title, ...parts });
    return group;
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
    this.drawn.get(id).group.focus();
  }

  /** @param {Scene} scene @param {PlateContent | null} content */
  drawNode({ state, t }, id, isSelected, timeout, leaders, content) {
    const kind = this.places.isCaptioned ? "large" : "small";
    const parts = this.drawn.get(id);
    const [condition, view] = [state.condition(id), state.views.get(id)];
    const isUp = ["leader", "follower", "candidate"].includes(condition);
    if (kind === "small" && condition === "leader" && !parts.group.classList.contains("leader")) {
      // Its neighbours must not cover it.
      this.nodes.append(parts.group);
    }
    const isOld = condition === "leader" && leaders.some((other) => state.term(other) > state.term(id));
    set(parts.group, { class: `node ${condition} ${kind} ${isOld ? "old" : ""}`, "aria-pressed": isSelected });
    setText(parts.term, view?.term === undefined ? "" : say("term {term}", { term: view.term }));
    this.drawCaption(parts.caption, captionOf(condition, view, isOld));
    if (content && parts.data) this.drawData(parts, content);
    if (kind === "large") setText(parts.detail, this.detail(state, id, condition, view, leaders));
    const texts = [parts.name, parts.term, parts.caption, parts.detail].map((part) => part.textContent);
    const follows = condition === "follower" && view?.leader ? say("follows {leader}", { leader: view.leader }) : "";
    // Screen readers read the title, and it is the tooltip.
    setText(parts.title, [...texts, follows, state.entries.get(id)?.why, ...(content ? plateTexts(content) : [])].filter(Boolean).join(", "));
    const left = isUp && view?.deadline ? Math.max(0, Math.min(1, (view.deadline - t) / timeout)) : 0;
    set(parts.arc, { "stroke-dasharray": `${Math.round(left * 100)} 100` });
  }

  /** A long caption gets a smaller font. @param {Element} element @param {string} text */
  drawCaption(element, text) {
    if (element.textContent === text) return;

    const { plate } = this.places;
    const [size, room] = plate ? [15, plate.width - 58] : [13, 2 * CAPTION_SIDE - 16];
    setText(element, text);
    set(element, { "font-size": size * Math.min(1, room / textWidth(text, size)) });
  }

  /** @param {PlateContent} content */
  drawData(parts, content) {
    const key = JSON.stringify(content);
    if (key === parts.dataKey) return;

    parts.dataKey = key;
    parts.data.replaceChildren(...plateElements(content));
  }

  /** Returns the state of a candidate's election, or how far the node's log reaches, with the faults of the node itself. @param {State} state */
  detail(state, id, condition, view, leaders) {
    if (condition === "candidate" && view.votes?.length > 0) {
      const counts = { votes: view.votes.length, nodes: state.cluster.nodes.length };
      return view.isPreVote ? say("{votes} of {nodes} pre-votes", counts) : say("{votes} of {nodes} votes", counts);
    }
    if (condition === "candidate" && view.asked?.length > 0) return view.asked.length > 1 ? say("asks {count} nodes", { count: view.asked.length }) : say("is {node} alive?", { node: view.asked[0] });
    const own = state.cluster.faults.filter((fault) => !fault.links?.length && fault.kind !== "pause" && fault.struck.includes(id));
    const words = own.map((fault) => say(fault.kind.replace("-", " ")));
    // A plate shows the data itself.
    const counts = !this.places.plate;
    if (counts && view?.role && view.keys !== undefined) words.unshift(plural(view.keys, say("key"), say("keys")));
    if (counts && view?.log) {
      const last = lastIndex(view);
      const lead = leaders.length === 1 ? lastIndex(state.views.get(leaders[0])) : last;
      const behind = last < lead ? `, ${say("{count} behind", { count: NUMBERS.format(lead - last) })}` : "";
      words.unshift(plural(last, say("entry"), say("entries")) + behind);
    }
    if (view?.note) words.push(view.note);
    if (view?.recovering) words.push(say("lost its disk"));
    return words.join(" · ");
  }

  /** @param {State} state */
  drawLinks(state, ids, selected) {
    const { faults } = state.cluster;
    const causes = `${ids.map((id) => `${state.condition(id)} ${state.views.get(id)?.leader}`)} ${selected}`;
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
    const key = JSON.stringify(links);
    if (key === this.linkKey) return;
    this.linkKey = key;
    // A fault among a hundred nodes can affect thousands of links. A sample shows the same picture.
    const stride = Math.ceil(links.length / MAX_LINKS);
    const shown = links.filter((link, at) => link.leads || link.isSelected || at % stride === 0);
    const isCrowded = ids.length > MAX_CAPTIONED && shown.filter((link) => link.faults.some(Boolean)).length > MAX_CROSSES;

    const { width, height, strip } = this.frame;
    const { client } = this.places;
    const below = client ? [client, { x: 0, y: client.y + client.height, width, height: strip }] : [];
    this.room = new Labels({ width, height }, [...nodeBoxes(this.places), ...below]);
    const labels = isCrowded ? [] : shown.flatMap((link) => this.createFaultLabel(link, ids));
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
      parts.push(svg("path", { class: "mark", d: `M${at - 8} -8 l16 16 m0 -16 l-16 16` }));
    }

    const area = svg("line", { x2: length, class: "area", click: (event) => this.select([ids[a], ids[b]], event.shiftKey) });
    const transform = `translate(${way.from}) rotate(${degrees(way.angle)})`;
    return [svg("g", { transform, class: `link ${isSelected ? "chosen" : ""} ${ids.length > MAX_CAPTIONED ? "fine" : ""}` }, ...parts, area)];
  }

  /** Says what a fault does to a link. The label stands near the sender and outside the ring, and leaves the link to the messages. */
  createFaultLabel({ a, b, faults: [there, back] }, ids) {
    const way = there ? wayBetween(this.places, ids[a], ids[b]) : wayBetween(this.places, ids[b], ids[a]);
    if (!way || !(there || back) || there === "cut" || back === "cut") return [];

    const arrow = ARROWS.at(Math.round(way.angle / (Math.PI / 4)));
    const text = there === back ? there : `${arrow} ${there || back}`;
    const size = labelSizes(this.places.plate).fault;
    const extent = { width: textWidth(text, size) + 10, height: size + 6 };
    const messages = boxAround(way.point(way.length / 2), { width: 12 * size, height: (there && back ? 6.4 : 3.2) * size });
    const avoided = this.places.plate ? [messages, ...noteBoxes(this.places.centres, this.places.plate)] : [];
    const outside = way.beside(extent, [this.frame.width / 2, (this.frame.height - this.frame.strip) / 2]);
    const centre = this.room.place(outside, way.length * (this.places.plate ? 0.25 : 0.5), extent, avoided);

    const label = svg("text", { class: "fault", x: centre[0], y: centre[1] + size * 0.35 }, text);
    return [svg("g", { class: "fault-label" }, svg("rect", { ...boxAround(centre, extent), rx: 6 }), label)];
  }
}
