// What a user can do to the selected nodes. Each control shows the command that does the same.

import { byId, html, setText } from "../base/dom.js";
import { say } from "../base/words.js";
import { recording, showPresent } from "../main.js";
import { State } from "../recording/recording.js";
import { store } from "../recording/store.js";
import { ask, fieldsOf, outcomeOf, post } from "./access.js";

/** Quotes a word for a shell. */
function quoted(word) {
  return /^(?!=)[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** Stands between the words of two commands. */
const THEN = "\0";

/**
 * Returns a command for a shell. A list among the words holds the user's texts, which must not be taken for flags.
 * @param {string} cluster
 * @param {...(string | string[])} words
 * @returns {string}
 */
export function commandLine(cluster, ...words) {
  const end = words.indexOf(THEN);
  if (end >= 0) return `${commandLine(cluster, ...words.slice(0, end))}; ${commandLine(cluster, ...words.slice(end + 1))}`;
  const name = cluster && cluster !== "default" ? ["--cluster", cluster] : [];
  const texts = words.filter((word) => Array.isArray(word)).flat();
  const ordered = texts.some((text) => text.startsWith("-"))
    ? [...words.filter((word) => !Array.isArray(word)), ...name, "--", ...texts]
    : [...words.flat(), ...name];
  return ["cluster", ...ordered].map(quoted).join(" ");
}

export const REPAIR = ["heal", THEN, "revive", "all"];

export async function repair() {
  await post("/api/heal", {});
  await reviveAll();
}

/** Revives the nodes that are dead now. They may have been alive when the page drew the button. */
async function reviveAll() {
  for (const { id, state } of recording.latest.cluster.nodes) {
    if (state === "killed" || state === "down") await post(`/api/nodes/${encodeURIComponent(id)}/revive`);
  }
}

/**
 * The label, the words of the command, and the request.
 * @typedef {[string, string[], () => Promise<any>]} Choice
 */

/**
 * Returns what can be done.
 * @param {State} state
 * @returns {Choice[]}
 */
function choices(state, selected, election) {
  const node = (id, verb) => post(`/api/nodes/${encodeURIComponent(id)}/${verb}`);
  const fault = (body) => post("/api/faults", { ...body, by: "live page" });
  if (selected.length === 0) {
    return [
      [say("Kill the leader"), ["kill", "leader"], () => fault({ kind: "kill", nodes: ["leader"] })],
      [say("Isolate the leader"), ["isolate", "leader"], () => fault({ kind: "isolate", nodes: ["leader"] })],
      store.sites.length > 1
        ? [say("Cut the sites apart"), ["partition", ...store.sites.flatMap((site) => ["/", site.join()]).slice(1)], () => fault({ kind: "partition", groups: store.sites })]
        : [say("Split in halves"), ["partition", "--random"], () => fault({ kind: "split" })],
      [say("Heal all faults"), ["heal"], () => post("/api/heal", {})],
      [say("Revive all nodes"), ["revive", "all"], reviveAll],
    ];
  }
  if (selected.length === 1) {
    const [id] = selected;
    const condition = state.condition(id);
    const isDead = condition === "killed" || condition === "down";
    if (isDead) {
      return [
        [say("Revive"), ["revive", id], () => node(id, "revive")],
        [say("Wipe its disk"), ["kill", id, "--wipe"], () => node(id, "kill?disk=wipe")],
      ];
    }
    /** @type {Choice[]} */
    const all = [
      [say("Kill"), ["kill", id], () => node(id, "kill")],
      condition === "paused"
        ? [say("Resume"), ["resume", id], () => node(id, "resume")]
        : [say("Pause"), ["pause", id], () => node(id, "pause")],
      [say("Isolate"), ["isolate", id], () => fault({ kind: "isolate", nodes: [id] })],
      [say("Kill and wipe disk"), ["kill", id, "--wipe"], () => node(id, "kill?disk=wipe")],
    ];
    if (store.hasServers) {
      all.push(
        [say("Refuse connections"), ["client", id, "--outage"], () => fault({ kind: "client", nodes: [id], outage: true })],
        [say("Delay by 200 ms"), ["client", id, "--delay", "200ms"], () => fault({ kind: "client", nodes: [id], delayMs: 200 })],
        [say("Heal all faults"), ["heal"], () => post("/api/heal", {})],
      );
    }
    if (store.canTransfer(election) && condition === "follower") {
      all.push([say("Make it leader"), ["transfer", id], () => post(`/api/transfer?to=${encodeURIComponent(id)}`)]);
    }
    return all;
  }
  const others = state.cluster.nodes.map((one) => one.id).filter((id) => !selected.includes(id));
  /** @type {Choice} */
  const partition = [say("Partition"), ["partition", selected.join(",")], () => fault({ kind: "partition", groups: [selected] })];
  if (selected.length > 2) return others.length > 0 ? [partition] : [];
  const [a, b] = selected;
  const link = { kind: "links", from: [a], to: [b] };
  /** @type {Choice[]} */
  const all = [
    [say("Cut the link"), ["cut", a, b], () => fault({ ...link, cut: true })],
    [say("Cut one way"), ["cut", a, b, "--one-way"], () => fault({ ...link, cut: true, oneWay: true })],
    [say("Delay by 200 ms"), ["link", a, b, "--delay", "200ms"], () => fault({ ...link, delayMs: 200 })],
    [say("Lose half"), ["link", a, b, "--loss", "50%"], () => fault({ ...link, loss: 50 })],
    [say("Heal the link"), ["heal", a, b], () => post("/api/heal", { between: [a, b] })],
  ];
  if (others.length > 0) all.push(partition);
  return all;
}

/** Shows a result where everybody sees it, and reads it out. */
export function report(text, isError = false) {
  const line = byId("result");
  setText(line, text);
  line.classList.toggle("bad", isError);
}

/** Carries out a request, and reports the answer or the error. */
export async function perform(label, request) {
  showPresent();
  try {
    report(`${label} …`);
    const answer = await request();
    const expected = answer?.set?.[0]?.expect;
    report(answer?.note ?? (expected ? say(expected) : say("{label}: done", { label })));
  } catch (error) {
    report([error.message, error.hint].filter(Boolean).join(" — "), true);
  }
}

export async function copy(text) {
  await navigator.clipboard.writeText(text);
  report(say("copied: {text}", { text }));
}

export class Controls {
  constructor(parent, title) {
    this.parent = parent;
    this.title = title;
    this.key = "";
    this.clicked = "";
  }

  /** Shows what can be done to the selected nodes. */
  draw(state, selected, info) {
    const all = choices(state, selected, info.mode.election).filter(([, words]) => store.allows(words));
    const title = selected.length === 0 ? say("The cluster") : selected.join(selected.length === 2 ? " ↔ " : ", ");
    const key = JSON.stringify([title, all.map(([label, words]) => [label, words])]);
    if (key === this.key) return;
    this.key = key;
    setText(this.title, title);
    const focused = [...this.parent.children].findIndex((row) => row.contains(document.activeElement));
    const rows = all.map((one) => this.row(one, info));
    const notes = store.isAttached ? [html("li", { class: "note" }, "An attached cluster gets no faults, because someone else runs its nodes.")] : [];
    this.parent.replaceChildren(...rows, ...notes);
    if (focused >= 0) rows[Math.min(focused, rows.length - 1)]?.querySelector("button").focus();
  }

  row([label, words, request], info) {
    const command = commandLine(info.name, ...words);
    // The second half of a double click would hit the button that has replaced this one: "Revive" after "Kill".
    const click = (event) => {
      if (event.detail > 1 && label !== this.clicked) return;
      this.clicked = label;
      perform(label, request);
    };
    return html(
      "li",
      {},
      html("button", { type: "button", class: "do", click }, label),
      html("button", { type: "button", class: "command", title: say("Copy this command"), "aria-label": say("Copy: {command}", { command }), click: () => copy(command) }, command),
    );
  }
}

/** Returns JSON text: the given text if it is JSON, otherwise a string, as `cluster put` does. */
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

/** Reads and writes on a chosen node. */
export class Data {
  constructor(form) {
    this.form = form;
    this.fields = form.elements;
    this.info = { name: "" };
    this.state = new State();
    this.ids = "";
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.send(event.submitter?.value ?? "put");
    });
    form.addEventListener("input", () => this.showCommand());
    for (const button of form.querySelectorAll("button[value]")) {
      for (const kind of ["focus", "pointerenter"]) button.addEventListener(kind, () => this.showCommand(button.value));
    }
    byId("data-command").addEventListener("click", (event) => copy(event.target.textContent));
    this.verb = "put";
  }

  draw(state, info) {
    [this.state, this.info] = [state, info];
    const ids = state.cluster.nodes.map((node) => node.id);
    const key = `${ids} ${store.reads} ${store.hasRoles}`;
    if (this.ids === key) return;
    this.ids = key;
    const level = this.fields.consistency.value;
    this.fields.consistency.replaceChildren(...store.reads.map((read) => html("option", {}, read)));
    if (store.reads.includes(level)) this.fields.consistency.value = level;
    const leader = store.hasRoles ? [html("option", { value: "" }, store.hasSites ? "a leader" : "the leader")] : [];
    const chosen = this.fields.node.value;
    this.fields.node.replaceChildren(...leader, ...ids.map((id) => html("option", {}, id)));
    if (ids.includes(chosen)) this.fields.node.value = chosen;
    this.showCommand();
  }

  showCommand(verb = this.verb) {
    this.verb = verb;
    const { key, value, node, consistency } = this.fields;
    // The command would read the value `-` from its standard input.
    const text = value.value === "-" ? jsonText("-") : value.value;
    const words = [verb, verb === "put" ? [key.value, text] : [key.value]];
    if (node.value) words.push(verb === "get" ? "--from" : "--to", node.value);
    if (verb === "get" && consistency.value !== "local") words.push("--consistency", consistency.value);
    setText(byId("data-command"), commandLine(this.info.name, ...words));
  }

  async send(verb) {
    this.showCommand(verb);
    const { key, value, node, consistency } = this.fields;
    const id = node.value || this.state.leaders()[0];
    const target = this.state.cluster.nodes.find((one) => one.id === id);
    if (!target) return report("no node leads now: wait for the election, or choose a node", true);
    const query = verb === "get" ? `?consistency=${consistency.value}` : "";
    const method = verb.toUpperCase();
    showPresent();
    // The user may change the form before the answer comes.
    const [name, sent] = [key.value, verb === "put" ? jsonText(value.value) : undefined];
    try {
      const answer = await ask(target, method, name, query, sent);
      const sentence = this.describe(verb, id, name, sent, answer);
      report(`${sentence} (${answer.time.toFixed(0)} ms)`, answer.status >= 400);
    } catch (error) {
      report(error.message, true);
    }
    // The next write gets another value, so that a stale, lost or unknown one can be told from it.
    if (sent === value.value && /^\d{1,9}$/.test(value.value)) value.value = Number(sent) + 1;
    this.showCommand();
  }

  describe(verb, id, key, sent, { status, text }) {
    const answer = fieldsOf(text);
    if (status === 404) return `${id}: the key ${key} does not exist`;
    if (outcomeOf(status) !== "done") {
      const hint = answer.leaderId && answer.leaderId !== "Unknown" ? `; it follows ${answer.leaderId}` : "";
      return `${id} refused: ${answer.error ?? text}${answer.reason ? `: ${answer.reason}` : ""}${hint}`;
    }
    const siblings = answer.siblings?.length > 0 ? jsonParts(fieldText(text, "siblings") ?? "") : [];
    const found = siblings.length > 0 ? `has ${siblings.length} siblings: ${siblings.join(", ")}` : `= ${fieldText(text, "value")}`;
    if (verb === "get") return `${id}${answer.nodeRole ? ` (${answer.nodeRole})` : ""}: ${key} ${found}`;
    return `${id} acknowledged: ${verb === "put" ? `${key} = ${sent}` : `${key} is deleted`}`;
  }
}

