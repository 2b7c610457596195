// What a user can do to the selected nodes. Each control shows the command that does the same.

import { byId, commandText, html, onClick, set, setText } from "../base/dom.js";
import { ENGLISH_QUOTATION, labelled, say, sayReason } from "../base/words.js";
import { distinctEnd } from "../picture/labels.js";
import { timeLeft } from "../recording/cluster_time.js";
import { store } from "../recording/store.js";
import { newAction, post } from "./access.js";

/** @import { Recording, State } from "../recording/recording.js" */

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

/** The name of the cluster that the page shows. */
let shownCluster = "";

/** Returns a command for the cluster that the page shows. @param {...(string | string[])} words */
export function ownCommand(...words) {
  return commandLine(shownCluster, ...words);
}

/** A person needs seconds to see replication lag. Heartbeats that late would cause one election after the other. */
const USUAL_DELAYS_MS = { replication: 5000, all: 200 };

const REPAIR = ["heal", THEN, "revive", "all"];

/** @param {{state: string}} node */
function needsRevival({ state }) {
  return state === "killed" || state === "down";
}

/** Returns which repairs would change something. @param {State} state */
function possibleRepairs({ cluster: { nodes, faults } }) {
  return { canHeal: faults.length > 0 || nodes.some(({ state }) => state === "paused"), canRevive: nodes.some(needsRevival) };
}

/** Revives the nodes that are not running now. They may have run when the page drew the button. @param {Recording} recording */
async function reviveAll(recording, action = newAction()) {
  for (const { id } of recording.latest.cluster.nodes.filter(needsRevival)) {
    await post(`/api/nodes/${encodeURIComponent(id)}/revive`, undefined, action);
  }
}

/**
 * The label, the words of the command, and the request. `delay` is the field in which the user chooses its delay, and
 * `obstacle` says why it cannot work now.
 * @typedef {[string, string[], () => Promise<any>, {delay?: HTMLInputElement, obstacle?: string | false}?]} Choice
 * @typedef {Record<keyof typeof USUAL_DELAYS_MS, HTMLInputElement>} DelayFields
 */

/** @param {object} body */
function injectFault(body) {
  return post("/api/faults", { ...body, by: "live page" });
}

/** It begins empty, because a browser suggests only the delays that match its text. @param {number} placeholder */
function delayField(placeholder) {
  return html("input", { type: "number", min: 1, placeholder, list: "delays", "aria-label": say("Delay in ms") });
}

/** @param {string} label @param {string[]} words @param {object} fault @param {HTMLInputElement} delay @returns {Choice} */
function delayChoice(label, words, fault, delay) {
  const delayMs = Number(delay.value || delay.placeholder);

  return [label, [...words, "--delay", `${delayMs}ms`], () => injectFault({ ...fault, delayMs }), { delay }];
}

/** Returns what can be done while no node is selected. @param {Recording} recording @param {boolean} showsAll */
function clusterChoices(recording, showsAll) {
  const { size } = recording.latest.entries;
  const obstacle = recording.latest.leaders().length === 0 && say("there is no leader");

  /** @type {Choice[]} */
  const all = [
    [say("Kill the leader"), ["kill", "leader"], () => injectFault({ kind: "kill", nodes: ["leader"] }), { obstacle }],
    [say("Isolate the leader"), ["isolate", "leader"], () => injectFault({ kind: "isolate", nodes: ["leader"] }), { obstacle }],
  ];

  if (store.sites.length > 1) {
    const groups = store.sites.flatMap((site) => ["/", site.join()]).slice(1);
    all.push([say("Partition the sites"), ["partition", ...groups], () => injectFault({ kind: "partition", groups: store.sites })]);
  } else if (size >= 3 && (showsAll || !store.hasRoles)) {
    all.push([say("Split in half"), ["partition", "--random"], () => injectFault({ kind: "split" })]);
  }

  const { canHeal, canRevive } = possibleRepairs(recording.latest);
  if (showsAll || canHeal) all.push([say("Heal all faults"), ["heal"], () => post("/api/heal", {})]);
  if (showsAll || canRevive) all.push([say("Revive all nodes"), ["revive", "all"], () => reviveAll(recording)]);
  return all;
}

