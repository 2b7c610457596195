// What the faults do to the links between nodes.

import { duration } from "../base/format.js";
import { labelled, say } from "../base/words.js";

/** @import { Fault } from "./recording.js" */

/** What each list of faults does to the links. @type {WeakMap<Fault[], Map<string, string>>} */
const faultyLinks = new WeakMap();

/** Returns what the faults do to the messages from one node to another: `cut`, or words such as `+200 ms`. @param {Fault[]} faults */
export function linkFault(faults, from, to) {
  const known = faultyLinks.get(faults) ?? describeLinks(faults);
  faultyLinks.set(faults, known);
  return known.get(`${from} ${to}`) ?? "";
}

/** Names the messages to which a fault is limited. @param {string} name As in `--only`. */
function messageClassText(name) {
  return { replicate: say("replication"), votes: say("votes") }[name] ?? name;
}

/** Describes each faulty link. @param {Fault[]} faults @returns {Map<string, string>} */
function describeLinks(faults) {
  const all = new Map();
  for (const { held, kind, cut, delayMs, jitterMs, loss, bytesPerSecond, only, links = [] } of faults) {
    const words = held ? [say("held")] : [];
    if (delayMs || jitterMs) words.push(`+${duration((delayMs || jitterMs || 0) * 1000)}`);
    if (bytesPerSecond) words.push(say("slow"));
    if (cut || loss === 100) words.push(say("dropped"));
    else if (loss) words.push(say("{loss} % loss", { loss }));
    const effect = words.join(", ") || say("degraded");
    const text = kind !== "links" || (cut && !only?.length) ? "cut" : only?.length === 1 ? labelled(messageClassText(only[0]), effect) : effect;
    for (const { from, to } of links) {
      const key = `${from} ${to}`;
      const others = all.get(key);
      if (others === text) continue;
      all.set(key, text === "cut" || others === "cut" ? "cut" : others ? `${others}, ${text}` : text);
    }
  }
  return all;
}

/**
 * Returns the groups between which no message passes in either direction.
 * @param {string[]} ids
 * @param {Fault[]} faults
 */
export function partsOf(ids, faults) {
  const isCut = (one, other) => linkFault(faults, one, other) === "cut" && linkFault(faults, other, one) === "cut";
  const left = new Set(ids);
  const parts = [];
  for (const first of left) {
    const part = new Set([first]);
    for (const member of part) {
      left.delete(member);
      for (const other of left) if (!isCut(member, other)) part.add(other);
    }
    parts.push(ids.filter((id) => part.has(id)));
  }
  return parts;
}
