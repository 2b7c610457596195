// @ts-check
// The form of the client in the picture. It reads and writes on a chosen node, and shows the command that does the same.
//
// While time is stopped, it sends a request that can wait as `--no-wait` does, and takes the response from the
// recording. A request that waited on its connection would end with a reload of the page.

import { byId, onClick, set, setText } from "../base/dom.js";
import { frameLoop } from "../base/frame_loop.js";
import { conditionText, labelled, quantity, say, sayReason } from "../base/words.js";
import { roleWord } from "../picture/node_box.js";
import { store } from "../recording/store.js";
import { requestOf } from "../recording/traffic.js";
import { answerOf } from "../story/answers.js";
import { bareValue } from "../story/texts.js";
import { ACCEPTED, ask, fieldsOf, outcomeOf, Refusal } from "./access.js";
import { copy, ownCommand, report, reportFailure } from "./controls.js";
import { OwnRequest } from "./own_request.js";

/** @import { NodeEntry, State } from "../recording/recording.js" */
/** @import { Viewpoint } from "./viewpoint.js" */

/** @typedef {{call: "put" | "get" | "delete", key: string, value?: string, level?: string, idempotencyKey?: string}} FormRequest */

/** The default values are words, because nodes, terms and entries are small numbers. */
const FRUITS = ["apple", "pear", "kiwi", "mango", "plum", "lime", "fig", "melon"];

/** The fields that only one call has. @type {Record<string, string | undefined>} */
const FIELD_CALLS = { value: "put", consistency: "get" };

/** Counts a number up, and goes through the fruits: after `melon` comes `apple2`. Other texts stay. @param {string} text */
function nextValue(text) {
  if (/^\d{1,9}$/.test(text)) return String(Number(text) + 1);

  const [, word, round] = text.match(/^([a-z]+)(\d{0,9})$/) ?? [];
  if (!FRUITS.includes(word)) return text;

  const next = FRUITS[FRUITS.indexOf(word) + 1];
  return next ? `${next}${round}` : `${FRUITS[0]}${Number(round || 1) + 1}`;
}

/** Returns JSON text: the given text if it is JSON, otherwise a string, as `cluster put` does. @param {string} text */
function jsonText(text) {
  try {
    JSON.parse(text);
    return text;
  } catch {
    return JSON.stringify(text);
  }
}

/**
 * Splits a JSON array into its items, or a JSON object into its names and values. Each part keeps its text, whereas
 * `JSON.parse` would round numbers, reorder fields and drop repeated ones.
 * @param {string} json
 */
function jsonParts(json) {
  const parts = [];
  let depth = 0;
  let start = 0;
  for (const { 0: token, index } of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]/g)) {
    if (token.startsWith('"')) continue;
    if (depth === 1 && ",:]}".includes(token)) parts.push(json.slice(start, index).trim());
    if ("[{".includes(token)) depth += 1;
    if (depth === 1 && ",:[{".includes(token)) start = index + 1;
    if ("]}".includes(token)) depth -= 1;
  }
  return parts;
}

/**
 * Returns a field of a JSON object as it is written.
 * @param {string} json
 * @param {string} name
 */
function fieldText(json, name) {
  const parts = jsonParts(json);
  return parts.find((_, at) => at % 2 === 1 && parts[at - 1] === `"${name}"`);
}

/**
 * Returns an answer as a sentence, and in short for the picture.
 * @param {FormRequest} request
 * @param {string} node
 * @param {{status: number, text: string}} response
 * @param {State} state
 */
function describeResponse({ call, key, value = "" }, node, { status, text }, state) {
  const fields = fieldsOf(text);
  if (status === 404)
    return { short: say("no value"), sentence: say("{node}: the key {key} does not exist", { node, key }) };

  if (outcomeOf(status) !== "done") {
    const error = sayReason(fields.error ?? text);
    const reason = fields.reason ? labelled(error, sayReason(fields.reason)) : error;
    const hint = state.entries.has(fields.leaderId) ? say("; it follows {leader}", { leader: fields.leaderId }) : "";
    return { short: say("refused"), sentence: say("{node} refused: {reason}", { node, reason }) + hint };
  }

  if (call === "put")
    return { short: "OK", sentence: say("{node} acknowledged: {key} = {value}", { node, key, value }) };
  if (call === "delete") return { short: "OK", sentence: say("{node} acknowledged: {key} is deleted", { node, key }) };

  const hasSiblings = fields.siblings?.length > 0;
  const values = hasSiblings ? jsonParts(fieldText(text, "siblings") ?? "") : [fieldText(text, "value") ?? ""];
  const found = hasSiblings
    ? say("{key} has {count} siblings: {values}", { key, count: values.length, values: values.join(", ") })
    : `${key} = ${values[0]}`;

  // A node calls itself a candidate while it only asks for pre-votes.
  const role = fields.nodeRole === state.condition(node) ? roleWord(state, node) : conditionText(fields.nodeRole);
  return { short: values.map(bareValue).join(" | "), sentence: labelled(role ? `${node} (${role})` : node, found) };
}

