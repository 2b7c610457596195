// Joins the parts: the moment that is shown, the selection, and the connection.

import { byId, html, set, setText } from "./base/dom.js";
import { duration, plural } from "./base/format.js";
import { firstWhere } from "./base/lists.js";
import { labelled, say } from "./base/words.js";
import { CardPlayback } from "./lessons/card_playback.js";
import { LessonPanel } from "./lessons/lesson.js";
import { LiveLesson, SavedLesson } from "./lessons/sources.js";
import { adoptToken, readRecording, Refusal, shareToken } from "./panels/access.js";
import { readAddress, writeAddress } from "./panels/address.js";
import { commandLine, Controls, Data, perform, repair, REPAIR, report } from "./panels/controls.js";
import { Diagram } from "./panels/diagram.js";
import { LoadButton } from "./panels/load.js";
import { Logs } from "./panels/logs.js";
import { Losses } from "./panels/losses.js";
import { NodeData } from "./panels/node_data.js";
import { foldedText, foldOperations } from "./panels/operations.js";
import { Replay } from "./panels/replay.js";
import { signs } from "./panels/signs.js";
import { Summary } from "./panels/summary.js";
import { MIN_SPAN, Timeline } from "./panels/timeline.js";
import { Ring } from "./picture/ring.js";
import { lostWrites } from "./recording/lost.js";
import { Recording } from "./recording/recording.js";
import { store } from "./recording/store.js";
import { isRead } from "./recording/traffic.js";
import { electionStory, operationStory } from "./story/stories.js";

/** @import { State } from "./recording/recording.js" */
/** @import { Flight, Focus, ReplayStep, Scene } from "./story/story.js" */

/** How much of the past a new page asks for, in seconds. */
const PAST = 1800;

/** The page shows the cluster this much late, so that an update has arrived before it is due. */
const DELAY = 80_000;

const RETRY = 1000;

const MAX_LISTED = 60;

/** The events to which the user can jump, by their kind. */
const LANDMARKS = { election: ["leader"], fault: ["killed", "crashed"], loss: ["lost"] };

const FAULT_BEGINNINGS = [...LANDMARKS.fault, "fault-set"];

/** The text of the recording or the lesson in a saved page; null in the live page. */
const saved = byId("recording") ?? byId("saved-lesson");

export const recording = new Recording();

/** The moment that the page shows; null for the present. @type {number | null} */
let moment = null;
/** @type {string[]} */
let selected = [];
export let isConnected = false;
/** The page has all records up to this time. An update brings its messages last, so `recording.last` is ahead of it. */
let received = 0;
/** The recording's time minus the browser's. */
let offset = -Infinity;
/** What the replay shows in this frame. @type {Scene | null} */
let scene = null;
/** The moment and the visible time to which the page returns after a replay. */
let beforeReplay = { moment: /** @type {number | null} */ (null), span: 0, end: 0 };

for (const part of document.querySelectorAll(saved ? ".live" : ".saved")) part.remove();

const ring = new Ring(byId("ring"), select);
const controls = saved ? null : new Controls(byId("choices"), byId("selection"));
const logs = new Logs(byId("logs"));
const nodeData = new NodeData(byId("node-data"), recording);
const data = saved ? null : new Data(byId("data"));
/** @type {Summary | null} */
let summary = null;
const timeline = new Timeline(byId("timeline"), recording, show);
const diagram = new Diagram(byId("messages"), recording, show);
const losses = new Losses(recording, show);
const replay = new Replay(endReplay);
const playback = new CardPlayback(recording, replay);
const lesson = new LessonPanel(byId("lesson"), playback, () => {
  selected = [];
  show(null);
});
/** The lesson of a saved page, which decides how much of the recording the student has seen. @type {SavedLesson | null} */
let savedLesson = null;

export function present() {
  if (savedLesson) return savedLesson.now();
  if (saved) return recording.header.now;
  if (!isConnected) return recording.last;
  return Math.max(recording.first, performance.now() * 1000 + offset - DELAY);
}

/** Shows a past moment. After the present comes the live view again. */
function show(t) {
  endReplay();
  moment = t === null || t >= present() - timeline.span / 500 ? null : Math.max(t, recording.first);
}

