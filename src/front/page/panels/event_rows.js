// @ts-check
// The rows of the list "What happened": events and operations up to a moment, the latest first. What repeats itself is
// listed once. While time does not run, each line of each step has a row. This needs no browser, so Node can test it.

import { firstWhere } from "../base/lists.js";
import { say } from "../base/words.js";
import { happeningsUntil, isStepped } from "../recording/happenings.js";
import { chooseOperations, listedText } from "./operations.js";

/** @import { Happening } from "../recording/happenings.js" */
/** @import { Recording } from "../recording/recording.js" */

const MAX_LISTED = 60;

/** The rows of steps have a limit of their own. One election takes about 20. It is also that of a list with all operations. */
const MAX_STEPPED = 1000;

const FAULT_BEGINNINGS = ["killed", "crashed", "fault-set"];

/** @typedef {Happening & {count: number, others: string[], isPinned?: boolean}} EventRow */

/** Returns the row that tells this already. The timeouts of several nodes take turns. @param {EventRow[]} rows @param {Happening} happening */
function repeatedRow(rows, happening) {
  const { event, node, text } = happening;
  if (isStepped(happening)) return undefined;

  const candidates = event === "election" ? rows : rows.slice(-1);
  return candidates.find((row) => row.node === node && row.text === text);
}

/** Under load, nodes that do the same share a row, so that the cause of an election stays in sight. @param {EventRow} row @param {Happening} happening */
function isShared(row, { t, node = "", text }) {
  return row.text === text && row.node && row.t - t < 1e6 && !row.others.includes(node);
}

/** Also returns the operations that the rows tell. @param {Happening[]} happenings The latest first. @param {boolean} isLoaded @param {number} most */
function eventRows(happenings, isLoaded, most) {
  /** @type {EventRow[]} */
  const rows = [];
  const told = new Set();
  let stepped = 0;

  for (const { operation, ...happening } of happenings) {
    const repeated = repeatedRow(rows, happening);
    const last = isStepped(happening) ? undefined : rows.at(-1);

    if (repeated) repeated.count += 1;
    else if (isLoaded && last && happening.node && isShared(last, happening)) last.others.push(happening.node);
    else rows.push({ ...happening, count: 1, others: [] });

    told.add(operation);
    stepped += Number(isStepped(happening));
    if (stepped === MAX_STEPPED || rows.length - stepped === most) break;
  }

  // An election has no fixed number of events, so no height of the list would always reach its cause.
  const latestFault = rows.find(({ event }) => FAULT_BEGINNINGS.includes(event));
  if (isLoaded && latestFault) latestFault.isPinned = true;
  return { rows, told };
}

/** A reader of the Raft paper ends two timers, and expects a split vote. @param {Happening[]} happenings The latest first. @param {string} name Of the cluster. */
function withSplitVoteHint(happenings, name) {
  const position = happenings.findIndex(({ refusal }) => refusal === "hears-leader");
  if (position < 0) return happenings;

  const cluster = name === "default" ? "" : ` --cluster ${name}`;
  const command = `\ncluster down${cluster}; cluster up${cluster} --raft --nodes 4 --no-pre-vote --no-check-quorum`;
  const text = say(
    "A node that has just heard from a leader refuses to vote. To see a split vote, start with: {command}",
    { command },
  );

  const refusal = happenings[position];
  const top = happenings.findIndex(({ nowUs }) => nowUs === refusal.nowUs);
  const hint = { ...happenings[top], event: "hint", node: undefined, text };

  return [...happenings.slice(0, top), hint, ...happenings.slice(top)];
}

/**
 * Returns the rows of the list at `t`, the latest first, and the operations that have no row.
 * @param {Recording} recording
 * @param {number} t
 * @param {boolean} [listsAll] Whether the user has asked for those, too.
 */
export function listedEvents(recording, t, listsAll = false) {
  // The story of a finished run tells its important operations.
  const all = recording.verdict ? [] : recording.operations;
  const hasBegunLater = (/** @type {{invoked: number}} */ one) => one.invoked > t;
  const begun = all.slice(0, firstWhere(all, hasBegunLater));

  const { chosen, isLoaded } = chooseOperations(begun, listsAll);
  const listed = happeningsUntil(recording, t, [...chosen, ...recording.requests.values()]).reverse();

  const happenings = listed.map((one) =>
    one.operation && one.event !== "request" ? { ...one, text: listedText(one.operation) } : one,
  );
  const hinted = recording.store.isRaft ? withSplitVoteHint(happenings, recording.header.cluster.name) : happenings;

  const { rows, told } = eventRows(hinted, isLoaded && !listsAll, listsAll ? MAX_STEPPED : MAX_LISTED);
  return { rows, unlisted: begun.filter((one) => !told.has(one) && (one.ended ?? t) <= t) };
}
