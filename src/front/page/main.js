// @ts-check
// Joins the parts of the page, and lets them draw in turns. A part draws only if it is out of date (`base/frame_loop.js`).

import { byId, download, onClick, set, setText } from "./base/dom.js";
import { frameLoop } from "./base/frame_loop.js";
import { unpack } from "./base/packed.js";
import { labelled, say } from "./base/words.js";
import { CardPlayback } from "./lessons/card_playback.js";
import { LessonPanel } from "./lessons/lesson.js";
import { LiveLesson, SavedLesson } from "./lessons/sources.js";
import { adoptToken, shareToken } from "./panels/access.js";
import { readAddress, writeAddress } from "./panels/address.js";
import { ClientForm } from "./panels/client_form.js";
import { Connection } from "./panels/connection.js";
import { Controls, reportFailure } from "./panels/controls.js";
import { Diagram } from "./panels/diagram.js";
import { DiagramTools, Outlines } from "./panels/diagram_tools.js";
import { EventList } from "./panels/events.js";
import { PageHeader } from "./panels/header.js";
import { LoadButton } from "./panels/load.js";
import { Logs } from "./panels/logs.js";
import { Losses } from "./panels/losses.js";
import { MessageList } from "./panels/message_list.js";
import { NodeData } from "./panels/node_data.js";
import { signs } from "./panels/signs.js";
import { Summary } from "./panels/summary.js";
import { TimeBar } from "./panels/time_bar.js";
import { TimeControls } from "./panels/time_controls.js";
import { Viewpoint } from "./panels/viewpoint.js";
import { Ring } from "./picture/ring.js";
import { recordsOf } from "./recording/columns.js";
import { lostWrites } from "./recording/lost.js";
import { Recording } from "./recording/recording.js";
import { store } from "./recording/store.js";
import { VIEW_DELAY } from "./recording/times.js";
import { presentOf } from "./story/present.js";

/** @import { State } from "./recording/recording.js" */
/** @import { Scene } from "./story/story.js" */

/** The element with the recording or the lesson in a saved page; null in the live page. */
const saved = byId("recording") ?? byId("saved-lesson");
for (const part of document.querySelectorAll(saved ? ".live" : ".saved")) part.remove();

const recording = new Recording();
const connection = saved ? null : new Connection(recording);
const viewpoint = new Viewpoint(recording, present);
const { timeline, replay } = viewpoint;
const show = viewpoint.show.bind(viewpoint);

const ring = new Ring(byId("drawing"), selectNodes);
const pageHeader = new PageHeader(viewpoint, connection);
const timeBar = new TimeBar(viewpoint);
const eventList = new EventList(recording, show);
const messageList = new MessageList();
const logs = new Logs(byId("logs"));
const nodeData = new NodeData(byId("node-data"), recording);
const outlines = new Outlines(recording);
const diagram = new Diagram(byId("messages"), recording, outlines, show);
const diagramTools = new DiagramTools(diagram, async () => answeredCard()?.recorded ?? outlines.upTo(viewpoint.moment));
const losses = new Losses(recording, show);
const controls = saved ? null : new Controls(recording, showPresent);
const clientForm = saved ? null : new ClientForm(byId("data"), viewpoint, showPresent);
const timeControls = saved ? null : new TimeControls(recording, showPresent);
const playback = new CardPlayback(viewpoint);
const lesson = new LessonPanel(byId("lesson"), playback, () => {
  viewpoint.selected = [];
  clientForm?.forget();
  show(null);
});

/** @type {Summary | null} */
let summary = null;
/** The lesson of a saved page, which decides how much of the recording the student has seen. @type {SavedLesson | null} */
let savedLesson = null;
/** What the replay shows in this frame. @type {Scene | null} */
let scene = null;
/** What the user had chosen in the last frame. */
let drawnChoice = "";
let hasPicture = false;
let timelineTimer = 0;

/** @returns {number} */
function present() {
  return (savedLesson ?? connection)?.now() ?? recording.header.now;
}

/** Returns from the past, because buttons change the cluster as it is now. */
function showPresent() {
  playback.release();
  if (viewpoint.moment !== null) show(null);
}

/** @param {string[]} ids @param {boolean} isAdded */
function selectNodes(ids, isAdded) {
  viewpoint.select(ids, isAdded);
  if (lesson.isShown && ids.length === 1) clientForm?.aimAt(ids[0], playback.focus?.keys[0]);
}

function showsAllControls() {
  return document.body.classList.contains("all-controls");
}

function showsTables() {
  return document.body.classList.contains("with-tables") && !lesson.isShown;
}