function select(ids, isAdded) {
  const isSame = ids.length === selected.length && ids.every((id) => selected.includes(id));
  if (isAdded) {
    const isKnown = ids.every((id) => selected.includes(id));
    selected = isKnown ? selected.filter((id) => !ids.includes(id)) : [...new Set([...selected, ...ids])];
  } else {
    selected = isSame ? [] : ids;
  }
}

/** Returns the times of all events of a kind, in order. */
function timesOf(kind) {
  const { told, events, faults, verdict } = recording;
  if (kind === "event") return told.map((one) => one.t);
  if (kind === "violation") return verdict?.at ? [verdict.at] : [];
  const times = events.filter((one) => LANDMARKS[kind].includes(one.event)).map((one) => one.t);
  if (kind === "fault") times.push(...faults.map((one) => one.from));
  return times.sort((one, other) => one - other);
}

/** Shows the event of the chosen kind before or after the moment that is shown. */
function step(direction) {
  const t = moment ?? present();
  const kind = byId("kind").value;
  const times = timesOf(kind);
  const found = direction > 0 ? times.find((one) => one > t) : times.findLast((one) => one < t);
  endReplay();
  if (found !== undefined) moment = Math.max(found, recording.first);
  else if (direction > 0 && kind === "event") show(null);
  else report(direction > 0 ? say("the recording has no later {kind}", { kind: say(kind) }) : say("the recording has no earlier {kind}", { kind: say(kind) }));
}

/** Returns the last of `items` that began until the moment that is shown, or else the first one. */
function nearest(items, time, accepts) {
  const t = moment ?? Infinity;
  return items.findLast((one) => one[time] <= t && accepts(one)) ?? items.find(accepts);
}

function replayElection() {
  endReplay();
  const elected = nearest(recording.events, "t", (one) => one.event === "leader");
  if (elected) startReplay(say("The election of {node}", { node: elected.node }), electionStory(recording, elected).steps, null);
}

function nearestOperation() {
  return nearest(recording.run.operations, "invoked", (one) => /^(put|delete) /.test(one.text) || isRead(one));
}

function replayOperation() {
  endReplay();
  const operation = nearestOperation();
  if (!operation) return;

  const { title, steps, focus } = operationStory(recording, operation);
  startReplay(title, steps, focus);
}

/** @param {string} title @param {ReplayStep[]} steps @param {Focus | null} focus */
export function startReplay(title, steps, focus) {
  beforeReplay = { moment, span: timeline.span, end: timeline.end };
  const length = Math.max(MIN_SPAN, steps[steps.length - 1].t - steps[0].t);
  [timeline.span, timeline.end] = [length * 1.2, steps[0].t + length * 1.1];
  replay.open(title, steps, focus);
}

export function endReplay() {
  if (!replay.isOpen) return;
  replay.close();
  [moment, timeline.span, timeline.end] = [beforeReplay.moment, beforeReplay.span, beforeReplay.end];
}

/** @param {State} state */
function headline(state) {
  const { nodes } = state.cluster;
  if (!store.hasRoles && nodes.length > 0) return say("{up} of {nodes} up", { up: nodes.filter(({ id }) => state.condition(id) === "up").length, nodes: plural(nodes.length, say("node"), say("nodes")) });
  if (saved && recording.latest.views.size === 0) return say("The nodes were not recorded");
  const leaders = state.leaders();
  if (store.hasSites) return store.sitesOf(leaders).map(siteHeadline).join(", ");
  if (leaders.length > 1) return say("{count} leaders: {others} and {last}", { count: leaders.length, others: leaders.slice(0, -1).join(", "), last: leaders[leaders.length - 1] });
  if (leaders.length === 1) return `${leaders[0]} ${store.leads(state.term(leaders[0]))}`;
  const candidates = state.cluster.nodes.filter((node) => state.condition(node.id) === "candidate");
  if (candidates.length === 0) return say("No leader");
  if (candidates.some(({ id }) => !state.views.get(id)?.isPreVote)) return say("No leader: an election is under way");
  return candidates.length === 1 ? say("No leader: {node} asks for pre-votes", { node: candidates[0].id }) : say("No leader: {count} nodes ask for pre-votes", { count: candidates.length });
}

