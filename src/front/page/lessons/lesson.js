// The panel of a lesson. It draws one card: first its text and question, and its results and reasons once the replay has
// shown them. All texts come from a teacher's file, so they enter the page only as text.

import { byId, commandText, html, setText, withWholeNames } from "../base/dom.js";
import { frameLoop } from "../base/frame_loop.js";
import { labelled, say } from "../base/words.js";
import { report } from "../panels/controls.js";

/** @import { CardPlayback } from "./card_playback.js" */
/** @import { Card, LessonRequest, LessonState, LiveLesson, SavedLesson, StepResult } from "./sources.js" */

export class LessonPanel {
  /** @type {LiveLesson | SavedLesson | null} */
  source = null;
  /** @type {LessonState | null} */
  state = null;
  /** The phase of the replay for which the card was drawn last. */
  phase = "";
  /** What was drawn last. */
  drawn = "";
  /** Whether the page offers the tours beside its other controls. */
  hasTours = false;
  /** Whether the student waits for the cluster. */
  isWaiting = false;
  /** Whether the student has pressed a button, so that the focus should follow the lesson. */
  hasActed = false;
  /** The card and the button for which the focus has moved last. */
  focused = "";
  /** Says what the lesson waits for. It stays in the page, so that a screen reader announces its changes. */
  status = html("p", { class: "waiting", role: "status" });
  /** Says why a click has had no effect. */
  failure = html("p", { class: "bad", role: "alert" });
  content = html("div");

  /** @param {HTMLElement} element @param {CardPlayback} playback @param {() => void} showPresent */
  constructor(element, playback, showPresent) {
    this.playback = playback;
    this.element = element;
    this.showPresent = showPresent;
    element.append(this.content, this.status, this.failure);
  }

  /** @param {LiveLesson | SavedLesson} source */
  follow(source) {
    this.source = source;
    source.start((state) => {
      this.state = state;
      setText(this.failure, "");
      this.playback.follow(state);
      this.draw(state);
    });
  }

  get isShown() {
    return !this.element.hidden;
  }

  /** Draws the card again if its replay has begun, or has reached the result. */
  redraw() {
    if (this.state && this.phase !== this.playback.phase) this.draw(this.state);
  }

  /** @param {LessonRequest} request */
  async send(request) {
    this.hasActed = true;
    this.isWaiting = true;
    this.showPresent();
    if (request.do === "act") this.playback.hold();

    const failure = await this.source?.send(request);
    if (!failure) return;

    this.isWaiting = false;
    this.playback.release();
    frameLoop.invalidate();

    setText(this.failure, failure);
    this.failure.scrollIntoView({ block: "nearest" });
    if (!this.isShown) report(failure, true);
  }

  skip() {
    this.hasActed = true;
    this.playback.skip();
  }

  /** @param {string} label @param {LessonRequest} request @param {string} [style] */
  button(label, request, style) {
    // The second half of a double click would hit the button of the next card.
    const click = (/** @type {MouseEvent} */ event) => event.detail <= 1 && this.send(request);
    return html("button", { type: "button", class: style, click }, label);
  }

  /** @param {LessonState} state */
  draw(state) {
    this.phase = this.playback.phase;
    const key = JSON.stringify([state, this.phase]);
    if (key === this.drawn) return;
    this.drawn = key;
    frameLoop.invalidate();

    const isShown = state.title !== null || state.isClassroom || state.failure !== null;
    this.element.hidden = !isShown;
    document.body.classList.toggle("in-lesson", isShown);
    document.body.classList.toggle("comparing", Boolean(state.card?.table));
    this.isWaiting = state.title !== null && state.awaits === "cluster";
    this.drawTours(state);
    setText(this.status, this.isWaiting ? progress(state.card) : "");
    if (!isShown) return this.close();

    if (state.title !== null) document.title = state.title;
    const hadFocus = this.content.contains(document.activeElement);
    const parts = state.title === null ? this.menu(state) : [this.bar(state), ...this.card(state)];
    this.content.replaceChildren(...parts);

    const place = `${state.title} ${state.card?.number} ${state.awaits} ${this.phase}`;
    // The buttons of the replay keep the focus while it plays.
    if (this.phase !== "playing" && (place !== this.focused || hadFocus)) this.moveFocus();
    this.focused = place;
  }

  close() {
    this.content.replaceChildren();

    // The next frame shows the controls again.
    if (this.hasActed) requestAnimationFrame(() => byId("tours").querySelector("button")?.focus());
  }

