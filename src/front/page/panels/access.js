// Requests to the control server and the nodes, and the right to change something.

import { byId } from "../base/dom.js";
import { say, sayReason } from "../base/words.js";
import { store } from "../recording/store.js";
import { ownCommand } from "./controls.js";

export const TOKEN = "cluster-token";

const ANSWER_SECONDS = 5;

/** The status with which a node takes a request that does not wait for its response. */
export const ACCEPTED = 202;

/** An error that names what to do. `fields` are the further ones of the server's answer. */
export class Refusal extends Error {
  constructor(message, hint, fields = {}) {
    super(message);
    this.hint = hint;
    this.fields = fields;
  }
}

/** Returns the error for an answer of the control server. @param {{error: {message: string, hint?: string}}} answer */
function serverRefusal({ error, ...fields }) {
  return new Refusal(sayReason(error.message), sayReason(error.hint ?? ""), fields);
}

/**
 * Returns what the status of a response proves. The server puts its rules into the page.
 * @param {number} status
 * @returns {"done" | "not done" | "unknown"}
 */
export function outcomeOf(status) {
  const { done, notDone } = JSON.parse(byId("outcomes").getAttribute("content"));
  if (done.includes(status)) return "done";
  return notDone.includes(status) ? "not done" : "unknown";
}

/**
 * Returns the error for a change that may have happened.
 * @param {string} why
 */
function outcomeUnknown(why) {
  return new Error(say("outcome unknown: {why}; the change may have taken effect, or may still do so", { why }));
}

/** Returns the error for a token that the server no longer accepts. */
export function earlierRun() {
  return new Refusal(say("this page belongs to an earlier run of the cluster; open it again: {command}", { command: ownCommand("open") }));
}

/** Returns the error for what a page without the token cannot do. @param {string} message */
function withoutToken(message) {
  return new Refusal(message, say("for that, open it with: {command}", { command: ownCommand("open") }));
}

/** Takes the secret out of the address, where it would be seen on a projector and stay in the browser's history. @param {string} hash */
export async function adoptToken(hash) {
  const given = new URLSearchParams(hash.slice(1));
  const [token, ticket] = [given.get("token"), given.get("ticket")];
  given.delete("token");
  given.delete("ticket");
  if (token || ticket) history.replaceState(null, "", location.pathname + (given.size > 0 ? `#${given}` : ""));
  if (token) sessionStorage.setItem(TOKEN, token);
  if (!ticket) return;
  const response = await fetch("/api/session", { method: "POST", body: ticket });
  const answer = await response.json();
  if (!response.ok) throw serverRefusal(answer);
  sessionStorage.setItem(TOKEN, answer.token);
}

/**
 * Lets a second tab follow a lesson. The address has no token any more, so the new tab asks the open ones for it. A
 * channel reaches only the pages of this server in this browser.
 * @param {() => boolean} showsLesson
 */
export function shareToken(showsLesson) {
  const tabs = new BroadcastChannel(TOKEN);
  const own = crypto.getRandomValues(new Uint32Array(2)).join();

  tabs.addEventListener("message", ({ data }) => {
    if (data.asks && mayChange() && showsLesson()) tabs.postMessage({ to: data.asks, token: sessionStorage.getItem(TOKEN) });

    // A tab that was opened only to look must not take the answer that another one has asked for.
    if (data.to === own && !mayChange()) sessionStorage.setItem(TOKEN, data.token);
  });
  if (!mayChange()) tabs.postMessage({ asks: own });
}

export function mayChange() {
  return sessionStorage.getItem(TOKEN) !== null;
}

/** Returns the header with the token, which only the control server may get. */
export function authorization() {
  return { authorization: `Bearer ${sessionStorage.getItem(TOKEN)}` };
}

/** Returns the number with which several requests of one click become one action for `time back`. */
export function newAction() {
  return String(crypto.getRandomValues(new Uint32Array(1))[0] + 1);
}

/** Reads from the control server. @param {string} path */
export async function get(path) {
  const response = await fetch(path, { headers: mayChange() ? authorization() : {} }).catch(() => null);
  const answer = await response?.json().catch(() => null);
  if (!response || !answer) throw new Error(say("the control server did not respond"));
  if (!response.ok) throw serverRefusal(answer);

  return answer;
}