/** @param {string[]} leaders @param {number} at */
function siteHeadline(leaders, at) {
  const site = at + 1;
  if (leaders.length > 1) return say("site {site} is split between {others} and {last}", { site, others: leaders.slice(0, -1).join(", "), last: leaders[leaders.length - 1] });
  return leaders.length === 1 ? say("{leader} leads site {site}", { leader: leaders[0], site }) : say("site {site} has no leader", { site });
}

/** Returns the end of the headline, which warns if it does not tell the present. @param {number} t */
function timeNote(t) {
  if (replay.isOpen) return ` — ${say("a replay of the past")}`;
  if (moment !== null) return ` — ${say("in the past, at {time}", { time: recording.clock(t) })}`;
  return saved || isConnected ? "" : ` — ${say("the cluster does not answer")}`;
}

/** @param {State} state */
function drawHeader(state, t) {
  const { cluster } = recording.header;
  setText(byId("leaders"), headline(state));
  setText(byId("when"), timeNote(t));
  byId("headline").classList.toggle("bad", store.hasRoles && store.sitesOf(state.leaders()).some((site) => site.length !== 1));
  byId("logs").hidden = !store.isBuiltIn;
  byId("data-and-logs").hidden = saved ? !store.isBuiltIn : !store.hasClient;
  const { lost, missing } = state.cluster;
  const words = [];
  if (lost > 0) words.push(`✗ ${plural(lost, say("acknowledged write lost"), say("acknowledged writes lost"))}`);
  if (missing > 0) words.push(plural(missing, say("acknowledged write only on dead nodes"), say("acknowledged writes only on dead nodes")));
  setText(byId("lost"), words.join(" · "));
  setText(byId("promise"), labelled(cluster.name, store.describe(cluster.mode)));
  const isLive = moment === null && !saved;
  const time = recording.clock(t);
  const when = saved ? time : isLive ? say("live") : say("{time}, {duration} ago", { time, duration: duration(present() - t) });
  document.body.classList.toggle("past", !isLive && !saved);
  set(timeline.canvas, {
    "aria-valuemin": Math.round(recording.first / 1000),
    "aria-valuemax": Math.round(present() / 1000),
    "aria-valuenow": Math.round(t / 1000),
    "aria-valuetext": labelled(when, headline(state)),
  });
}

/** Draws what only the live page has. */
function drawControls(info) {
  set(byId("live"), { "aria-pressed": moment === null });
  set(byId("afresh"), { title: commandLine(info.name, ...REPAIR) });
  document.body.classList.toggle("gone", !isConnected);
  byId("unselect").hidden = selected.length === 0;
  byId("how-to-select").hidden = selected.length > 1 || store.isAttached;
  byId("afresh").hidden = store.isAttached;
  byId("tours").hidden = selected.length > 0 || !lesson.hasTours;
  document.body.classList.toggle("selecting", selected.length > 0);
  controls?.draw(recording.latest, selected, info);
  data?.draw(recording.latest, info);
}

let listed = "";

/** Lists what happened up to `t`, the latest first. An event that repeats itself is listed once. */
function drawEvents(t) {
  const { told } = recording;
  const end = firstWhere(told, (one) => one.t > t);
  // The story of a finished run tells its important operations.
  const { single, folded } = foldOperations(recording.verdict ? [] : recording.run.operations, t);
  setText(byId("folded"), foldedText(folded, recording));
  const isLoaded = folded.since <= t;

  const operations = single.map(({ invoked, node, text, outcome }) => ({ t: invoked, event: `operation ${outcome}`, node, text }));
  const key = `${told[end - 1]?.t} ${isLoaded} ${operations.length} ${operations.at(-1)?.t}`;
  if (key === listed) return;
  listed = key;
  const latest = [...told.slice(Math.max(0, end - 4 * MAX_LISTED), end), ...operations].sort((one, other) => one.t - other.t);
  const events = [];
  for (let at = latest.length - 1; at >= 0 && events.length < MAX_LISTED; at--) {
    const event = latest[at];
    const known = events.at(-1);
    if (known?.node === event.node && known?.text === event.text) known.count += 1;
    else if (isLoaded && isShared(known, event)) known.others.push(event.node);
    else events.push({ ...event, count: 1, others: [] });
  }

  // An election has no fixed number of events, so no height of the list would always reach its cause.
  const latestFault = events.find(({ event }) => FAULT_BEGINNINGS.includes(event));
  if (isLoaded && latestFault) latestFault.isPinned = true;

  listRows(byId("events"), events);
}

