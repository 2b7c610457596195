// A lane for each node. Dragging chooses the moment that the whole page shows.

import { html, set, Size } from "../base/dom.js";
import { duration, NUMBERS } from "../base/format.js";
import { frameLoop } from "../base/frame_loop.js";
import { firstWhere } from "../base/lists.js";
import { conditionText, labelled, say } from "../base/words.js";
import { textWidth } from "../picture/labels.js";
import { lostWrites } from "../recording/lost.js";
import { store } from "../recording/store.js";

/** @import { Recording } from "../recording/recording.js" */

/** The least width of the names of the lanes. */
const GUTTER = 64;
const AXIS = 20;

/** Steps between two labels of the time axis, in seconds. */
const STEPS = [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600];

export const MIN_SPAN = 20_000;

/** The timeline shows all time that has passed, within these limits. */
const FITTED_SPAN = { least: 2e6, most: 600e6 };

/** With fewer operations, a graph of their latencies says nothing. */
const MANY_OPERATIONS = 50;

/** The height of the graph of latencies. */
const LATENCY = 26;

/** Reads the colours of the page's style, which differ in dark mode. */
function palette() {
  const style = getComputedStyle(document.documentElement);
  const colour = (name) => style.getPropertyValue(`--${name}`).trim();
  return Object.fromEntries(["ink", "soft", "rule", "card", "lead", "follow", "candidate", "bad", "fault", "write"].map((name) => [name, colour(name)]));
}

/** Returns the condition whose shape a lane uses for `condition`. @param {string} condition */
export function shapeOf(condition) {
  return { up: "follower", silent: "down" }[condition] ?? condition;
}

export class Timeline {
  /** The width of the visible time. */
  span = FITTED_SPAN.least;
  /** Whether the visible time grows with the recording, as it does until the user zooms. */
  isFitted = true;
  /** The right end while a past moment is shown. */
  end = 0;
  font = "";
  gutter = GUTTER;
  /** What is known of the latencies in each part of the time. */
  latencies = { part: 0, bins: new Map() };

