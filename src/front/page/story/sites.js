// The beats of replication between several leaders. Their nodes have no log, so a copy changes only a value.

import { firstOfEach } from "../base/lists.js";
import { say } from "../base/words.js";
import { linkFault } from "../recording/links.js";
import { AFTERMATH, SLACK, VIEW_DELAY } from "../recording/times.js";
import { hasSameValues, hasWrite, heldAt } from "../recording/values.js";
import { BROADCAST } from "./copies.js";
import { noteCopies } from "./requests.js";
import { failures, flightOf, lateFailures } from "./story.js";
import { LISTS, names, plainValue, sentences, writeText } from "./texts.js";

/** @import { Message, Write } from "../recording/traffic.js" */
/** @import { ToldRequest } from "./requests.js" */
/** @import { Story } from "./story.js" */

/**
 * Returns the first view from `t` on in which a node has a write.
 * @param {Story} story
 * @param {string} node
 * @param {Write} write
 * @param {number} t
 */
export function viewWithWrite({ history }, node, write, t) {
  const found = history.next(node, t - SLACK, (view) => hasWrite(heldAt(view, write.key), write));
  return found && found.t <= t + AFTERMATH ? found.view : undefined;
}

/** Returns whether a node has the same value some time after `t`. @param {Story} story @param {string} node @param {string} key @param {number} t */
export function keepsValue({ recording, picture }, node, key, t) {
  return hasSameValues(heldAt(recording.at(t + VIEW_DELAY).views.get(node), key), picture.held(node, key));
}

export class SiteCopies {
  /** The attempts that a step has told. @type {Set<string>} */
  attempts = new Set();

  /** @param {Story} story @param {(write: {key: string, value?: string}) => boolean} isTold */
  constructor(story, isTold) {
    this.story = story;
    this.isTold = isTold;
  }

  plan() {
    for (const message of this.story.messages) {
      if (message.writes?.some((write) => this.isTold(write))) this.story.plan(message.sent, () => this.tellDeparture(message));
    }
  }

  /** Puts the copies that a link has dropped, or still holds, into the first picture. */
  resume() {
    const { story } = this;

    for (const messages of story.earlierCopies()) {
      const last = /** @type {Message} */ (messages.at(-1));
      const fate = last.fate !== "lost" && last.arrives > story.from ? "waiting" : last.fate;
      const isBlocked = linkFault(story.picture.state.cluster.faults, last.from, last.to) !== "";
      if (!isBlocked || !["lost", "waiting"].includes(fate) || !this.isUntold(last)) continue;

      this.attempts.add(this.attemptOf(last));
      story.resting.set(last, { ...flightOf(last, this.labelOf(last), "ask"), fate });
      if (fate === "waiting") story.plan(last.arrives, () => this.tellArrival(last));
    }
  }

  /** Returns the writes of a message that its receiver lacks in the picture. @param {Message} message */
  news({ to, writes = [] }) {
    return writes.filter((write) => this.isTold(write) && !hasWrite(this.story.picture.held(to, write.key), write));
  }

  /** @param {Message} message */
  labelOf(message) {
    const [first, ...others] = this.news(message);
    return others.length > 0 ? say("{write} and {count} more", { write: writeText(first), count: others.length }) : writeText(first);
  }

  /** A leader tries one node of another site after the other. One dropped copy stands for all. @param {Message} message */
  attemptOf(message) {
    const receiver = message.fate === "lost" ? null : message.to;
    return JSON.stringify([message.from, receiver, message.writes, this.story.isSlow(message) || message.fate]);
  }

  /** @param {Message} message */
  isUntold(message) {
    return this.news(message).length > 0 && !this.attempts.has(this.attemptOf(message));
  }

  /** Returns a message with those that bring the same news to other nodes. @param {Message} first */
  broadcastOf(first) {
    const end = Math.min(first.sent + BROADCAST, this.story.nextBarrier(first.sent));
    const hasSameNews = (/** @type {Message} */ one) => JSON.stringify(this.news(one)) === JSON.stringify(this.news(first));

    const later = this.story.messages.filter((one) => one.from === first.from && one.sent >= first.sent && one.sent <= end);
    const siblings = later.filter((one) => hasSameNews(one) && this.isUntold(one));
    return firstOfEach(siblings, (one) => one.to);
  }

  /** @param {Message} first */
  tellDeparture(first) {
    const { story } = this;
    if (!this.isUntold(first)) return;

    for (const write of this.news(first)) this.showAtSender(first, write);
    story.depart();

    const entries = LISTS.format(this.news(first).map(writeText));
    const flights = [];
    const effects = [];
    for (const message of this.broadcastOf(first)) {
      this.attempts.add(this.attemptOf(message));

      const flight = story.send(message, this.labelOf(message), "ask");
      flights.push(flight);
      if (flight.fate === "waiting") story.plan(message.arrives, () => this.tellArrival(message));
      else effects.push(...this.deliver(message));
    }

    const sent = say("{leader} sends {entries} to {nodes}.", { leader: first.from, entries, nodes: names(flights.map((one) => one.to)) });
    story.add(first.sent, sentences(sent, failures(flights), ...effects), flights);

    const isCopied = (/** @type {ToldRequest} */ { node, key, value }) => node === first.from && first.writes?.some((one) => one.key === key && one.value === value);
    noteCopies(story, story.requests.findLast(isCopied));
  }

  /** The copy that brought a write to its sender may have no step. @param {Message} message @param {Write} write */
  showAtSender({ from, sent }, write) {
    const { picture, history } = this.story;
    if (hasWrite(picture.held(from, write.key), write)) return;

    const found = history.next(from, this.story.from + 1, (view) => hasWrite(heldAt(view, write.key), write));
    if (found && found.t <= sent + VIEW_DELAY) picture.takeValue(from, write.key, found.view);
  }

  /** @param {Message} message */
  tellArrival(message) {
    const flights = this.story.finish(message);
    if (this.news(message).length === 0) return;

    const text = message.fate === "arrived" ? say("The replication message from {from} reaches {nodes}.", { from: message.from, nodes: message.to }) : lateFailures(flights);

    this.story.add(message.arrives, sentences(text, ...this.deliver(message)), flights);
  }

  /** Lets the receiver merge the writes. Returns a sentence for each that meets another value. @param {Message} message */
  deliver(message) {
    const { picture } = this.story;
    const node = message.to;
    if (message.fate !== "arrived") return [];

    return this.news(message).map((write) => {
      const own = picture.held(node, write.key)?.values ?? [];
      const merged = viewWithWrite(this.story, node, write, message.arrives);
      if (merged) picture.takeValue(node, write.key, merged);
      if (own.length === 0) return "";

      const value = plainValue(...own);
      if (!merged) return keepsValue(this.story, node, write.key, message.arrives) ? say("{node} keeps {value}.", { node, value }) : "";
      return (picture.held(node, write.key)?.values.length ?? 0) > own.length ? say("{node} keeps both values as siblings.", { node }) : say("At {node}, it replaces {value}.", { node, value });
    });
  }
}