/** Returns what the picture shows outside a replay. @param {number} t */
function stillPicture(t) {
  const own = viewpoint.moment === null ? (clientForm?.requests ?? []) : [];
  const { scene, focus } = playback.narrow(presentOf(recording, t), own);
  const latest = own.at(-1);
  if (!latest) return { scene, focus };

  // The recording has an operation only when it has ended.
  const isUnrecorded = latest.stage !== "answered" && !latest.operation && !playback.focus && store.hasValues;
  const waiting = own
    .slice(0, -1)
    .filter((request) => request.exchange.answer === null && request.recordedBeginning() === undefined)
    .map(({ exchange }) => exchange);
  const withWaiting = { ...scene, exchanges: [...scene.exchanges, ...waiting] };

  return { scene: latest.addTo(withWaiting), focus: isUnrecorded ? { ...focus, keys: [latest.request.key] } : focus };
}

/** A lesson has the controls of the time only while a node is selected. */
function timeActions() {
  const hasControls = !lesson.isShown || viewpoint.selected.length > 0;
  return hasControls && viewpoint.moment === null && !playback.isHeld ? timeControls : null;
}

/** @param {State} _state @param {number} t */
function drawRing(_state, t) {
  const { electionTimeoutMs, mode } = recording.header.cluster;
  // A raft node waits up to twice the election timeout.
  const timeout = electionTimeoutMs * 1000 * (mode.election === "raft" ? 2 : 1);
  const shown = scene ? { scene, focus: replay.focus } : stillPicture(t);

  // One screen shows each log only once.
  const showsLogs = shown.focus.showsLogs && !showsTables();

  ring.timeLayer.actions = timeActions();
  ring.timeLayer.pointed = messageList.pointed;
  ring.draw(shown.scene, { ...shown.focus, showsLogs }, viewpoint.selected, timeout);
}

/** Says which moment the picture of a lesson shows, while no replay is open. */
function pictureHint() {
  if (playback.isHeld || savedLesson?.awaits === "action") return say("The cluster before the experiment.");
  return saved
    ? say("The cluster after the experiment.")
    : say("The live cluster. Click a node to write, read, or inject a fault.");
}

/** The diagram of a card would give its answer away. */
function answeredCard() {
  return playback.phase === "decided" && playback.card?.recorded ? playback.card : null;
}

/** A saved page, a past moment and a user's own nodes show the diagram without a click. @param {number} t */
function drawDiagram(t) {
  const { moment, selected } = viewpoint;
  const { messages, operations } = recording.run;
  const card = answeredCard();
  const isOffered = lesson.isShown ? card !== null : messages.length + operations.length > 0;
  const isUnasked = !lesson.isShown && (saved || moment !== null || store.hasHttpLinks);

  // The diagram of a long run is slow to lay out. It stands below the window, so the first picture does not wait for it.
  if (!hasPicture) frameLoop.invalidate();
  else if (!isOffered) diagram.draw(null, selected);
  else if (diagramTools.isOpen && lesson.isShown) diagram.draw(t, selected, card);
  else if (!diagramTools.isOpen && !isUnasked) diagram.draw(null, selected);
  else if (!saved && moment === null) diagram.follow(t, selected);
  else if (!scene || diagramTools.isOpen) diagram.draw(t, selected);

  diagramTools.draw(isOffered);
}

/** @param {State} state @param {number} t */
function drawTexts(state, t) {
  const { moment, selected } = viewpoint;
  drawDiagram(t);

  const request = clientForm?.requests.at(-1);
  pageHeader.draw(state, t, request?.isSlowMotion ?? false);
  summary?.draw(state);
  eventList.draw(t, Boolean(saved) || moment !== null || showsAllControls());
  messageList.draw(state, timeActions());
  losses.draw(state, t, connection?.isOpen ?? false);
  timeBar.draw();

  byId("logs").hidden = !store.isBuiltIn;
  byId("show-tables").hidden = !store.hasValues;
  byId("replay-again").hidden = playback.steps === null;
  setText(byId("picture-hint"), pictureHint());
  if (!connection) return;

  set(byId("live"), { "aria-pressed": moment === null });
  document.body.classList.toggle("gone", !connection.isOpen);
  byId("tours").hidden = selected.length > 0 || !lesson.hasTours;
  byId("slow-motion").hidden = !request?.usesSlowMotion;
  controls?.draw(selected, showsAllControls());
  clientForm?.draw();
  timeControls?.draw(showsAllControls());
}