  /** Leads a keyboard and a screen reader to what is new. */
  moveFocus() {
    if (!this.hasActed) return;

    const news = this.element.querySelector("#lesson-outcome") ?? byId("lesson-title");
    news.focus({ preventScroll: true });
    this.element.scrollTop = 0;
  }

  /** @param {LessonState} state */
  drawTours({ menu, isClassroom }) {
    this.hasTours = menu.length > 0 && !isClassroom;
    const buttons = menu.map(({ name, title }) => this.button(title, { do: "begin", lesson: name }));
    byId("tours")?.replaceChildren(...(this.hasTours ? [say("Try:"), ...buttons] : []));
  }

  /** @param {LessonState} state */
  menu({ menu, failure, isClassroom }) {
    const items = menu.map(({ name, title }) => html("li", {}, this.button(title, { do: "begin", lesson: name })));

    return [
      lessonHeading(say("Choose a lesson")),
      ...(failure ? [html("p", { class: "surprise" }, failure)] : []),
      html("p", {}, say("You predict what will happen, try it on real nodes, and read why.")),
      html("ul", { class: "menu" }, ...items),
      ...(isClassroom ? [] : [this.button(say("Leave the lesson"), { do: "leave" })]),
    ];
  }

  /** @param {LessonState} state */
  bar({ title, card, menu, isClassroom }) {
    const count = card?.progress ? [html("b", {}, card.progress)] : [];
    const name = html("span", { title: title ?? "" }, title ?? "");
    const mode = card?.mode ? [html("small", {}, card.mode)] : [];

    const buttons = [];
    if (card && !card.offersAgain && !card.table) buttons.push(this.button(say("Restart this part"), { do: "again" }));
    if (menu.length > 0) buttons.push(this.button(isClassroom ? say("Menu") : say("Leave the lesson"), { do: "leave" }));

    return html("div", { class: "title" }, ...count, name, ...buttons, ...mode);
  }

  /** @param {LessonState} state */
  card(state) {
    const { card, awaits, title } = state;
    if (!card) return [lessonHeading(title ?? "")];

    const heading = lessonHeading(card.title || title || "");
    const introduction = [...modeRule(card), heading, ...lessonParagraphs(card.text)];
    if (awaits === "action") return [...introduction, this.experiment(card)];
    if (this.playback.hidesResult) return [...introduction, ...this.suspense(card)];
    if (awaits === "cluster") return card.next === null ? introduction : [heading];
    if (card.table) return [heading, ...lessonTable(card.table), ...lessonParagraphs(card.conclusion), commandList(card.commands), this.ending(state, card)];

    // The results take the place of the text, so that the card fits the window.
    const isAnswered = card.hasAction && card.question !== null;
    return [...(isAnswered ? [heading] : introduction), resultList(card), outcome(card), this.ending(state, card)];
  }

  /** Returns what the card shows until the replay has answered its question. @param {Card} card */
  suspense({ question, prediction, next }) {
    const parts = question ? [html("h3", {}, unbroken(question.ask))] : [];
    if (question && prediction !== null) parts.push(html("p", { class: "predicted" }, unbroken(labelled(say("Your prediction"), question.choices[prediction]))));

    const click = (/** @type {MouseEvent} */ event) => event.detail <= 1 && this.skip();
    const skip = html("button", { type: "button", id: "skip", click }, say("Skip to the result"));
    return next === null ? parts : [...parts, html("div", { class: "action" }, skip)];
  }

  /** Returns the question, and the button that carries out the experiment. @param {Card} card */
  experiment(card) {
    const reminder = html("p", { class: "bad", role: "alert" });
    const submit = (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      const chosen = new FormData(form).get("prediction");
      if (card.question && chosen === null) return setText(reminder, say("First choose your prediction."));

      this.send({ do: "act", card: card.number, prediction: chosen === null ? null : Number(chosen) });
    };

    const button = html("button", { type: "submit", class: "primary" }, say("Run the experiment"));
    const action = html("div", { class: "action" }, button, commandList(card.commands));
    const form = html("form", { submit }, ...(card.question ? [questionChoices(card.question)] : []), action, reminder);
    return form;
  }

  /** Returns the buttons that lead on. @param {LessonState} state @param {Card} card */
  ending({ menu, isClassroom }, card) {
    const buttons = [];

    if (card.next !== null) buttons.push(this.button(card.next, { do: "next", card: card.number }, "primary"));
    else if (menu.length === 0) buttons.push(this.button(say("Restart the lesson"), { do: "leave" }, "primary"));
    else buttons.push(this.button(isClassroom ? say("Choose another lesson") : say("Back to the cluster"), { do: "leave" }, "primary"));

    if (card.offersAgain) buttons.push(this.button(say("Restart this part"), { do: "again" }));
    return html("div", { class: "action" }, ...buttons);
  }
}

