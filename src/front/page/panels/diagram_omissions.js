// @ts-check
// Shortens the diagram of a whole run if its folds are not enough. It omits messages between nodes first, and requests
// only if there are hundreds. A note says what is omitted, and where. Faults, new leaders and violations stay.
//
// What a user has stepped through is the subject of the diagram, so only messages of running time are omitted.

import { NUMBERS } from "../base/format.js";
import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { isSuccessfulWrite } from "./diagram_arrows.js";
import { noteAt } from "./diagram_notes.js";
import { ascending } from "./diagram_outline.js";

/** @import { Arrow } from "./diagram_arrows.js" */
/** @import { Outline } from "./diagram_outline.js" */

/** A picture of this height, in pixels, still fits on a few pages. */
const MAX_FILE_HEIGHT = 2900;

/** How many operations stay, and how many if `cluster load` has sent them. */
const MAX_FILE_OPERATIONS = 300;
const MAX_LOAD_OPERATIONS = 10;

/** @param {Arrow} arrow */
function isBetweenRunningNodes({ operation, sentUs, arrivesUs }) {
  return !operation && sentUs === undefined && arrivesUs === undefined;
}

/** Returns the messages that arrive, happen once, and neither carry a write nor decide its response. @param {Arrow[]} arrows */
function routineMessages(arrows) {
  const responses = arrows.filter((one) => one.operation && one.isResponse && isSuccessfulWrite(one.operation));
  const isAwaited = (/** @type {Arrow} */ { sent }) => {
    const next = responses[firstWhere(responses, (response) => response.sent > sent)];
    return next !== undefined && next.began < sent;
  };
  const carriesWrite = (/** @type {Arrow} */ { kind, entries = [], writes = [] }) =>
    kind === "snapshots" || [...entries, ...writes].some(({ key }) => key !== undefined);

  const ordinary = arrows.filter((one) => isBetweenRunningNodes(one) && one.fate === "arrived" && !one.repeats);
  return ordinary.filter((one) => !carriesWrite(one) && !isAwaited(one));
}

/** Returns the arrows of all operations but the latest. Successful writes go last. @param {Arrow[]} arrows */
function surplusRequests(arrows) {
  const operations = arrows.flatMap(({ operation, isResponse }) => (operation && !isResponse ? [operation] : []));
  const ofLoad = operations.filter(({ isLoad }) => isLoad);
  const others = operations.filter(({ isLoad }) => !isLoad);
  others.sort((one, other) => Number(isSuccessfulWrite(one)) - Number(isSuccessfulWrite(other)));

  const surplus = new Set([...ofLoad.slice(0, -MAX_LOAD_OPERATIONS), ...others.slice(0, -MAX_FILE_OPERATIONS)]);
  return arrows.filter(({ operation }) => operation && surplus.has(operation));
}

/** @param {Arrow[]} arrows */
function omissionNote(arrows) {
  const countOf = (/** @type {Arrow[]} */ some) => some.reduce((sum, one) => sum + (one.repeats?.length ?? 1), 0);
  const messages = countOf(arrows.filter(({ operation }) => !operation));
  const requests = countOf(arrows.filter(({ operation, isResponse }) => operation && !isResponse));

  const values = { messages: NUMBERS.format(messages), requests: NUMBERS.format(requests) };
  const text =
    requests > 0
      ? say("omitted from here: messages between nodes ({messages}), requests ({requests})", values)
      : say("omitted from here: messages between nodes ({messages})", values);

  return noteAt(arrows[0].sent, "omitted", text);
}

/** Each note counts up to the next fault or change of leader. @param {Outline} outline @param {Arrow[]} arrows @returns {Outline} */
function withoutArrows(outline, arrows) {
  const omitted = new Set(arrows);
  const messages = outline.messages.filter((arrow) => !omitted.has(arrow));

  const inOrder = outline.messages.filter((arrow) => omitted.has(arrow));
  const sections = Map.groupBy(inOrder, ({ began }) => firstWhere(outline.landmarks, (t) => t > began));
  const operations = new Set(arrows.map(({ operation }) => operation));
  const notes = outline.story.filter(({ operation }) => !operation || !operations.has(operation));
  const story = [...notes, ...[...sections.values()].map(omissionNote)].sort((one, other) => one.t - other.t);

  const counted = [...messages, ...story].filter(({ repeats, isInLoop }) => repeats || isInLoop);
  const loops = outline.loops.filter(({ from, to }) => counted.some(({ ended }) => from <= ended && ended <= to));

  const times = arrows.flatMap((arrow) => arrow.repeats ?? [arrow]).map(({ began }) => began);
  return { ...outline, messages, story, loops, undrawn: ascending([...outline.undrawn, ...times]) };
}

/** @param {Outline} outline @param {(outline: Outline) => number} heightOf */
export function fitToFile(outline, heightOf) {
  const { messages } = outline;
  const betweenNodes = messages.filter(isBetweenRunningNodes);
  const choices = [[], routineMessages(messages), betweenNodes.filter(({ repeats }) => !repeats), betweenNodes];

  for (const omitted of choices) {
    const shorter = withoutArrows(outline, omitted);
    if (heightOf(shorter) <= MAX_FILE_HEIGHT) return shorter;
  }
  return withoutArrows(outline, [...betweenNodes, ...surplusRequests(messages)]);
}