function drawTimeline() {
  // A lesson shows the timeline only on request.
  if (!timeline.canvas.checkVisibility()) return;

  // The scale stands still in the past, where the user drags along it.
  const now = present();
  if (timeline.isFitted && viewpoint.moment === null && (!saved || savedLesson)) timeline.fit(now);
  timeline.draw(now, viewpoint.moment);

  // Its axis is in real time, which also passes while the time of the cluster is stopped.
  clearTimeout(timelineTimer);
  if (connection?.isOpen && viewpoint.moment === null) timelineTimer = setTimeout(outdateTimeline, timelineTurn.pause);
}

function outdateTimeline() {
  timelineTurn.version = OUT_OF_DATE;
  frameLoop.request();
}

/** @param {State} state @param {number} t */
function drawTables(state, t) {
  if (!showsTables()) return;

  const hasNewData = nodeData.draw(state, viewpoint.selected);
  const hasNewLogs = store.isBuiltIn && logs.draw(state.copy(), lostWrites(recording, t));

  // A single write appears soon. Tables that change all the time stand still long enough to be read.
  tablesTurn.pause = (hasNewData || hasNewLogs) && !scene ? 400 : 100;
}

/** No version of the frame loop equals this one. */
const OUT_OF_DATE = -1;

/** The parts of the page, each with the least milliseconds between two of its drawings, and the version that it shows. */
const ringTurn = { pause: 40, due: 0, version: OUT_OF_DATE, draw: drawRing };
const textsTurn = { pause: 60, due: 0, version: OUT_OF_DATE, draw: drawTexts };
const timelineTurn = { pause: 100, due: 0, version: OUT_OF_DATE, draw: drawTimeline };
const tablesTurn = { pause: 100, due: 0, version: OUT_OF_DATE, draw: drawTables };
const turns = [ringTurn, textsTurn, timelineTurn, tablesTurn];

function outdatedTurns() {
  return turns.filter((turn) => turn.version !== frameLoop.version);
}

/** All parts answer the user at once. Otherwise they take turns, which keeps frames short. @param {number} time */
function dueTurns(time) {
  const place = scene ? `step ${replay.at} ${scene.progress === 1}` : viewpoint.moment;
  const choice = `${place} ${playback.key} ${playback.phase} ${viewpoint.selected} ${timeline.isFitted || timeline.span}`;
  if (choice !== drawnChoice) {
    drawnChoice = choice;
    return turns;
  }

  // Messages in flight need every frame.
  const moving = ring.isMoving ? [ringTurn] : [];
  const due = outdatedTurns().filter((turn) => turn.due <= time && !moving.includes(turn));
  const longestDue = due.sort((one, other) => one.due - other.due).slice(0, 1);

  return [...moving, ...longestDue];
}

/** The page lags behind its cluster, so it goes on a little after the time has stopped. */
function isClockRunning() {
  if (!connection?.isOpen) return false;

  const now = connection.now();
  return now < recording.last || recording.time.runsAt(now);
}

/** @param {number} time */
function frame(time) {
  if (!recording.header || recording.segments.length === 0) return;
  if (!hasPicture) followAddress();
  viewpoint.followRun();

  // The clock may stop during this frame. Its last moment then needs another one.
  const hasClockRun = isClockRunning();

  playback.advance(connection?.received ?? Infinity);
  scene = replay.isOpen ? replay.advance(time) : null;
  if (scene) viewpoint.moment = scene.t;
  playback.noteDecision();
  lesson.redraw();

  const { entries } = recording.latest;
  viewpoint.selected = viewpoint.selected.filter((id) => entries.has(id));
  const t = scene?.t ?? recording.momentAt(viewpoint.moment ?? playback.stillAt ?? present());

  // Many nodes take long to draw, and must leave the browser time for clicks.
  const slowdown = Math.max(1, entries.size / 25);
  recording.order();
  for (const turn of dueTurns(time)) {
    turn.version = frameLoop.version;
    turn.draw(scene?.state ?? recording.at(t), t);
    turn.due = time + turn.pause * slowdown;
  }
  hasPicture = true;

  const span = timeline.isFitted ? null : timeline.span;
  if (!scene) writeAddress({ at: viewpoint.moment, span, nodes: viewpoint.selected, card: savedLesson?.position });

  if (hasClockRun || ring.isMoving) frameLoop.invalidate();
  else if (replay.needsFrames || outdatedTurns().length > 0) frameLoop.request();
}

