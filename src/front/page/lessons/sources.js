// Where a lesson comes from: the control server, or a saved file. Both give the panel the same state, and take the same requests.

import { say } from "../base/words.js";
import { authorization, earlierRun, mayChange, post, Refusal, TOKEN } from "../panels/access.js";
import { readAddress } from "../panels/address.js";
import { report } from "../panels/controls.js";
import { recordsOf } from "../recording/columns.js";
import { earlierAnswer } from "./card_playback.js";

/** @import { Recording } from "../recording/recording.js" */

/**
 * The format that `/openapi.json` describes.
 * @typedef {{kind: string, command: string | null, output: string}} StepResult
 * @typedef {{number: number, part: number, place: string | null, mode: string, title: string, text: string[],
 *   question: {ask: string, choices: string[]} | null, commands: string[], hasAction: boolean, began: number,
 *   prediction: number | null, results: StepResult[], answer: {right: number | null, reasons: string[]} | null,
 *   surprise: string[], offersAgain: boolean, conclusion: string[], table: {columns: string[], rows: string[][]} | null,
 *   next: string | null, rule: string | null, keys: string[], progress: string | null,
 *   recorded: {ended: number, mermaid: string, outline: import("../panels/diagram_outline.js").Outline} | null}} Card
 * @typedef {{menu: {name: string, title: string}[], isClassroom: boolean, title: string | null, card: Card | null,
 *   awaits: "cluster" | "action" | "next", failure: string | null}} LessonState
 * @typedef {{do: "begin" | "act" | "next" | "again" | "leave", lesson?: string, card?: number, prediction?: number | null}} LessonRequest
 */

/** How often the page asks for the state, in milliseconds: while steps run, and while the lesson waits for the student. */
const LESSON_POLL = { busy: 80, idle: 1000 };

export class LiveLesson {
  /** @type {(state: LessonState) => void} */
  changed = () => {};
  isBusy = false;
  timer = 0;
  /** Counts the requests, so that a late answer cannot replace a newer one. */
  asked = 0;
  /** The token of an earlier run. It stays stored, so that a click can say why it is refused. @type {string | null} */
  refusedToken = null;

  /** @param {(state: LessonState) => void} changed */
  start(changed) {
    this.changed = changed;
    this.poll();
  }

  async poll() {
    // A page may get its token later, when the user pastes an address.
    if (mayChange() && sessionStorage.getItem(TOKEN) !== this.refusedToken) await this.receive(this.read());
    else this.pollLater();
  }

  /** @returns {Promise<LessonState>} */
  async read() {
    const token = sessionStorage.getItem(TOKEN);
    const response = await fetch("/api/lesson", { headers: authorization() });

    // No other request carries the token before the user clicks.
    if (response.status === 401) {
      this.refusedToken = token;
      report(earlierRun().message, true);
    }

    if (!response.ok) throw new Error(response.statusText);
    return response.json();
  }

  /** Returns why the request has failed, if it has. @param {LessonRequest} request @returns {Promise<string>} */
  async send(request) {
    this.isBusy = true;
    const answer = post("/api/lesson", request);
    this.receive(answer);

    const silence = say("The cluster is not responding. If it has ended, start the lessons again with: cluster exercise --open");
    return answer.then(
      () => "",
      (error) => (error instanceof Refusal ? [error.message, error.hint].filter(Boolean).join(" — ") : silence),
    );
  }

  /** @param {Promise<LessonState>} answer */
  async receive(answer) {
    clearTimeout(this.timer);
    const number = ++this.asked;

    // A request fails between two clusters, or if another page was first. The next poll shows what is true.
    const state = await answer.catch(() => null);
    if (number !== this.asked) return;

    if (state) {
      this.isBusy = state.title !== null && state.awaits === "cluster";
      this.changed(state);
    }
    this.pollLater();
  }

  pollLater() {
    this.timer = setTimeout(() => this.poll(), this.isBusy ? LESSON_POLL.busy : LESSON_POLL.idle);
  }
}

export class SavedLesson {
  /** @type {(state: LessonState) => void} */
  changed = () => {};
  position = 0;
  loadedPart = -1;
  /** @type {number | null} */
  prediction = null;
  /** @type {LessonState["awaits"]} */
  awaits = "action";

  /** @param {{title: string, cards: Card[], recordings: string[]}} lesson @param {Recording} recording */
  constructor(lesson, recording) {
    this.lesson = lesson;
    this.recording = recording;
  }

  get card() {
    return this.lesson.cards[this.position];
  }

  /** @param {(state: LessonState) => void} changed */
  start(changed) {
    this.changed = changed;

    const { card } = readAddress(location.hash);
    const position = this.lesson.cards[card] ? card : 0;
    const earlier = earlierAnswer(this.lesson.cards[position]);

    this.enter(position);
    if (earlier) this.act(earlier.prediction);
    history.replaceState(earlier, "");
  }

  /** Returns how far the student has seen the recording. */
  now() {
    return this.awaits === "action" ? this.card.began : this.endOfCard();
  }

  /** Shows the card that the address names. @param {number} position */
  turnTo(position) {
    if (position !== this.position && this.lesson.cards[position]) this.enter(position);
  }

  /** @param {LessonRequest} request */
  send(request) {
    if (request.do === "act") this.act(request.prediction ?? null);
    else if (request.do === "next") this.enter(this.position + 1);
    else if (request.do === "again") this.enter(this.lesson.cards.findIndex((card) => card.part === this.card.part));
    else this.enter(0);
  }

  /** @param {number} position */
  enter(position) {
    this.position = position;
    this.prediction = null;
    this.load(this.card.part);
    this.tell(this.card.hasAction ? "action" : "next");
  }

  /** @param {number} part */
  load(part) {
    if (part === this.loadedPart) return;
    this.loadedPart = part;

    for (const record of recordsOf(this.lesson.recordings[part])) this.recording.addRecord(record);
  }

  endOfCard() {
    const next = this.lesson.cards[this.position + 1];
    return next?.part === this.card.part ? next.began : this.recording.last;
  }

  /** @param {number | null} prediction */
  act(prediction) {
    this.prediction = prediction;
    this.tell("next");
  }

  /** The file has each card with its result, which must stay hidden until the student has acted. @param {LessonState["awaits"]} awaits */
  tell(awaits) {
    this.awaits = awaits;

    const hidden = awaits === "next" ? {} : { results: [], answer: null, surprise: [], conclusion: [], next: null };
    const card = { ...this.card, ...hidden, number: this.position, prediction: this.prediction };

    this.changed({ menu: [], isClassroom: true, title: this.lesson.title, card, awaits, failure: null });
  }
}