/** Returns whether one more node did what a row tells. They share the row under load, so that the cause of an election stays in sight. */
function isShared(row, { t, node, text }) {
  return row?.text === text && node && row.node && row.t - t < 1e6 && !row.others.includes(node);
}

/** The rows of the list by their content. @type {Map<string, any>} */
let rows = new Map();

/** Changes only the rows that differ: in most cases, the latest event comes on top. */
function listRows(list, events) {
  const known = rows;
  rows = new Map(events.map((event) => [JSON.stringify(event), event]).map(([key, event]) => [key, known.get(key) ?? eventRow(event)]));
  for (const [key, row] of known) if (!rows.has(key)) row.remove();
  let next = list.firstChild;
  for (const row of rows.values()) {
    if (row === next) next = next.nextSibling;
    else list.insertBefore(row, next);
  }
}

function eventRow({ t, event, node, text, count, others, isPinned }) {
  const time = recording.clock(t, recording.verdict ? 3 : 0);
  const repeated = count > 1 ? ` (${say("{count} times", { count })})` : "";
  const subject = others.length > 0 ? html("b", { title: [node, ...others].join(", ") }, `${node} +${others.length}`) : html("b", {}, node ?? "");
  const sentence = html("span", {}, ...(node ? [subject, " "] : []), text + repeated);
  const button = html("button", { type: "button", title: say("Show this moment"), click: () => show(t) }, html("time", {}, time), sentence);
  return html("li", { class: isPinned ? `${event} pinned` : event }, button);
}

let isPlaced = false;

/** @type {Flight[]} */
const NO_FLIGHTS = [];

/** @param {State} state */
function drawRing(state, t) {
  const { electionTimeoutMs, mode } = recording.header.cluster;
  // A raft node waits up to twice the election timeout.
  const timeout = electionTimeoutMs * 1000 * (mode.election === "raft" ? 2 : 1);
  const still = { t, state, flights: NO_FLIGHTS, progress: 1, struck: [], exchanges: [] };

  ring.draw(scene ?? still, scene ? replay.focus : playback.focus, selected, timeout);
}

function drawReplayButtons() {
  const operation = store.isBuiltIn || store.hasSites ? nearestOperation() : undefined;
  byId("replay-write").hidden = !operation;
  setText(byId("replay-write"), operation && isRead(operation) ? say("Replay the read") : say("Replay the write"));

  byId("replay-again").hidden = playback.steps === null;
  setText(byId("picture-hint"), pictureHint());
}

/** Says which moment the picture of a lesson shows, while no replay is open. */
function pictureHint() {
  if (playback.isHeld || savedLesson?.awaits === "action") return say("The cluster before the experiment.");
  return saved ? say("The cluster after the experiment.") : say("The cluster now. Click a node or a link to break it.");
}

/** @param {State} state */
function drawTexts(state, t) {
  if (!saved && moment === null && store.hasHttpLinks) diagram.follow(t, selected);
  else if (!scene) diagram.draw(saved ? t : moment, selected);
  drawHeader(state, t);
  drawEvents(t);
  losses.draw(state, t);
  byId("replay-election").hidden = !recording.events.some((one) => one.event === "leader");
  drawReplayButtons();
  if (summary) summary.draw(state);
  else if (!saved) drawControls(recording.header.cluster);
}

function drawTimeline() {
  // A lesson shows the timeline only on request.
  if (!timeline.canvas.checkVisibility()) return;

  const now = present();
  // The scale stands still in the past, where the user drags along it.
  if (timeline.isFitted && moment === null && (!saved || savedLesson)) timeline.fit(now);
  timeline.draw(now, moment);
}

