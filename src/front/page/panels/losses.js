// Writes that are lost, or only on dead nodes: what the recording knows of each, and the answer to "Why?".

import { byId, html, setText } from "../base/dom.js";
import { plural } from "../base/format.js";
import { labelled, say } from "../base/words.js";
import { discardsOf, holdersOf, missingWrites } from "../recording/discards.js";
import { lostWrites } from "../recording/lost.js";
import { store } from "../recording/store.js";
import { heldAt } from "../recording/values.js";
import { names, writeText } from "../story/texts.js";
import { commandLine } from "./controls.js";

/** @import { LoggedWrite } from "../recording/discards.js" */
/** @import { LostWrite } from "../recording/lost.js" */
/** @import { Cause, Recording, State } from "../recording/recording.js" */

/** How many of them "Why?" tells. */
const MAX_STORIES = 3;

/** Says what the key held in place of a lost write; nothing if the recording does not show it. @param {Recording} recording @param {LostWrite} write */
function replacement(recording, { event, key }) {
  const node = event.to;
  const held = heldAt(recording.at(event.t).views.get(node), key);
  if (!held) return "";

  if (held.values.length === 0) return say("{node} had no key {key}", { node, key });
  return say("{node} had {key} = {value}", { node, key, value: held.values.join(", ") });
}

/** @param {string} key @param {string | null | undefined} value */
function lossTitle(key, value) {
  if (value === null) return say("The delete of {key} is lost", { key });
  if (value === undefined) return say("A write of {key} is lost", { key });
  return say("{key} = {value} is lost", { key, value });
}

/** Says how a node lost a write. @param {{node: string, leader: string | null}} discard */
function discardText({ node, leader }) {
  if (!leader) return say("{node} lost it with its disk", { node });
  if (store.hasSites) return say("{node}, the last node that held it, discarded it for the data of {leader}", { node, leader });
  if (store.isBuiltIn) return say("{node} discarded it for the log of {leader}", { node, leader });
  return say("{node} discarded it for the data of {leader}", { node, leader });
}

function missingAdvice() {
  return html("li", {}, say("A write that only dead nodes have may be lost if another node is the leader when they restart."));
}

/** Draws the answer to "Why?". */
export class Losses {
  key = "";

  /** @param {Recording} recording @param {(t: number) => void} choose */
  constructor(recording, choose) {
    this.recording = recording;
    this.choose = choose;
  }

  /** @param {State} state @param {number} t */
  draw(state, t) {
    const { lost, missing, causes = [] } = state.cluster;
    const endangered = missingWrites(state).slice(-MAX_STORIES).map((write) => ({ ...write, holders: holdersOf(state, write) }));

    // The recording explains the first writes of each loss.
    const latest = lostWrites(this.recording, t).sort((one, other) => other.event.t - one.event.t).slice(0, MAX_STORIES);
    const key = JSON.stringify([lost, missing, endangered, causes, latest.map((one) => [one.event.t, one.key])]);
    if (key === this.key) return;
    this.key = key;

    byId("why").hidden = !missing && (lost === 0 || causes.length + latest.length === 0);
    setText(byId("why-title"), lost > 0 ? say("Why the writes were lost") : say("Why the writes may be lost"));
    byId("latest-losses").replaceChildren(...latest.map((write) => this.story(write)));
    if (missing > 0) byId("latest-losses").append(...endangered.map((write) => this.missingStory(write, t)), missingAdvice());
    byId("causes").replaceChildren(...(lost > latest.length ? this.causes(lost, causes) : []));
    setText(byId("lost-command"), commandLine(this.recording.header.cluster.name, "lost", [latest[0]?.key ?? endangered[0]?.key ?? "KEY"]));
  }

  /** @param {string} time In RFC 3339. */
  clock(time, digits = 3) {
    return this.recording.clock((Date.parse(time) - this.recording.header.startedAt) * 1000, digits);
  }

  /** Groups the lost writes by cause, as `cluster lost` does. @param {number} lost @param {Cause[]} causes */
  causes(lost, causes) {
    const rows = causes.map(({ count, because, first, last }) => {
      const [from, to] = [first, last].map((time) => this.clock(time, 0));
      const period = from === to ? from : say("{from} to {to}", { from, to });
      return html("li", {}, html("b", {}, plural(count, say("write"), say("writes"))), `, ${labelled(period, because)}`);
    });
    const rest = causes.reduce((left, { count }) => left - count, lost);
    return rest > 0 ? [...rows, html("li", {}, say("{writes} for other or unknown causes", { writes: plural(rest, say("write"), say("writes")) }))] : rows;
  }

  /** Tells why only dead nodes have a write. @param {LoggedWrite & {holders: string[]}} write @param {number} t */
  missingStory(write, t) {
    const { leader: writer, index, term, holders } = write;
    const discards = discardsOf(this.recording, write, t);
    const leader = discards.at(-1)?.leader;
    const reason = leader ? say("{leader} is the leader without it, and followers adopt the leader's log", { leader }) : say("no running replica has it");

    const lines = [
      [say("before"), say("{writer} stored it as entry {index} of term {term}", { writer, index, term })],
      ...discards.map((discard) => [this.recording.clock(discard.t), discardText(discard)]),
      [say("because"), reason],
    ];
    const terms = lines.flatMap(([label, text]) => [html("dt", {}, label), html("dd", {}, text)]);

    const title = say("{write} is only on {nodes}", { write: writeText(write), nodes: names(holders) });
    return html("li", {}, html("h3", {}, title), html("dl", {}, ...terms));
  }

  /** Tells what happened to one write, as `cluster lost KEY` does. @param {LostWrite} write */
  story(write) {
    const { event, key, value, entry, index, explained } = write;
    const discards = explained?.discarded.map((one) => [this.clock(one.at), discardText(one)]) ?? [[this.recording.clock(event.t), discardText({ node: event.node, leader: event.to })]];
    const writer = explained?.entry.leader ?? entry?.leader;
    const acknowledged = entry && store.isBuiltIn ? say("{writer} acknowledged it as entry {index} of term {term}", { writer, index, term: entry.term }) : say("{writer} acknowledged it", { writer });
    const lines = [
      [explained ? this.clock(explained.acknowledgedAt) : say("before"), writer && acknowledged],
      ...discards,
      [say("in its place"), replacement(this.recording, write)],
      [say("because"), explained?.because ?? event.because],
      [say("prevented by"), explained?.prevention && html("code", {}, `cluster up ${explained.prevention}`)],
    ];
    const terms = lines.filter(([, text]) => text).flatMap(([label, text]) => [html("dt", {}, label), html("dd", {}, text)]);
    const click = () => {
      byId("why-lost").hidePopover();
      this.choose(event.t);
    };
    return html("li", {}, html("h3", {}, `✗ ${lossTitle(key, value)}`), html("dl", {}, ...terms), html("button", { type: "button", click }, say("Show this moment")));
  }
}