/** @param {string} from @param {string} to @param {State} state @returns {Choice} */
function oneWayCut(from, to, state) {
  const ids = [...state.entries.keys()];
  const label = say("Cut {from} → {to}", { from: distinctEnd(from, ids), to: distinctEnd(to, ids) });

  return [label, ["cut", from, to, "--one-way"], () => injectFault({ kind: "links", from: [from], to: [to], cut: true, oneWay: true })];
}

/** Returns the holds that affect such a link. @param {State} state @param {(link: {from: string, to: string}) => boolean} isChosen */
function holdsOn(state, isChosen) {
  return state.cluster.faults.filter(({ held, links }) => held && links?.some(isChosen));
}

/** @param {string} label @param {{name: string}[]} holds @returns {Choice} */
function release(label, holds) {
  const names = holds.map(({ name }) => name);
  return [label, ["heal", ...names], () => post("/api/heal", { names })];
}

/** Returns the choice to hold all links of these nodes, and to release those that are held. @param {State} state @param {string[]} nodes */
function holdChoices(state, nodes) {
  const isOne = nodes.length === 1;

  // The link between two selected nodes has controls of its own.
  const isChosen = ({ from, to }) => (nodes.length === 2 ? nodes.includes(from) !== nodes.includes(to) : nodes.includes(from) || nodes.includes(to));
  const holds = holdsOn(state, isChosen);
  const coversAll = (hold) => !hold.only?.length && !hold.oneWay && hold.to?.length === state.entries.size;
  const isHeld = holds.some((hold) => coversAll(hold) && nodes.every((id) => hold.from?.includes(id)));

  /** @type {Choice[]} */
  const all = [];
  if (!isHeld) {
    const hold = () => injectFault({ kind: "links", from: nodes, to: ["all"], hold: "all" });
    all.push([isOne ? say("Hold its links") : say("Hold their links"), ["link", nodes.join(), "all", "--hold"], hold]);
  }
  if (holds.length > 0) all.push(release(isOne ? say("Release its links") : say("Release their links"), holds));
  return all;
}

/**
 * Returns what can be done.
 * @param {Recording} recording
 * @param {DelayFields} delays
 * @returns {Choice[]}
 */
function choices(recording, selected, election, delays, showsAll) {
  const state = recording.latest;
  const node = (id, verb) => post(`/api/nodes/${encodeURIComponent(id)}/${verb}`);
  if (selected.length === 0) return clusterChoices(recording, showsAll);
  if (selected.length === 1) {
    const [id] = selected;
    const condition = state.condition(id);
    if (needsRevival({ state: condition })) {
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
      [say("Isolate"), ["isolate", id], () => injectFault({ kind: "isolate", nodes: [id] })],
      ...holdChoices(state, selected),
      [say("Kill and wipe disk"), ["kill", id, "--wipe"], () => node(id, "kill?disk=wipe")],
    ];
    if (store.hasServers) {
      all.push(
        [say("Refuse connections"), ["client", id, "--outage"], () => injectFault({ kind: "client", nodes: [id], outage: true })],
        delayChoice(say("Delay"), ["client", id], { kind: "client", nodes: [id] }, delays.all),
        [say("Heal all faults"), ["heal"], () => post("/api/heal", {})],
      );
    }
    if (timeLeft(state.time, id) !== null && condition !== "paused") {
      all.push([say("Fire its timer"), ["time", "expire", id], () => post("/api/time", { do: "expire", node: id })]);
    }
    if (store.canTransfer(election) && condition === "follower") {
      const obstacle = state.time !== null && say("a transfer needs running time");
      all.push([say("Make it leader"), ["transfer", id], () => post(`/api/transfer?to=${encodeURIComponent(id)}`), { obstacle }]);
    }
    return all;
  }
  const others = state.cluster.nodes.map((one) => one.id).filter((id) => !selected.includes(id));
  /** @type {Choice} */
  const partition = [say("Partition from the rest"), ["partition", selected.join(",")], () => injectFault({ kind: "partition", groups: [selected] })];
  if (selected.length > 2) return [...(others.length > 0 ? [partition] : []), ...holdChoices(state, selected)];
  const [a, b] = selected;
  const link = { kind: "links", from: [a], to: [b] };
  const isOnLink = ({ from, to }) => selected.includes(from) && selected.includes(to);
  const holds = holdsOn(state, isOnLink);
  const replicationHolds = holds.filter(({ only }) => only?.join() === "replicate");
  const otherHolds = holds.filter((hold) => !replicationHolds.includes(hold));
  /** @type {Choice[]} */
  const all = [
    [say("Cut the link"), ["cut", a, b], () => injectFault({ ...link, cut: true })],
    oneWayCut(a, b, state),
    oneWayCut(b, a, state),
    delayChoice(say("Delay all"), ["link", a, b], link, delays.all),
    otherHolds.length > 0
      ? release(say("Release the link"), otherHolds)
      : [say("Hold the link"), ["link", a, b, "--hold"], () => injectFault({ ...link, hold: "all" })],
    replicationHolds.length > 0
      ? release(say("Release replication"), replicationHolds)
      : [say("Hold replication"), ["link", a, b, "--only", "replicate", "--hold"], () => injectFault({ ...link, only: ["replicate"], hold: "all" })],
    [say("50% packet loss"), ["link", a, b, "--loss", "50%"], () => injectFault({ ...link, loss: 50 })],
    [say("Heal the link"), ["heal", a, b], () => post("/api/heal", { between: [a, b] })],
  ];
  const lag = delayChoice(say("Delay replication"), ["link", a, b, "--only", "replicate"], { ...link, only: ["replicate"] }, delays.replication);
  if (store.isBuiltIn) all.unshift(lag);
  if (others.length > 0) all.push(partition, ...holdChoices(state, selected));
  return all;
}