/** The parts of the page, each with the milliseconds between two of its drawings while the cluster runs on. */
const parts = [
  { pause: 40, due: 0, draw: drawRing },
  { pause: 60, due: 0, draw: drawTexts },
  { pause: 100, due: 0, draw: drawTimeline },
  {
    pause: 100,
    due: 0,
    draw(state, t) {
      // A single write appears soon. Logs that change all the time stand still long enough to be read.
      this.pause = store.isBuiltIn && logs.draw(state, lostWrites(recording, t)) && !scene ? 500 : 100;
    },
  },
  {
    pause: 100,
    due: 0,
    draw(state) {
      this.pause = nodeData.draw(state, selected) && !scene ? 300 : 100;
    },
  },
];

/** What the user had chosen in the last frame. */
let drawnChoice = "";

/** Returns the parts to draw. All of them answer the user at once; otherwise they take turns, which keeps frames short. */
function dueParts(time) {
  const choice = `${scene ? `step ${replay.at} ${scene.progress === 1}` : moment} ${playback.key} ${playback.phase} ${selected} ${timeline.isFitted || timeline.span}`;
  const isNew = choice !== drawnChoice;
  drawnChoice = choice;
  // Messages in flight need every frame.
  const moving = scene && scene.progress < 1 ? [parts[0]] : [];
  const next = parts.slice(moving.length).reduce((one, other) => (other.due < one.due ? other : one));
  return isNew ? parts : next.due <= time ? [...moving, next] : moving;
}

function frame(time) {
  requestAnimationFrame(frame);
  if (!recording.header || recording.segments.length === 0) return;
  if (!isPlaced) followAddress();
  isPlaced = true;

  playback.advance(saved ? Infinity : received);
  scene = replay.isOpen ? replay.advance(time) : null;
  if (scene) moment = scene.t;
  playback.noteDecision();
  lesson.redraw();

  const { entries } = recording.latest;
  selected = selected.filter((id) => entries.has(id));
  const t = moment ?? playback.stillAt ?? present();
  // Many nodes take long to draw, and must leave the browser time for clicks.
  const slowdown = Math.max(1, entries.size / 25);
  for (const part of dueParts(time)) {
    recording.order();
    part.draw(scene?.state ?? recording.at(t), t);
    part.due = time + part.pause * slowdown;
  }
  if (!scene) writeAddress({ at: moment, span: timeline.isFitted ? null : timeline.span, nodes: selected, card: savedLesson?.position });
}

/** Shows what the address asks for. */
function followAddress(hash = location.hash) {
  const { at, span, nodes, card } = readAddress(hash);
  endReplay();
  savedLesson?.turnTo(card);
  timeline.fit(present(), saved ? Infinity : undefined);
  if (span) timeline.zoom(span / timeline.span);
  if (at !== null) show(at);
  selected = nodes;
}

/** Returns the moment at which a saved page begins: the first loss, violation or change of leaders. */
function momentWorthSeeing() {
  const { events, verdict } = recording;
  const elections = events.filter((one) => one.event === "leader");
  // The first leader is how most recordings begin.
  return events.find((one) => one.event === "lost")?.t ?? verdict?.at ?? (elections[1] ?? elections[0])?.t ?? null;
}

function openSaved() {
  for (const line of saved.textContent.split("\n")) {
    if (line) recording.add(line);
  }
  saved.remove();
  // A cluster without a recording has operations, but no views.
  const ends = recording.run.operations.map((one) => one.ended ?? 0);
  recording.header.now = ends.reduce((last, end) => Math.max(last, end), recording.header.now);
  summary = new Summary(byId("report"), recording);
  timeline.fit(present(), Infinity);
  show(momentWorthSeeing());
  followAddress();
}

function openSavedLesson() {
  savedLesson = new SavedLesson(JSON.parse(saved.textContent), recording);
  saved.remove();
  lesson.follow(savedLesson);
  savedLesson.turnTo(readAddress(location.hash).card);
}

