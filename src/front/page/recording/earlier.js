// @ts-check
// Gives the records of earlier releases the typed fields that they lack. Those releases kept some facts only in sentences
// and names. Each record passes here once, on its way in, and no other module reads a sentence.

import { parsedJson } from "./values.js";

/** @import { Fault, View } from "./recording.js" */
/** @import { Store } from "./store.js" */
/** @import { Message, Operation } from "./traffic.js" */

/** A value may contain the marks, so a write ends at the last of them, and the key of a read at the first. */
const WRITE_TEXT = /^(put|delete) (.*) (?:✓|\? |✗ |…$)(.*)$/s;
const READ_TEXT = /^(?:read|get) (.*?) (→ |\? |✗ |…$)(.*)$/s;
const VERSION_TEXT = /, version (\d+)@(\d+):(\S+)$/;

const QUOTED_TEXT = /"(?:[^"\\]|\\.)*"/g;

/** The type of a message, by the beginning of its sentence. The first one that fits counts. */
const MESSAGE_TYPES = Object.entries({
  "heartbeat response": "heartbeat-ack",
  heartbeat: "heartbeat",
  "append re": "append-ack",
  append: "append",
  "snapshot up to": "install-snapshot",
  "pre-vote request": "pre-vote",
  "vote request": "vote",
  "pre-vote": "vote-ack",
  vote: "vote-ack",
  ping: "probe",
  pong: "probe-ack",
  "read index request": "read-index",
});

/**
 * Adds the missing fields of a message or an operation.
 * @param {{message?: Message, operation?: Operation}} record
 * @param {Store} store
 */
export function upgradeTraffic({ message, operation }, store) {
  if (message && !message.type && message.kind !== "clients" && store.hasValues) {
    Object.assign(message, messageFields(message));
  }

  if (operation && !operation.call) Object.assign(operation, operationFields(operation, store));
}

/** @param {Message} message @returns {Partial<Message>} */
function messageFields({ from, to, text }) {
  // Keys and values stand in quotes, and may look like the rest of the sentence.
  const content = text.slice(`${from} → ${to}: `.length).replace(QUOTED_TEXT, "");
  const type = MESSAGE_TYPES.find(([beginning]) => content.startsWith(beginning))?.[1];
  const number = (/** @type {RegExp} */ pattern) => Number(pattern.exec(content)?.[1] ?? 0);

  const common = {
    type,
    term: number(/(?:leads|no known leader in|request for) term (\d+)/),
    leader: /(\S+) leads term/.exec(content)?.[1],
    commit: number(/, committed (\d+)@/),
    lastIndex: number(/last entry (\d+)@/),
    lastTerm: number(/last entry \d+@(\d+)/),
  };

  if (type === "append") {
    const listed = content.match(/(?<!after|committed) \d+@\d+/g)?.length ?? 0;
    return { ...common, prev: number(/^append after (\d+)@/), count: listed + number(/ and (\d+) more/) };
  }
  if (type === "vote-ack") {
    const pre = content.startsWith("pre-");
    return { ...common, forTerm: number(/for term (\d+)/), pre, granted: content.includes("vote granted") };
  }
  if (content.startsWith("append rejected")) {
    return { ...common, stored: null, rejection: common.term > 0 ? "stale-term" : "mismatch" };
  }
  return { ...common, stored: number(/^append response: stored up to (\d+)/) };
}

/** @param {Operation} operation @param {Store} store @returns {Partial<Operation>} */
function operationFields({ text, outcome, node }, store) {
  const named = VERSION_TEXT.exec(text);
  const version = named ? { index: Number(named[1]), term: Number(named[2]), leader: named[3] } : undefined;
  const common = { version, status: outcome === "done" ? undefined : statusOfFailure(text) };

  const read = READ_TEXT.exec(text.replace(VERSION_TEXT, ""));
  if (read) {
    const [, key, mark, result] = read;
    const hasValue = mark === "→ " && !["nothing", "rien"].includes(result);
    const values = store.hasSites ? parsedJson(result)?.siblings?.map(JSON.stringify) : undefined;
    return { ...common, call: "get", key: cutAsInView(key), value: hasValue ? cutAsInView(result) : undefined, values };
  }

  const [, call = "other", request = ""] = WRITE_TEXT.exec(text) ?? [];
  if (call !== "put") return { ...common, call, key: cutAsInView(request) };
  if (node) return { ...common, call, ...keyAndValue(request) };

  // The clients of a simulation pad some values, as in `"17-xxx"`, and recorded only the number.
  const { key, value } = keyAndValue(request.replace(/ if [^"]*$/, ""));
  return { ...common, call, key, value, paddedValue: `"${value}-x` };
}

/** @param {string} text */
function statusOfFailure(text) {
  if (/✗ (no such key|clé absente)$/.test(text)) return 404;
  if (/\? (unknown|résultat inconnu)$/.test(text)) return 504;

  const code = /✗ \S+ \((\d+)\)$/.exec(text);
  return code ? Number(code[1]) : undefined;
}

/** A key may contain `=`, so the value begins where the rest is JSON. @param {string} text */
function keyAndValue(text) {
  const sign = [...text.matchAll(/=/g)].find(({ index }) => parsedJson(text.slice(index + 1)) !== undefined);
  if (!sign) return { key: cutAsInView(text) };

  return { key: cutAsInView(text.slice(0, sign.index)), value: cutAsInView(text.slice(sign.index + 1)) };
}

/** An operation gives the length of a key or value that it has cut, and a view does not. @param {string} text */
function cutAsInView(text) {
  return text.replace(/… \(\d+ bytes\)"?$/, "…");
}

/**
 * Adds the missing fields of an event, a fault or a view. Returns whether it has changed the record.
 * @param {any} record
 * @param {Store} store
 */
export function upgradeState({ event, cluster, state, view }, store) {
  if (event?.name?.startsWith("kill-") && !event.faultKind) event.faultKind = "kill";

  /** @type {Fault[]} */
  const faults = (cluster ?? state?.cluster)?.faults ?? [];
  const holds = faults.filter((fault) => !fault.held && fault.name.startsWith("hold-"));
  for (const fault of holds) fault.held = true;

  /** @type {Partial<View>[]} */
  const views = view ? [view.changes] : Object.values(state?.nodes ?? {});
  const keys = store.hasSites ? views.flatMap(({ data }) => data?.keys ?? []) : [];
  const joined = keys.filter(({ value, values }) => !values && value.includes(" | "));
  for (const stored of joined) stored.values = siblingsOf(stored.value);

  return holds.length + joined.length > 0;
}

/** A bar stands between two siblings, and may also stand inside a string. @param {string} joined */
function siblingsOf(joined) {
  return joined.match(/(?:"(?:[^"\\]|\\.)*"?|[^"|])+/g)?.map((value) => value.trim());
}

/**
 * Returns whether a Raft candidate only asks for pre-votes, if its view does not say it. A real campaign begins with a
 * new term, and with the candidate's vote for itself.
 * @param {string} id
 * @param {View} view
 * @param {View | undefined} before
 */
export function asksForPreVotes(id, view, before) {
  if (view.role !== "candidate") return false;
  if (view.vote !== id) return true;
  if (view.term !== before?.term) return false;

  const isSameCampaign = before.role === "candidate" && before.deadline === view.deadline;
  return !isSameCampaign || Boolean(before.isPreVote);
}