/** Replaces the options of a list, and keeps the choice. @param {HTMLSelectElement} select @param {HTMLOptionElement[]} options */
function setOptions(select, options) {
  const chosen = select.value;

  select.replaceChildren(...options);
  if (options.some((option) => option.value === chosen)) select.value = chosen;
}

/** Returns nothing for a store that cannot recognise a repeated write. */
function newIdempotencyKey() {
  if (!store.isBuiltIn || store.hasSites) return undefined;

  const [number] = crypto.getRandomValues(new Uint32Array(1));
  return `page-${number.toString(36)}`;
}

export class ClientForm {
  /** The user's last requests, in order. @type {OwnRequest[]} */
  requests = [];
  /** The requests whose responses only the recording will have. @type {Map<OwnRequest, FormRequest>} */
  accepted = new Map();
  /** The button whose command the form shows. Enter presses it. */
  call = "put";
  /** The same while the user points at no button. */
  chosenCall = "put";
  key = "";
  /** The write of unknown outcome that "Retry" sends again. @type {FormRequest | null} */
  unsure = null;

  /** @param {HTMLFormElement} form @param {Viewpoint} viewpoint @param {() => void} showPresent */
  constructor(form, viewpoint, showPresent) {
    this.form = form;
    this.fields = /** @type {any} */ (form.elements);
    this.viewpoint = viewpoint;
    this.recording = viewpoint.recording;

    form.addEventListener("submit", (event) => {
      event.preventDefault();
      form.classList.add("used");
      showPresent();
      this.submit(event.submitter?.getAttribute("value") ?? this.call);

      // A field would take the key that steps.
      if (this.recording.latest.time) event.submitter?.focus();
    });

    // A browser would press the first button.
    form.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" || event.isComposing || !(event.target instanceof HTMLInputElement)) return;

      event.preventDefault();
      form.requestSubmit(form.querySelector(`button[value=${this.call}]`));
    });

    form.addEventListener("input", ({ target }) => {
      const edited = this.chosenCall === "retry" ? "put" : this.chosenCall;
      this.choose(FIELD_CALLS[/** @type {HTMLInputElement} */ (target).name] ?? edited);
    });
    for (const button of form.querySelectorAll("button")) {
      const preview = () => this.showCommand(button.value);
      const endPreview = () => this.showCommand(this.chosenCall);
      if (button.value)
        set(button, { focus: preview, pointerenter: preview, blur: endPreview, pointerleave: endPreview });
    }
    onClick("copy-request", () => copy(byId("data-command").textContent));
  }

  forget() {
    this.requests = [];
    this.accepted.clear();
    this.offerRetry(null);
  }

  /** @param {FormRequest | null} write */
  offerRetry(write) {
    this.unsure = write;
    byId("retry").hidden = !write;
    this.choose(!write && this.chosenCall === "retry" ? "put" : this.chosenCall);
  }

  /** @param {string} button */
  choose(button) {
    this.chosenCall = button;
    this.showCommand(button);
  }

  /** Chooses a node, and a key unless the user has sent one. @param {string} node @param {string | undefined} key */
  aimAt(node, key) {
    this.fields.node.value = node;
    if (key && this.requests.length === 0) this.fields.key.value = key;
    this.showCommand();
  }

  draw() {
    const { latest, header } = this.recording;
    if (this.requests.some(({ run }) => run !== header.startedAt)) this.forget();
    for (const [own, request] of this.accepted) this.takeRecordedResponse(own, request);

    // Without a leader, the command would fail.
    this.form.classList.toggle("no-target", !this.fields.node.value && latest.leaders().length === 0);

    const ids = latest.cluster.nodes.map((node) => node.id);
    const key = `${header.cluster.name} ${ids} ${store.reads} ${store.hasRoles} ${latest.time?.pace}`;
    if (key === this.key) return;
    this.key = key;

    const leader = store.hasRoles ? [new Option(store.hasSites ? say("a leader") : say("the leader"), "")] : [];
    const levels = store.reads.map((level) => new Option(level));
    setOptions(this.fields.node, [...leader, ...ids.map((id) => new Option(id))]);
    setOptions(this.fields.consistency, levels);
    this.showCommand();
  }

  showCommand(button = this.call) {
    this.call = button;
    const { node, consistency } = this.fields;
    const typed = { call: button, key: this.fields.key.value, value: this.fields.value.value };
    const repeated = button === "retry" ? this.unsure : null;
    const { call, key, value } = repeated ?? typed;

    // The command would read the value `-` from its standard input.
    const text = value === "-" ? jsonText("-") : value;
    const words = [call, call === "put" ? [key, text] : [key]];
    if (node.value) words.push(call === "get" ? "--from" : "--to", node.value);
    if (call === "get" && consistency.value !== "local") words.push("--consistency", consistency.value);
    if (repeated?.idempotencyKey) words.push("--idempotency-key", repeated.idempotencyKey);
    if (this.waitsForStep({ call, level: consistency.value })) words.push("--no-wait");

    setText(byId("data-command"), ownCommand(...words));
  }

  /** Any other request is answered at once. With `--no-wait`, the next step would only report that. @param {{call: string, level?: string}} request */
  waitsForStep({ call, level }) {
    const canWait = call === "get" ? level === "linearizable" : store.hasCommits;

    return canWait && this.recording.latest.time?.pace === "stopped";
  }

  /** @param {string} button @returns {FormRequest} */
  requestFor(button) {
    const { key, value, consistency } = this.fields;
    if (button === "retry" && this.unsure) return this.unsure;
    if (button === "get") return { call: "get", key: key.value, level: consistency.value };

    const write = { key: key.value, idempotencyKey: newIdempotencyKey() };
    return button === "delete" ? { ...write, call: "delete" } : { ...write, call: "put", value: jsonText(value.value) };
  }

  /** @param {string} button */
  submit(button) {
    const { latest } = this.recording;
    this.choose(button);

    const request = this.requestFor(button);
    const target = latest.entries.get(this.fields.node.value || latest.leaders()[0]);
    const own = new OwnRequest(this.recording, this.viewpoint.present(), target?.id ?? "?", request);
    this.requests = [...this.requests.slice(-2), own];
    if (target) return this.send(target, request, own);

    own.cancel(say("no leader"));
    report(say("not sent: there is no leader; choose a node, or retry after the election"), true);
  }

  /** The next write gets another value, so that a stale or lost one can be told from it. @param {FormRequest} write */
  acknowledge(write) {
    const { value } = this.fields;
    if (write.value === jsonText(value.value)) value.value = nextValue(value.value);

    this.offerRetry(null);
  }

  /** Does nothing while the request still waits. @param {OwnRequest} own @param {FormRequest} request */
  takeRecordedResponse(own, request) {
    const operation = own.recordedOperation();
    if (!operation) return;
    this.accepted.delete(own);

    const ended = { ...requestOf(operation), node: own.exchange.node };
    const { answer, tone, text } = answerOf(this.recording, ended);
    own.end(answer, tone, ended.hasAnswer);
    report(text, tone === "no");

    if (request.call !== "get" && ended.outcome === "done") this.acknowledge(request);
    if (request.idempotencyKey && ended.outcome === "unknown") this.offerRetry(request);
  }

  /** @param {NodeEntry} target @param {FormRequest} request @param {OwnRequest} own */
  async send(target, request, own) {
    const { call, key, value, level, idempotencyKey } = request;
    report(say("the client waits for {node} …", { node: target.id }));

    try {
      const timeRuns = () => this.recording.latest.time === null;
      const response = await ask(
        target,
        call.toUpperCase(),
        key,
        level ? `?consistency=${level}` : "",
        { body: value, idempotencyKey, noWait: this.waitsForStep(request) },
        timeRuns,
      );
      if (response.status === ACCEPTED) {
        this.accepted.set(own, request);
        frameLoop.invalidate();
        return;
      }

      const { short, sentence } = describeResponse(request, target.id, response, this.recording.latest);
      const hasFailed = response.status >= 400;

      own.end(short, hasFailed ? "no" : "yes", true);
      if (call !== "get" && !hasFailed) this.acknowledge(request);
      report(own.isStepped ? sentence : `${sentence} (${quantity(Math.round(response.time))} ms)`, hasFailed);
    } catch (error) {
      const silence = call === "get" ? say("no response") : say("outcome unknown");

      own.end(error instanceof Refusal ? say("not sent") : silence, "no", false);
      if (idempotencyKey && !(error instanceof Refusal)) this.offerRetry(request);
      reportFailure(error);
    }
  }
}