/** Receives the recording for as long as the page is visible, and connects again when the cluster is back. */
async function follow() {
  for (;;) {
    if (document.hidden) {
      await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
      continue;
    }
    const stream = new AbortController();
    const stop = () => stream.abort();
    document.addEventListener("visibilitychange", stop, { once: true });
    const add = (line) => {
      // The rest of this update belongs to a run that the next request asks for from its start.
      if (stream.signal.aborted) return;
      const run = recording.header?.startedAt;
      recording.add(line);
      // Another run of the cluster: its recording begins anew.
      if (run !== undefined && run !== recording.header.startedAt) stop();
    };
    const updated = (/** @type {boolean} */ isComplete) => {
      received = isComplete ? recording.last : Math.min(received, recording.last);
      isConnected = true;
      // An idle engine adds no records, so its last one may be old.
      const now = Math.max(recording.last, recording.segments.length > 0 && store.isBuiltIn ? 0 : recording.header.now);
      offset = Math.max(offset - 50, now - performance.now() * 1000);
    };
    try {
      await readRecording(recording.last > 0 ? `after=${recording.last}` : `last=${PAST}`, stream.signal, add, updated);
    } catch (error) {
      if (error instanceof Refusal) return setText(byId("leaders"), `${error.message}: ${error.hint}`);
    }
    document.removeEventListener("visibilitychange", stop);

    // The next card may belong to another cluster, so its replay must wait for the next connection.
    received = 0;
    if (stream.signal.aborted) continue;
    isConnected = false;
    offset = -Infinity;
    await new Promise((resolve) => setTimeout(resolve, lesson.isWaiting ? RETRY / 10 : RETRY));
  }
}

byId("earlier").addEventListener("click", () => step(-1));
byId("later").addEventListener("click", () => step(1));
byId("replay-election").addEventListener("click", replayElection);
byId("replay-write").addEventListener("click", replayOperation);
byId("replay-again").addEventListener("click", () => playback.play());
byId("show-details").addEventListener("click", () => set(byId("show-details"), { "aria-expanded": String(document.body.classList.toggle("detailed")) }));
byId("show-signs").addEventListener("click", () => byId("sign-lists").replaceChildren(...signs()));
ring.drawing.addEventListener("pointerdown", (event) => event.target === ring.drawing && select([], false));
byId("as-table").addEventListener("click", () => byId("periods").replaceChildren(...timeline.rows()));
byId("wider").addEventListener("click", () => timeline.zoom(2));
byId("closer").addEventListener("click", () => timeline.zoom(0.5));
byId("timeline").addEventListener("keydown", (event) => {
  const action = {
    ArrowLeft: () => step(-1),
    ArrowRight: () => step(1),
    Home: () => show(recording.first),
    End: () => show(null),
    Escape: () => show(null),
    "+": () => timeline.zoom(0.5),
    "-": () => timeline.zoom(2),
  }[event.key];
  if (!action) return;
  action();
  event.preventDefault();
});
addEventListener("keydown", (event) => {
  if (event.key === "Escape" && !event.defaultPrevented) selected = [];
});
// A frame may have written the old moment into the address since the change.
addEventListener("hashchange", (event) => {
  const { hash } = new URL(event.newURL);
  if (!saved) takeToken();
  followAddress(hash);
});

/** Returns from the past, because buttons change the cluster as it is now. */
export function showPresent() {
  playback.release();
  if (moment !== null) show(null);
}

/** Takes the token out of the address, also if the user pastes it into an open page. */
function takeToken() {
  return adoptToken().catch((error) => report([error.message, error.hint].filter(Boolean).join(" — "), true));
}

if (saved?.id === "saved-lesson") {
  openSavedLesson();
} else if (saved) {
  openSaved();
} else {
  byId("afresh").addEventListener("click", () => perform(say("Heal and revive all"), repair));
  byId("unselect").addEventListener("click", () => select([], false));
  byId("live").addEventListener("click", () => show(null));
  takeToken().then(() => {
    shareToken(() => lesson.isShown);
    lesson.follow(new LiveLesson());
  });
  new LoadButton(byId("load")).follow();
  follow();
}
requestAnimationFrame(frame);
