// The answer to "Why?": the writes that are lost, or only on nodes that are not running.

import { byId, html, setText } from "../base/dom.js";
import { plural } from "../base/format.js";
import { labelled, say } from "../base/words.js";
import { discardsOf, holdersOf, missingWrites } from "../recording/discards.js";
import { lostWrites } from "../recording/lost.js";
import { store } from "../recording/store.js";
import { asInLog, heldAt } from "../recording/values.js";
import { focusAt } from "../story/present.js";
import { names, writeText } from "../story/texts.js";
import { commandLine } from "./controls.js";

/** @import { LoggedWrite } from "../recording/discards.js" */
/** @import { LostWrite } from "../recording/lost.js" */
/** @import { Cause, Recording, State } from "../recording/recording.js" */

/** How many writes "Why?" shows without a further click. */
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
  return html("li", {}, say("Such a write may be lost if another node is the leader when its nodes restart."));
}

/** Draws the answer to "Why?". */
export class Losses {
  key = "";

  /** @param {Recording} recording @param {(t: number) => void} choose */
  constructor(recording, choose) {
    this.recording = recording;
    this.choose = choose;
  }

  /** @param {State} state @param {number} t @param {boolean} isRunning Whether the cluster would answer a command. */
  draw(state, t, isRunning) {
    const { lost, missing, causes = [] } = state.cluster;
    const endangered = missingWrites(state).slice(-MAX_STORIES).map((write) => ({ ...write, holders: holdersOf(state, write) }));
    const writes = lost > 0 ? this.latest(t) : [];

    const key = JSON.stringify([lost, missing, endangered, isRunning, writes.map((one) => [one.event.t, one.key])]);
    if (key === this.key) return;
    this.key = key;

    const stories = writes.map((write) => this.story(write));
    const others = stories.splice(MAX_STORIES);
    const more = html("summary", {}, say("More lost writes"));
    if (others.length > 0) stories.push(html("li", {}, html("details", {}, more, html("ul", {}, ...others))));
    if (missing > 0) stories.push(...endangered.map((write) => this.missingStory(write, t)), missingAdvice());

    byId("why").hidden = lost === 0 && !missing;
    setText(byId("why-title"), lost > 0 ? say("Why the writes were lost") : say("Why the writes may be lost"));
    byId("latest-losses").replaceChildren(...stories);
    byId("causes").replaceChildren(...(lost > Math.min(writes.length, MAX_STORIES) ? this.causes(lost, causes) : []));

    // Without a key, the command tells of all losses.
    const operands = lost === 1 && writes.length === 1 ? [[writes[0].key]] : [];
    setText(byId("lost-command"), commandLine(this.recording.header.cluster.name, "lost", ...operands));
    byId("lost-command").parentElement.hidden = !isRunning;
  }

  /** Returns the lost writes, newest first. The one of the key in the picture comes before all others. @param {number} t */
  latest(t) {
    const writes = lostWrites(this.recording, t).reverse();
    const { keys } = focusAt(this.recording, t);
    const shown = writes.findIndex((write) => keys.includes(asInLog(write.key)));

    return shown > 0 ? [writes[shown], ...writes.toSpliced(shown, 1)] : writes;
  }

  /** @param {string} time In RFC 3339. */
  timeOf(time) {
    return (Date.parse(time) - this.recording.header.startedAt) * 1000;
  }

  /** @param {string} time */
  clock(time, digits = 3) {
    return this.recording.clock(this.timeOf(time), digits);
  }

  /** @param {number} t */
  showButton(t) {
    const click = () => {
      byId("why-lost").hidePopover();
      this.choose(t);
    };
    return html("button", { type: "button", click }, say("Show this moment"));
  }

  /** Groups the lost writes by cause, as `cluster lost` does. @param {number} lost @param {Cause[]} causes */
  causes(lost, causes) {
    const rows = causes.map(({ count, because, first, last }) => {
      const [from, to] = [first, last].map((time) => this.clock(time, this.recording.verdict ? 3 : 0));
      const period = from === to ? from : say("{from} to {to}", { from, to });
      const event = this.recording.losses.find((one) => one.t >= this.timeOf(last));
      const button = event ? this.showButton(event.t) : "";

      return html("li", {}, html("b", {}, plural(count, say("write"), say("writes"))), `, ${labelled(period, because)} `, button);
    });
    const rest = causes.reduce((left, { count }) => left - count, lost);
    return rest > 0 ? [...rows, html("li", {}, say("{writes} for other or unknown causes", { writes: plural(rest, say("write"), say("writes")) }))] : rows;
  }

  /** Tells why no running node has a write. @param {LoggedWrite & {holders: string[]}} write @param {number} t */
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
      [say("prevented by"), explained?.prevention && say("starting the cluster with {options}", { options: explained.prevention })],
    ];
    const terms = lines.filter(([, text]) => text).flatMap(([label, text]) => [html("dt", {}, label), html("dd", {}, text)]);
    return html("li", {}, html("h3", {}, `✗ ${lossTitle(key, value)}`), html("dl", {}, ...terms), this.showButton(event.t));
  }
}