/** @param {string} text */
function lessonHeading(text) {
  return html("h2", { id: "lesson-title", tabindex: -1 }, unbroken(text));
}

/** @param {Card} card */
function modeRule({ rule }) {
  return rule ? [html("p", { class: "rule" }, unbroken(rule))] : [];
}

/** The heading of the card shows a title. @param {string[]} texts */
function lessonParagraphs(texts) {
  return texts.filter((text) => !text.startsWith("# ")).map((text) => html("p", {}, unbroken(text)));
}

/** French puts a space before some marks, and a line must not break there. @param {string} text */
function unbroken(text) {
  return withWholeNames(text.replace(/\s(?=[;:?!»])|(?<=«)\s/g, "\u00a0"));
}

/** @param {{ask: string, choices: string[]}} question */
function questionChoices({ ask, choices }) {
  const option = (/** @type {string} */ text, /** @type {number} */ value) =>
    html("label", {}, html("input", { type: "radio", name: "prediction", value }), unbroken(text));

  return html("fieldset", {}, html("legend", {}, html("small", {}, say("Your prediction")), " ", unbroken(ask)), ...choices.map(option));
}

/** @param {string[]} commands */
function commandList(commands) {
  return html("ul", { class: "commands", lang: "en" }, ...commands.map((command) => html("li", {}, commandText(command))));
}

/** Lists what the actions have printed. The other parts of the page show the state of the cluster. @param {Card} card */
function resultList({ results }) {
  const deeds = results.filter((result) => result.kind === "deed");
  const row = (/** @type {StepResult} */ { command, output }) =>
    html("li", {}, ...(command ? [commandText(command), " "] : []), html("samp", {}, withWholeNames(output)));

  return html("ul", { class: "commands", lang: "en" }, ...deeds.map(row));
}

/** Returns what the student waits for. @param {Card | null} card */
function progress(card) {
  if (!card || card.next !== null) return say("Preparing the nodes …");

  // A remark in the middle of an experiment may give its result away.
  if (card.question) return card.hasAction ? say("The experiment is running …") : say("Preparing the nodes …");

  const last = card.results.at(-1);
  return last?.kind === "remark" ? last.output : say("The experiment is running …");
}

/** Returns the answer to the question with its reasons, and what the result means. @param {Card} card */
function outcome(card) {
  const surprises = card.surprise.map((text) => html("p", { class: "surprise" }, unbroken(text)));
  const parts = [...surprises, ...answerRows(card), ...lessonParagraphs(card.conclusion)];

  return html("div", { id: "lesson-outcome", tabindex: -1 }, ...parts);
}

/** @param {Card} card */
function answerRows({ question, answer, prediction, offersAgain }) {
  if (!question || !answer) return [];

  const { right, reasons } = answer;
  const row = (/** @type {string} */ style, /** @type {string} */ label, /** @type {number} */ choice) =>
    html("p", { class: `answer ${style}` }, html("b", {}, unbroken(label)), " ", unbroken(reasons[choice]));
  const values = (/** @type {number} */ choice) => ({ choice: question.choices[choice] });

  const rows = [html("h3", {}, unbroken(question.ask))];
  // The prediction was for an experiment that has not taken place as written.
  const isFair = !offersAgain && right !== null;
  if (isFair && prediction !== null && prediction !== right) rows.push(row("wrong", say("✗ You predicted: {choice}", values(prediction)), prediction));

  if (right === null) rows.push(html("p", { class: "answer" }, say("None of the choices describes what happened.")));
  else if (prediction === right) rows.push(row("right", say("✓ You were right: {choice}", values(right)), right));
  else rows.push(row("right", say("What happened: {choice}", values(right)), right));
  return rows;
}

/** @param {{columns: string[], rows: string[][]}} table */
function lessonTable({ columns, rows }) {
  if (rows.length === 0) return [];

  const head = html("tr", {}, html("td"), ...columns.map((mode) => html("th", { scope: "col" }, mode)));
  const row = (/** @type {string[]} */ [label, ...cells]) =>
    html("tr", {}, html("th", { scope: "row" }, label), ...cells.map((cell) => html("td", {}, withWholeNames(cell))));

  const table = html("table", {}, html("thead", {}, head), html("tbody", {}, ...rows.map(row)));

  // A table that is too wide scrolls. On a phone, the label of each row stands above its cells instead.
  return [html("div", { class: "comparison", tabindex: 0, role: "group", "aria-label": say("The results") }, table)];
}
