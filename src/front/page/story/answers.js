// @ts-check
// What a client learns from an answer, and the sentence that explains it.

import { say } from "../base/words.js";
import { abridged, noEffectText, plainValue, requestText, sentences, writeText } from "./texts.js";

/** @import { Recording } from "../recording/recording.js" */
/** @import { ClientRequest } from "../recording/traffic.js" */
/** @import { Held, NoEffect } from "../recording/values.js" */

/** Why a node refuses a write that it may have in its log, by the status of the answer. @type {Record<number, NoEffect | undefined>} */
const WITHOUT_EFFECT = { 404: "no-such-key", 412: "condition-failed", 422: "repeated" };

/** @param {ClientRequest} request */
export function refusedEffect({ outcome, status = 0 }) {
  return outcome === "refused" ? WITHOUT_EFFECT[status] : undefined;
}

/** Returns what a read has got, in the form in which a node holds it. @param {ClientRequest} read @returns {Held} */
export function resultOf({ key, value, values, version }) {
  return { key, version, values: values ?? (value === undefined ? [] : [value]) };
}

/**
 * Returns the answer as the client sees it, and a sentence about it.
 * @param {Recording} recording
 * @param {ClientRequest & {node: string}} request
 * @returns {{answer: string, tone: string, text: string}}
 */
export function answerOf(recording, request) {
  const { node, call, outcome, hasAnswer } = request;

  if (outcome === "done" && call === "get") return readAnswer(request);
  if (outcome === "done") return { answer: "OK", tone: "yes", text: acknowledgementText(recording, node) };
  // The gateway of an engine refuses a request in the place of a dead node.
  const isDead = !recording.store.hasValues && recording.spell(node, request.ended)?.condition === "killed";
  if (outcome === "refused" && !isDead) return { ...refusalOf(recording, request), tone: "no" };

  const mayTakeEffect = call !== "get" && outcome === "unknown";
  const answer = hasAnswer && mayTakeEffect ? say("outcome unknown") : say("no response");
  if (!mayTakeEffect) return { answer, tone: "no", text: say("The client gets no result from {node}.", { node }) };

  const text = say("The client gets no acknowledgement, so it cannot know whether the write will take effect.");
  return { answer, tone: "no", text };
}

/** @param {ClientRequest & {node: string}} read */
function readAnswer(read) {
  const { node, key, status } = read;
  const { values } = resultOf(read);

  // The values of an engine may be secret, so its recording has no field for them.
  if (values.length === 0 && status === 200)
    return { answer: "OK", tone: "yes", text: say("{node} responds.", { node }) };

  const answer = values.length > 0 ? plainValue(...values) : say("no value");
  const found = say("{node} returns {value}.", { node, value: answer });
  const text = values.length > 0 ? found : say("{node} responds that it has no such key.", { node });

  if (!read.missed) return { answer, tone: "yes", text };

  const missed = { ...read.missed, key };
  const write = missed.call === "delete" || missed.value !== undefined ? writeText(missed) : requestText(missed);
  const reason = say("This is a stale read: {write} was already acknowledged.", { write });
  return { answer, tone: "stale", text: sentences(text, reason) };
}

/** @param {Recording} recording @param {ClientRequest & {node: string}} request */
function refusalOf(recording, request) {
  const { node, call, level, ended, status = 503 } = request;

  const effect = refusedEffect(request);
  if (effect) {
    const text = say("{node} refuses the request: {reason}.", { node, reason: noEffectReason(effect, request) });
    return { answer: noEffectText(effect), text };
  }

  const needsLeader = status === 503 && (call !== "get" || level === "leader");
  const isFollower = ["follower", "candidate"].includes(recording.spell(node, ended)?.condition ?? "");
  if (needsLeader && isFollower && recording.store.hasValues) {
    const text = say("{node} is not the leader, so it refuses the request.", { node });
    return { answer: say("not the leader"), text };
  }

  const unsure = say("{node} cannot confirm that its value is current, so it refuses the read.", { node });
  const isUnsure = recording.store.isBuiltIn && status === 503 && level === "linearizable";
  return { answer: say("refused"), text: isUnsure ? unsure : say("{node} refuses the request.", { node }) };
}

/** @param {NoEffect} effect @param {ClientRequest} request */
function noEffectReason(effect, { key, condition }) {
  const values = { key: abridged(key) };

  if (effect === "no-such-key" || (effect === "condition-failed" && condition === "present")) {
    return say("{key} does not exist", values);
  }
  if (effect === "repeated") return say("another write has used its idempotency key");
  if (condition === "absent") return say("{key} already exists", values);
  if (condition === "version") return say("{key} does not have that version", values);
  return noEffectText(effect);
}

/** @param {Recording} recording @param {string} node */
function acknowledgementText({ header, store }, node) {
  if (!store.hasValues) return say("{node} acknowledges the write.", { node });

  /** @type {Record<string, string>} */
  const texts = {
    async: say("{node} acknowledges the write without waiting for replication.", { node }),
    quorum: say("{node} acknowledges the write, because a quorum has it.", { node }),
    sync: say("{node} acknowledges the write, because every replica has it.", { node }),
  };
  return texts[header.cluster.mode.replication];
}