/** Posts to the control server. @param {string} path @param {object} [body] @param {string} [action] */
export async function post(path, body, action) {
  if (!mayChange()) throw withoutToken(say("this page cannot inject faults, or control the time or the load"));
  const headers = { ...authorization(), ...(action && { "x-cluster-action": action }) };
  const response = await fetch(path, { method: "POST", headers, body: body && JSON.stringify(body) }).catch(() => null);
  const answer = await response?.json().catch(() => null);
  if (!response || !answer) throw outcomeUnknown(say("the control server did not respond"));
  if (outcomeOf(response.status) === "done") return answer;
  if (response.status === 401) {
    sessionStorage.removeItem(TOKEN);
    throw earlierRun();
  }
  throw serverRefusal(answer);
}

/** Sends a request of a client to a node, on the node's own port or through the gateway. Fails if the outcome of a write is unknown. */
export async function ask(node, method, key, query, content, timeRuns) {
  // Browsers take these for directories, even if they are encoded.
  if (key === "." || key === "..") throw new Refusal(say("{key} cannot be a key: in a URL it means a directory", { key }));
  if (!store.isBuiltIn && !mayChange()) throw withoutToken(say("this page cannot send requests"));
  // A node that listens on every address is reached where this page is.
  const url = !store.isBuiltIn ? `/api/nodes/${encodeURIComponent(node.id)}` : node.url.replace("//0.0.0.0:", `//${location.hostname}:`);
  const path = `${url}/key/${encodeURIComponent(key)}${query}`;
  const isWrite = method !== "GET";
  // A browser does not tell a refused connection from a broken one. So no write is sent to a node that is not running.
  if (isWrite && store.isBuiltIn && ["killed", "down"].includes(node.state)) {
    await exchange(`${url}/status?keys=no`, "GET").catch(() => {
      throw new Refusal(say("not written: {id} is not running", node));
    });
  }
  const answer = await exchange(path, method, content, timeRuns).catch((error) => {
    const why = error.name === "TimeoutError" ? say("{id} did not respond within 5 s", node) : say("the connection to {id} failed", node);
    throw isWrite ? outcomeUnknown(why) : new Error(why);
  });
  if (answer.status === 401) throw earlierRun();
  if (isWrite && answer.status !== ACCEPTED && outcomeOf(answer.status) === "unknown") {
    const reason = sayReason(fieldsOf(answer.text).reason ?? answer.text);
    throw outcomeUnknown(say("{id} responded: {reason}", { id: node.id, reason }));
  }
  return answer;
}

/**
 * Sends a request, and reads the whole response.
 * @param {string} url
 * @param {string} method
 * @param {{body?: string, idempotencyKey?: string, noWait?: boolean}} [content]
 * @param {() => boolean} [timeRuns] The client waits without a limit while the time of the cluster is stopped or slow.
 */
async function exchange(url, method, { body, idempotencyKey, noWait } = {}, timeRuns = () => true) {
  const began = performance.now();
  const headers = new Headers(url.startsWith("/api/") ? authorization() : {});
  if (idempotencyKey) headers.set("Idempotency-Key", idempotencyKey);
  if (noWait) headers.set("x-cluster-no-wait", "yes");

  const timeout = new AbortController();
  let secondsLeft = ANSWER_SECONDS;
  const countdown = setInterval(() => {
    if (timeRuns()) secondsLeft -= 1;
    if (secondsLeft === 0) timeout.abort(new DOMException("", "TimeoutError"));
  }, 1000);

  try {
    const response = await fetch(url, { method, headers, body, signal: timeout.signal });
    const time = performance.now() - began;
    return { status: response.status, text: await response.text(), time };
  } finally {
    clearInterval(countdown);
  }
}

/**
 * Returns the fields of a node's answer, or none if it is not JSON.
 * @param {string} text
 */
export function fieldsOf(text) {
  try {
    return JSON.parse(text);
  } catch {
    return {};
  }
}

/**
 * Passes each line of the recording to `add`, and calls `updated` after each piece that arrives, with whether it ends
 * an update. Returns when the stream ends.
 * @param {string} query
 * @param {AbortSignal} signal
 */
export async function readRecording(query, signal, add, updated) {
  const response = await fetch(`/api/recording?${query}`, { signal });
  if (!response.ok || !response.body) throw serverRefusal(await response.json());
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop() ?? "";
    lines.forEach(add);
    if (lines.length > 0) updated(rest === "");
  }
}

