// Reads the facts of a recorded operation or message. Format 1 keeps them as text, and only this file knows that text.

import { store } from "./store.js";

/**
 * @typedef {{from: string, to: string, kind: string, sent: number, arrives: number, fate: string, text: string,
 *   writes?: {key: string, value?: string}[]}} Message
 * @typedef {{text: string, outcome: string, invoked: number, ended: number | null, node?: string}} Operation
 * @typedef {{index: number, term: number, leader: string}} EntryId
 * What a client asked, and what came of it. `value` is JSON text: what it wrote, or what it read.
 * @typedef {{call: string, key: string, value?: string, id: EntryId | null, outcome: string, hasAnswer: boolean,
 *   node?: string, level?: string, invoked: number, ended: number}} ClientRequest
 */

/** A value may contain the marks, so a write ends at the last of them, and the key of a read at the first. */
const WRITE_TEXT = /^(put|delete) (.*) (✓|\? |✗ |…$)(.*)$/s;
const READ_TEXT = /^(?:read|get) (.*?) (→ |\? |✗ )(.*)$/s;
const VERSION_TEXT = /, version (\d+)@(\d+):(\S+)$/;

/** Returns whether an operation is a write that a node may have taken. @param {{text: string, outcome: string}} operation */
export function isWrite({ text, outcome }) {
  return outcome !== "refused" && /^(put|delete) /.test(text);
}

/** The clients of a finished run do not record the node that they asked, and a read shows nothing without it. @param {Operation} operation */
export function isRead({ text, node }) {
  return node !== undefined && READ_TEXT.test(text);
}

/** @param {Operation} operation @returns {ClientRequest} */
export function requestOf({ text, outcome, invoked, ended, node }) {
  const version = VERSION_TEXT.exec(text);
  const id = version && { index: Number(version[1]), term: Number(version[2]), leader: version[3] };
  const hasAnswer = ended !== null && !/\? (no answer|pas de réponse)$/.test(text);
  const common = { id, outcome, hasAnswer, node, invoked, ended: ended ?? invoked };

  const read = READ_TEXT.exec(text.replace(VERSION_TEXT, ""));
  if (read) {
    const [, key, mark, result] = read;
    const hasValue = mark === "→ " && !["nothing", "rien"].includes(result);
    return { ...common, call: "get", key: cutAsInView(key), value: hasValue ? asInView(result) : undefined };
  }

  const [, call = "put", conditional = ""] = WRITE_TEXT.exec(text) ?? [];
  const content = conditional.replace(/ if [^"]*$/, "");
  const [, key = content, value] = (call === "put" && /^(.*?)=(.*)$/s.exec(content)) || [];
  return { ...common, call, key: cutAsInView(key), value: value && cutAsInView(value) };
}

/** An operation gives the length of a key or value that it has cut, and a view does not. @param {string} text */
function cutAsInView(text) {
  return text.replace(/… \(\d+ bytes\)"?$/, "…");
}

/** A read returns siblings as a list, and a view has a bar between them. @param {string} value */
function asInView(value) {
  if (!store.hasSites || !value.startsWith('{"siblings":')) return cutAsInView(value);

  try {
    return JSON.parse(value).siblings.map((/** @type {unknown} */ one) => JSON.stringify(one)).join(" | ");
  } catch {
    // The recording has cut the list.
    return value;
  }
}

/** Returns what an append carries: the entries after `prev` up to `last`, and the leader's commit index. @param {Message} message */
export function appendOf({ text }) {
  const found = /: append (?:after (\d+)@\S+|at the start): (.*?)(?: and (\d+) more)?, \S+ leads term (\d+)(?:, committed (\d+)@\S+)?$/s.exec(text);
  if (!found) return null;

  const [prev, more, term, commit] = [1, 3, 4, 5].map((at) => Number(found[at] ?? 0));
  let listed = 0;
  while (` ${found[2]}`.includes(` ${prev + listed + 1}@`)) listed += 1;

  return { prev, last: prev + listed + more, term, commit };
}

/** Returns the commit index that a leader's heartbeat announces; 0 for any other message. @param {Message} message */
export function announcedCommit({ text }) {
  return Number(/: heartbeat, .*, committed (\d+)@/.exec(text)?.[1] ?? 0);
}

/** Returns the term that a message names for its sender; 0 if it names none. @param {Message} message */
export function senderTerm({ text }) {
  return Number(/(?:leads|no known leader in) term (\d+)/.exec(text)?.[1] ?? 0);
}

/** Returns the last entry that an answer to an append confirms; 0 for any other message. @param {Message} message */
export function confirmedIndex({ text }) {
  return Number(/: append response: stored up to (\d+)$/.exec(text)?.[1] ?? 0);
}

/** @param {Message} message */
export function isRejection({ text }) {
  return /^\S+ → \S+ append rejected: /.test(text);
}

/** @param {Message} message */
export function isSnapshot({ text }) {
  return /^\S+ → \S+ snapshot up to /.test(text);
}

/** @param {Message} message */
export function isHeartbeat({ kind, text }) {
  return kind === "heartbeats" && !text.includes("heartbeat response");
}

/** @param {Message} message */
export function asksForReadIndex({ text }) {
  return text.includes(": read index request");
}

/** Returns the last entry of the sender's log, if the message names it. @param {Message} message */
export function lastEntryOf({ text }) {
  const [, index = 0, term = 0] = (/last entry (\d+)@(\d+)/.exec(text) ?? []).map(Number);
  return { index, term };
}

/** Returns the part of a message in an election. `kind` is `pre-vote`, `vote` or `ping`. @param {Message} message */
export function ballotOf({ text }) {
  const [, word, verb, term] = /^\S+ → \S+ (pre-vote|vote|ping|pong)(?: (request|granted|refused) for term (\d+))?/.exec(text) ?? [];
  if (!word) return null;

  return {
    kind: word === "pong" ? "ping" : word,
    term: Number(term ?? 0),
    isRequest: word === "ping" || verb === "request",
    isGranted: verb === "granted",
    /** The leader that the sender of a refusal knows. */
    leader: /, (\S+) leads term/.exec(text)?.[1],
  };
}