/** How long a result counts as the present, in milliseconds. Any fault, election or write may outdate it. */
const RESULT_LIFETIME = 3000;

/** @type {ReturnType<typeof setTimeout> | undefined} */
let resultTimer;

/** Shows a result where everybody sees it, and reads it out. */
export function report(text, isError = false) {
  const line = byId("result");
  const parts = text.split(ENGLISH_QUOTATION);

  line.replaceChildren(...parts.map((part, at) => (at % 2 === 1 ? html("span", { lang: "en" }, part) : part)));
  line.classList.toggle("bad", isError);

  // A text that ends in dots tells of a request that waits, and its answer replaces it.
  clearTimeout(resultTimer);
  if (text && !text.endsWith(" …")) resultTimer = setTimeout(markResultAsEarlier, RESULT_LIFETIME);
}

/** A screen reader has read the result already, and must not repeat it for this label. */
function markResultAsEarlier() {
  byId("result").prepend(html("i", { "aria-hidden": "true" }, `${say("earlier")} — `));
}

/** @param {any} error */
export function reportFailure({ message, hint }) {
  report([message, hint].filter(Boolean).join(" — "), true);
}

/** @param {string} label Of the control. @param {{ownNote?: string, note?: string, set?: {expect?: string}[]}} answer */
function resultText(label, { ownNote, note, set: faults }) {
  if (ownNote) return ownNote;
  if (note) return sayReason(note);

  const expected = faults?.[0]?.expect;
  return expected ? labelled(say("prediction"), sayReason(expected)) : say("{label}: done", { label });
}

export async function copy(text) {
  await navigator.clipboard.writeText(text);
  report(say("copied: {text}", { text }));
}

/** @param {string[]} words */
function copyableCommand(words) {
  const command = ownCommand(...words);
  const button = html("button", { type: "button", title: say("Copy this command"), "aria-label": say("Copy: {command}", { command }), click: () => copy(command) }, "❐");

  return html("span", { class: "copyable" }, commandText(command, { class: "command" }), button);
}

/** The windows in which many controls have no room for their commands. The second one lacks it only while the messages are listed, and for a link. */
const NARROW_PANEL = matchMedia("(width < 1200px) and (height < 950px)");
const LOW_PANEL = matchMedia("(width >= 861px) and (height < 950px)");

const MAX_UNPACKED = 4;