  /** @param {Recording} recording @param {(t: number) => void} choose */
  constructor(canvas, recording, choose) {
    this.canvas = canvas;
    this.recording = recording;
    this.choose = choose;
    const pen = canvas.getContext("2d");
    if (!pen) throw new Error("this browser draws no canvas");
    this.pen = pen;
    this.size = new Size(canvas);
    set(canvas, {
      pointerdown: (event) => {
        canvas.setPointerCapture(event.pointerId);
        canvas.focus();
        this.drag(event);
      },
      pointermove: (event) => event.buttons === 1 && this.drag(event),
    });
    canvas.addEventListener("wheel", (event) => this.wheel(event), { passive: false });
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.readColours());
    this.colours = palette();
  }

  readColours() {
    this.colours = palette();
    frameLoop.invalidate();
  }

  drag(event) {
    const x = event.clientX - this.canvas.getBoundingClientRect().left;
    this.choose(this.timeAt(Math.max(this.gutter, x)));
  }

  /** Zooms with a key held, so that the wheel alone still scrolls the page. */
  wheel(event) {
    if (!event.ctrlKey && !event.metaKey && !event.shiftKey) return;
    event.preventDefault();
    this.zoom(event.deltaY + event.deltaX > 0 ? 1.25 : 0.8);
  }

  zoom(factor) {
    this.isFitted = false;
    const known = Math.max(MIN_SPAN * 2, this.recording.last - this.recording.first);
    this.span = Math.min(Math.max(this.span * factor, MIN_SPAN), Math.max(30e6, known));
  }

  /** Shows all time up to `now`. @param {number} now @param {number} most */
  fit(now, most = FITTED_SPAN.most) {
    this.isFitted = true;
    this.span = Math.max(FITTED_SPAN.least, Math.min(most, now - this.recording.first));
    this.end = now;
  }

  timeAt(x) {
    return this.end - this.span + ((x - this.gutter) / (this.width - this.gutter)) * this.span;
  }

  xOf(t) {
    return this.gutter + ((t - this.end + this.span) / this.span) * (this.width - this.gutter);
  }

  /** Draws the time before `now`, or around `moment` if it is not null. */
  draw(now, moment) {
    if (moment === null) this.end = now;
    else if (moment > this.end || moment < this.end - this.span) this.end = Math.min(now, Math.max(moment + this.span / 2, this.recording.first + this.span));
    const ids = this.recording.latest.cluster.nodes.map((node) => node.id);
    this.gutter = Math.max(GUTTER, Math.min(this.size.width / 2, Math.max(...ids.map((id) => textWidth(id, 11))) + 14));
    const lane = Math.max(ids.length <= 9 ? 11 : 1.2, Math.min(20, 80 / Math.max(1, ids.length)));
    const { clients } = this.recording.run;
    const below = AXIS + 18 + lane * ids.length + 4;
    const client = Math.min(8, 16 / Math.max(1, clients.length));
    const isLoaded = this.recording.run.operations.length >= MANY_OPERATIONS;
    const operations = isLoaded ? 16 + LATENCY + 10 : 18;
    // Only the ports of live nodes count writes.
    const writes = this.recording.writes.length > 0 || clients.length === 0 ? 20 : 0;
    this.resize(below + operations + writes);
    const { pen, width, height, colours } = this;
    pen.clearRect(0, 0, width, height);
    pen.textBaseline = "middle";
    this.drawAxis();
    this.drawFaults(ids, lane);
    for (const [at, id] of ids.entries()) this.drawLane(id, AXIS + 18 + at * lane, lane);
    this.drawEvents(ids, lane);
    this.drawOperations(clients, below, client, isLoaded, moment ?? now);
    if (writes > 0) this.drawWrites(height - 20, 18, isLoaded);
    const x = Math.min(width - 1.5, this.xOf(moment ?? now));
    pen.fillStyle = colours.ink;
    pen.fillRect(x - 1, AXIS - 4, 2, height);
    pen.beginPath();
    pen.moveTo(x - 6, AXIS - 10);
    pen.lineTo(x + 6, AXIS - 10);
    pen.lineTo(x, AXIS - 2);
    pen.fill();
  }

  /** Returns what the canvas shows as rows of a table, for people who cannot see it. */
  rows() {
    const { recording, end } = this;
    const start = Math.max(recording.first, end - this.span);
    const periods = [];
    for (const [id, lane] of recording.lanes) {
      for (const [at, { t, condition, term }] of lane.entries()) periods.push([id, t, lane[at + 1]?.t ?? end, conditionText(condition) + store.inTerm(term)]);
    }
    for (const { name, what, from, to } of recording.faults) periods.push([say("faults"), from, to ?? end, `${name}: ${what}`]);
    for (const { t, event, text } of recording.events) if (event === "lost") periods.push([say("losses"), t, t, text]);
    const operations = recording.run.operations.filter(({ invoked }) => invoked >= start && invoked <= end);
    for (const [outcome, word] of Object.entries({ done: say("done"), refused: say("refused"), unknown: say("outcome unknown") })) {
      const times = operations.filter((one) => one.outcome === outcome).map((one) => recording.time.latency(one, end));
      const slowest = duration(times.reduce((one, other) => Math.max(one, other), 0));
      if (times.length > 0) periods.push([say("clients"), start, end, labelled(word, say("{count} recorded, slowest {slowest}", { count: NUMBERS.format(times.length), slowest }))]);
    }
    const visible = periods.filter(([, from, to]) => to >= start && from <= end);
    return visible.map(([lane, from, to, what]) => {
      const cells = [recording.momentText(from), recording.momentText(to), what].map((text) => html("td", {}, text));
      return html("tr", {}, html("th", { scope: "row" }, lane), ...cells);
    });
  }

  resize(height) {
    const [width, ratio] = [this.size.width, devicePixelRatio];
    if (this.width !== width || this.height !== height || this.ratio !== ratio) {
      this.width = width;
      this.height = height;
      this.ratio = ratio;
      this.canvas.style.height = `${height}px`;
      [this.canvas.width, this.canvas.height] = [Math.round(width * ratio), Math.round(height * ratio)];
      this.font = "";
    }
    this.pen.setTransform(ratio, 0, 0, ratio, 0, 0);
  }

  text(text, x, y, colour, font = "11px system-ui, sans-serif", align = "left") {
    const { pen } = this;
    // To set a font is slow, even the same one.
    if (this.font !== font) pen.font = this.font = font;
    pen.fillStyle = colour;
    pen.textAlign = align;
    pen.fillText(text, x, y, align === "right" ? x : undefined);
  }

  drawAxis() {
    const { pen, colours, recording } = this;
    const fits = (this.width - this.gutter) / 90;
    const step = (STEPS.find((one) => this.span / 1e6 / one <= fits) ?? 7200) * 1e6;
    // Labels stand at whole steps of the clock that they show.
    const zero = recording.verdict ? -recording.verdict.began : recording.header.startedAt * 1000;
    const first = Math.ceil((this.end - this.span + zero) / step) * step - zero;
    for (let t = first; t <= this.end; t += step) {
      const x = this.xOf(t);
      pen.fillStyle = colours.rule;
      pen.fillRect(x, AXIS - 2, 1, this.height);
      if (x < this.width - 40 && t >= recording.first - step / 2) this.text(recording.momentText(t, step < 1e6 ? 3 : 0), x, 7, colours.soft, undefined, "center");
    }
  }

  drawLane(id, y, height) {
    const { pen, colours } = this;
    const lane = this.recording.lanes.get(id) ?? [];
    const middle = y + height / 2;
    if (height >= 11) this.text(id, this.gutter - 10, middle, colours.ink, "12px system-ui, sans-serif", "right");
    const start = this.end - this.span;
    for (let at = Math.max(0, firstWhere(lane, (one) => one.t > start) - 1); at < lane.length; at++) {
      const { t, condition, term } = lane[at];
      if (t > this.end) break;
      const from = Math.max(this.gutter, this.xOf(t));
      const to = Math.min(this.width, this.xOf(lane[at + 1]?.t ?? this.end));
      const thick = Math.max(1, height - (height > 10 ? 3 : 1));
      this.drawSpan(shapeOf(condition), from, middle, Math.max(1, to - from), thick);
      const label = condition === "leader" ? store.leads(term) : ["killed", "paused", "down", "silent"].includes(condition) ? conditionText(condition) : "";
      if (label && height >= 16 && to - from > label.length * 6 + 8) {
        this.text(label, from + 6, middle + 0.5, condition === "leader" ? colours.card : colours.bad, "600 11px system-ui, sans-serif");
      }
    }
    pen.globalAlpha = 1;
  }

  /** Each condition has a shape of its own, not only a colour. */
  drawSpan(condition, x, middle, width, thick) {
    const { pen, colours } = this;
    if (condition === "leader") {
      pen.fillStyle = colours.lead;
      pen.fillRect(x, middle - thick / 2, width, thick);
    } else if (condition === "candidate") {
      pen.fillStyle = colours.candidate;
      for (let at = 0; at < width; at += 4) pen.fillRect(x + at, middle - thick / 2, Math.min(2, width - at), thick);
    } else if (condition === "follower") {
      pen.fillStyle = colours.follow;
      pen.fillRect(x, middle - Math.min(2, thick / 2), width, Math.min(4, thick));
    } else {
      pen.strokeStyle = colours.bad;
      pen.lineWidth = 1;
      pen.setLineDash([3, 3]);
      pen.strokeRect(x + 0.5, middle - thick / 2 + 0.5, Math.max(0, width - 1), Math.max(0, thick - 1));
      pen.setLineDash([]);
    }
  }

  drawFaults(ids, lane) {
    const { pen, colours } = this;
    this.text(say("faults"), this.gutter - 10, AXIS + 8, colours.soft, undefined, "right");
    let free = this.gutter;
    for (const { name, struck, from, to } of this.recording.faults) {
      const [left, right] = [Math.max(this.gutter, this.xOf(from)), Math.min(this.width, this.xOf(to ?? this.end))];
      if (right <= this.gutter || left >= this.width) continue;
      const width = Math.max(2, right - left);
      pen.fillStyle = colours.fault;
      pen.globalAlpha = 0.16;
      for (const id of struck) pen.fillRect(left, AXIS + 18 + ids.indexOf(id) * lane, width, ids.includes(id) ? lane : 0);
      pen.globalAlpha = 1;
      pen.fillRect(left, AXIS + 1, width, 3);
      if (left >= free && width > 20) {
        this.text(name, left, AXIS + 11, colours.fault, "600 10.5px system-ui, sans-serif");
        free = left + name.length * 6.5;
      }
    }
  }

  /** Marks lost writes where they were lost, and the moment at which a promise was broken. */
  drawEvents(ids, lane) {
    const { verdict } = this.recording;
    if (verdict?.at) {
      this.pen.fillStyle = this.colours.bad;
      this.pen.fillRect(this.xOf(verdict.at) - 1, AXIS + 4, 2, lane * ids.length + 14);
    }
    for (const { t, event, node } of this.recording.losses) {
      if (event !== "lost" || t < this.end - this.span || t > this.end) continue;
      const y = AXIS + 18 + Math.max(0, ids.indexOf(node)) * lane + lane / 2;
      this.text("✗", this.xOf(t), y, this.colours.bad, "700 17px system-ui, sans-serif", "center");
    }
  }

  /** Draws each operation as a dot in the lane of its client or node, and below them how long the answers took. */
  drawOperations(clients, y, height, isLoaded, shown) {
    const { pen, colours, recording } = this;
    const { operations } = recording.run;
    /** @type {Map<string, {y: number, drawn: number}>} */
    const lanes = new Map(clients.map((name, at) => [name, { y: y + at * height, drawn: 0 }]));
    const start = this.end - this.span;
    // The parts stay the same while the visible time grows, so that their latencies are sorted once.
    const part = 2 ** Math.round(Math.log2(this.span / 120));
    const lost = new Set(lostWrites(recording, shown).map((one) => one.operation));
    const usual = Math.max(1, Math.min(operations.length > 500 ? 2 : 6, height));
    /** @type {Map<number, number[]>} */
    const bins = new Map();
    this.text(say("clients"), this.gutter - 10, y + 8, colours.soft, undefined, "right");
    for (let at = firstWhere(operations, (one) => one.invoked > start); at < operations.length; at++) {
      const { client, invoked, ended, outcome, isMarked } = operations[at];
      if (invoked > this.end) break;
      const lane = lanes.get(client);
      const x = Math.round(this.xOf(invoked));
      const colour = isMarked ? 2 : outcome === "done" ? 1 : 0;
      // Under load, there are hundreds of operations at each pixel.
      if (lane && !lost.has(operations[at]) && lane.drawn !== 3 * x + colour) {
        lane.drawn = 3 * x + colour;
        const size = isMarked ? 4 : usual;
        pen.fillStyle = [colours.soft, colours.write, colours.bad][colour];
        pen.fillRect(x, lane.y + (height - size) / 2, size, size);
      }
      if (outcome !== "done") continue;
      const bin = Math.floor(invoked / part);
      const known = bins.get(bin);
      const latency = this.recording.time.latency(operations[at], ended);
      if (known) known.push(latency);
      else bins.set(bin, [latency]);
    }
    for (const one of lost) {
      const lane = one?.invoked > start && lanes.get(one.client);
      if (lane) this.text("✗", this.xOf(one.invoked) + 2, lane.y + height / 2, colours.bad, "700 17px system-ui, sans-serif", "center");
    }
    if (!isLoaded) return;
    const top = y + 22;
    const tall = (micros) => top + LATENCY - (Math.log10(Math.max(100, Math.min(1e7, micros)) / 100) / 5) * LATENCY;
    this.text("≤ 10 s", this.gutter - 10, top + 4, colours.soft, "9px system-ui, sans-serif", "right");
    this.text(say("latency"), this.gutter - 10, top + LATENCY / 2 + 2, colours.soft, undefined, "right");
    if (this.latencies.part !== part) this.latencies = { part, bins: new Map() };
    for (const [bin, all] of bins) {
      const sorted = this.latencies.bins.get(bin);
      const { middle, slow } = sorted?.count === all.length ? sorted : this.sortLatencies(bin, all);
      const [x, width] = [Math.max(this.gutter, this.xOf(bin * part)), Math.max(1, this.xOf(part) - this.xOf(0))];
      pen.fillStyle = colours.follow;
      const [half, most] = [tall(middle), tall(slow)];
      // From the median to the 99th percentile.
      pen.fillRect(x, most, width, Math.max(2, half - most));
    }
  }

  /** Remembers the median and the 99th percentile, because sorting all latencies takes too long for each frame. */
  sortLatencies(bin, all) {
    all.sort((a, b) => a - b);
    const sorted = { count: all.length, middle: all[all.length >> 1], slow: all[Math.floor(all.length * 0.99)] };
    this.latencies.bins.set(bin, sorted);
    return sorted;
  }

  /** Draws how many writes were acknowledged in each part of the visible time, and above them those that failed. */
  drawWrites(y, height, isLoaded) {
    const { pen, colours, recording } = this;
    const part = Math.max(20_000, 2 ** Math.round(Math.log2(this.span / 150)));
    const first = Math.floor((this.end - this.span) / part);
    const bins = Array.from({ length: Math.floor(this.end / part) - first + 1 }, () => [0, 0]);
    for (let at = firstWhere(recording.writes, (one) => one.t > this.end - this.span); at < recording.writes.length; at++) {
      const one = recording.writes[at];
      if (one.t > this.end) break;
      const bin = bins[Math.floor(one.t / part) - first];
      bin[0] += one.acknowledged;
      bin[1] += one.refused + one.unknown;
    }
    const most = Math.max(...bins.map(([good, bad]) => good + bad), 1);
    this.text(say("writes"), this.gutter - 10, y + height - 6, colours.soft, undefined, "right");
    for (const [at, [good, bad]] of bins.entries()) {
      const [left, right] = [Math.max(this.gutter, this.xOf((first + at) * part)), Math.min(this.width, this.xOf((first + at + 1) * part))];
      const width = Math.max(1, right - left - 1);
      const tall = (count) => count && Math.max(2, (count / most) * height);
      if (right <= left) continue;
      pen.fillStyle = colours.write;
      pen.fillRect(left, y + height - tall(good), width, tall(good));
      pen.fillStyle = colours.bad;
      pen.fillRect(left, y + height - tall(good) - tall(bad), width, tall(bad));
    }
    const rate = NUMBERS.format(Math.round((most / part) * 1e6));
    if (isLoaded) this.text(`≤ ${rate}/s`, this.gutter - 10, y + 2, colours.soft, "9px system-ui, sans-serif", "right");
  }
}