/** Shows what the address asks for. */
function followAddress(hash = location.hash) {
  const { at, span, nodes, card } = readAddress(hash);
  viewpoint.endReplay();
  savedLesson?.turnTo(card);

  timeline.fit(present(), saved ? Infinity : undefined);
  if (span) timeline.zoom(span / timeline.span);
  if (at !== null) viewpoint.goTo(at);
  viewpoint.selected = nodes;
}

/** Begins to draw, and to follow the address. */
function start() {
  frameLoop.start(frame);

  // A frame may have written the old moment into the address since the change.
  addEventListener("hashchange", (event) => {
    if (!saved) takeToken(new URL(event.newURL).hash);
    followAddress(new URL(event.newURL).hash);
  });
}

/**
 * Returns the moment at which a saved page begins: the first loss, violation or change of leaders, or else its end. If
 * nodes have violated safety properties, it is late enough to name them all.
 */
function momentWorthSeeing() {
  const { events, verdict, violations } = recording;
  const elections = events.filter((one) => one.event === "leader");

  // Most recordings begin with the first leader of each site, and no node has a value then.
  const change = elections[Math.max(1, store.sites.length)];
  const changed =
    change &&
    recording.lanes
      .get(change.node)
      ?.find((one) => one.condition === "leader" && one.t >= change.t && one.t < change.t + VIEW_DELAY)?.t;

  // After its last operation, a finished run deletes its keys.
  const end = verdict && recording.operations.at(-1)?.ended;
  const violation = violations.at(-1)?.t;
  const loss = events.find((one) => one.event === "lost")?.t;
  if (violation !== undefined) return Math.max(violation, loss ?? 0);

  return loss ?? verdict?.at ?? changed ?? change?.t ?? end ?? null;
}

/** Gives the user the lines that the page was made from. */
async function downloadRecording() {
  const lines = recordsOf(await unpack(saved)).map((record) => `${JSON.stringify(record)}\n`);

  download("recording.jsonl", "application/x-ndjson", lines.join(""));
}

async function openSavedRecording() {
  outlines.saved = JSON.parse(await unpack(byId("diagrams")));
  for (const record of recordsOf(await unpack(saved))) recording.addRecord(record);

  // A cluster without a recording has operations, but no views.
  for (const { ended } of recording.run.operations) recording.header.now = Math.max(recording.header.now, ended ?? 0);

  summary = new Summary(byId("report"), recording, downloadRecording);
  timeline.fit(present(), Infinity);
  show(momentWorthSeeing());
  followAddress();
}

async function openSavedLesson() {
  savedLesson = new SavedLesson(JSON.parse(await unpack(saved)), recording);

  lesson.follow(savedLesson);
}

/** The page takes no input and draws nothing before it has all of its data. */
async function openSaved() {
  document.body.inert = true;
  setText(byId("leaders"), say("Opening the recording …"));

  try {
    await (saved.id === "saved-lesson" ? openSavedLesson() : openSavedRecording());
  } catch (error) {
    setText(byId("leaders"), say("This page cannot be opened: the file is damaged, or the browser is too old."));
    throw error;
  } finally {
    document.body.inert = false;
  }

  start();
}

/** @param {Connection} connection @param {Controls} controls */
async function openLive(connection, controls) {
  start();

  onClick("unselect", () => selectNodes([], false));
  onClick("live", () => {
    show(null);
    // The present hides this button.
    timeline.canvas.focus();
  });
  expandOnClick("show-more", "all-controls");
  expandOnClick("show-timeline", "with-timeline");
  new LoadButton(byId("load"), controls).follow(connection);

  takeToken(location.hash).then(() => {
    shareToken(() => lesson.isShown);
    lesson.follow(new LiveLesson());
  });

  const refusal = await connection.follow(() => lesson.isWaiting);
  setText(byId("leaders"), labelled(refusal.message, refusal.hint));
}

/** Takes the token out of the address, also if the user pastes it into an open page. @param {string} hash */
function takeToken(hash) {
  return adoptToken(hash).catch(reportFailure);
}

/** Lets a button open and close a part of the page. @param {string} id @param {string} bodyClass */
function expandOnClick(id, bodyClass) {
  onClick(id, () => set(byId(id), { "aria-expanded": String(document.body.classList.toggle(bodyClass)) }));
}

expandOnClick("show-details", "detailed");
expandOnClick("show-tables", "with-tables");
onClick("replay-again", () => playback.play());
onClick("show-signs", () => byId("sign-lists").replaceChildren(...signs()));

addEventListener("keydown", (event) => {
  if (event.key === "Escape" && !event.defaultPrevented) viewpoint.selected = [];
});

if (connection && controls) openLive(connection, controls);
else openSaved();