export class Controls {
  parent = byId("choices");
  title = byId("selection");
  key = "";
  clicked = "";
  delays = { replication: delayField(USUAL_DELAYS_MS.replication), all: delayField(USUAL_DELAYS_MS.all) };

  /** @param {Recording} recording @param {() => void} showPresent */
  constructor(recording, showPresent) {
    this.recording = recording;
    this.showPresent = showPresent;
    onClick("afresh", () => this.perform(say("Heal and revive all"), () => this.repair()));
  }

  async repair() {
    const action = newAction();
    await post("/api/heal", {}, action);
    await reviveAll(this.recording, action);
  }

  /** Carries out a request, and reports the answer or the error. */
  async perform(label, request) {
    this.showPresent();
    report(`${label} …`);

    try {
      const answer = await request();
      report(resultText(label, answer ?? {}));
    } catch (error) {
      reportFailure(error);
    }
  }

  /** Shows what can be done to the selected nodes. @param {string[]} selected @param {boolean} showsAll Also what is rarely of use now. */
  draw(selected, showsAll) {
    const info = this.recording.header.cluster;
    shownCluster = info.name;

    const { canHeal, canRevive } = possibleRepairs(this.recording.latest);
    const needsBoth = canHeal && canRevive && !store.isAttached;
    set(byId("afresh"), { title: ownCommand(...REPAIR), hidden: !needsBoth && "" });
    byId("unselect").hidden = selected.length === 0;
    byId("how-to-select").hidden = selected.length > 1 || store.isAttached;
    document.body.classList.toggle("selecting", selected.length > 0);

    const lacksLinks = (words) => this.recording.latest.entries.size < 2 && ["isolate", "link"].includes(words[0]);
    const current = () => choices(this.recording, selected, info.mode.election, this.delays, showsAll).filter(([, words]) => store.allows(words) && !lacksLinks(words));
    const all = current();
    const lacksRoom = NARROW_PANEL.matches || (LOW_PANEL.matches && (this.recording.latest.time !== null || selected.length === 2));
    this.parent.classList.toggle("packed", lacksRoom && all.length > MAX_UNPACKED);

    const title = selected.length === 0 ? say("The cluster") : selected.join(selected.length === 2 ? " ↔ " : ", ");

    // The rows stay while the user types a delay.
    const key = JSON.stringify([info.name, title, all.map(([label, words, , { delay, obstacle } = {}]) => [label, obstacle, !delay && words])]);
    if (key === this.key) return;
    this.key = key;
    setText(this.title, title);
    const focused = [...this.parent.children].findIndex((row) => row.contains(document.activeElement));
    const rows = all.map((one, at) => (one[3]?.delay ? this.delayRow(() => current()[at], one[3].delay) : this.row(one)));
    const notes = store.isAttached ? [html("li", { class: "note" }, say("Faults cannot be injected into an attached cluster, because its nodes are managed externally."))] : [];
    this.parent.replaceChildren(...rows, ...notes);
    if (focused >= 0) rows[Math.min(focused, rows.length - 1)]?.querySelector("button").focus();
  }

  /** @param {() => Choice} choice Returns the choice with the delay that the field has now. @param {HTMLInputElement} delay */
  delayRow(choice, delay) {
    const [label, words] = choice();
    const click = () => delay.reportValidity() && this.perform(label, choice()[2]);
    const button = html("button", { type: "button", class: "do", click }, label);

    const input = () => row.lastChild.replaceWith(copyableCommand(choice()[1]));
    const row = html("li", { input }, html("span", { class: "delay" }, button, delay, "ms"), copyableCommand(words));
    return row;
  }

  /** @param {Choice} choice */
  row([label, words, request, { obstacle } = {}]) {
    // The second half of a double click would hit the button that has replaced this one: "Revive" after "Kill".
    const click = (event) => {
      if (event.detail > 1 && label !== this.clicked) return;
      this.clicked = label;

      if (obstacle) report(labelled(label, obstacle), true);
      else this.perform(label, request);
    };

    const button = html("button", { type: "button", class: "do", "aria-disabled": obstacle && "true", click }, label);
    return html("li", {}, button, obstacle ? html("small", { class: "copyable" }, obstacle) : copyableCommand(words));
  }
}
