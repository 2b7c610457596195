// The replays of the built-in lessons, from the files of `exercise --html`.

import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";

import { recordsOf } from "../../src/front/page/recording/columns.js";
import { cardSteps } from "../../src/front/page/story/stories.js";
import { Cluster, recordingOf } from "./cluster.mjs";
import { unpacked } from "./saved_page.mjs";
import { inOrder, shownValues, wholeText } from "./steps.mjs";

/** Plays a lesson, and returns each card that has an experiment, with its steps. */
async function cardsOf(test, name) {
  const cluster = new Cluster();
  test.after(() => rmSync(cluster.home, { recursive: true }));

  const file = join(cluster.home, "lesson.html");
  await cluster.run("exercise", name, "--html", file);

  const lesson = JSON.parse(unpacked(readFileSync(file, "utf8"), "saved-lesson"));
  const recordings = lesson.recordings.map((tables) =>
    recordingOf(recordsOf(tables).map((one) => JSON.stringify(one))),
  );

  const cards = lesson.cards.filter((card) => card.recorded);
  return cards.map((card) => ({ ...card, steps: cardSteps(recordings[card.part], card) }));
}

/** Returns the step at which the replay stops, and the card shows its answer. */
function answerStep({ steps }) {
  return steps.find((step) => step.decides);
}

/** Returns the role and the term of each node. */
function roles({ state }) {
  return state.cluster.nodes.map(({ id }) => `${state.condition(id)} ${state.term(id)}`);
}

describe("a lesson", () => {
  for (const name of ["log", "consistency"]) {
    it(`commits a no-op in the card of its election: ${name}`, async (test) => {
      const cards = await cardsOf(test, name);
      const [election, ...later] = cards.filter((card) => card.part === 1);

      inOrder(election.steps, "leads term", "(no-op) is committed");
      for (const { steps } of later) assert.doesNotMatch(wholeText(steps), /the no-op of|\(no-op\) is committed/);
    });
  }

  it("shows the refusals of a split vote and its repeats, and folds no winning round", async (test) => {
    const cards = await cardsOf(test, "3");
    assert.match(wholeText(cards[0].steps), /refuses.*refuses/);
    assert.ok(cards[0].steps.at(-1).decides);

    for (const { steps } of [cards[1], cards.findLast((card) => card.part === 4)]) {
      const winning = steps.filter((step) => step.wins && !step.parts);
      inOrder(winning, "election timeout", "asks the others for their votes", "a majority");
    }
  });

  it("answers a question about the log only when the picture shows the result", async (test) => {
    const cards = await cardsOf(test, "log");
    for (const card of cards) assert.deepEqual(roles(answerStep(card)), roles(card.steps.at(-1)), card.title);

    const election = cards.find(({ title }) => title === "The leader fails");
    inOrder(election.steps, "node-2 refuses", "node-3 votes for node-2", "leads term");
    assert.deepEqual(answerStep(election).state.leaders(), ["node-2"]);

    const write = cards.find(({ title }) => title === "A write to the new leader");
    assert.deepEqual(shownValues(answerStep(write), "fruit"), ["apple", "mango", "mango"]);
  });

  it("shows only one stale replica when it says that one lacks the write", async (test) => {
    const cards = await cardsOf(test, "stale-read");
    const writes = cards.filter(({ title }) => title === "One follower falls behind");

    const shown = writes.map((card) => shownValues(answerStep(card), "demo-fruit").sort().join());
    assert.deepEqual(shown, ["apple,kiwi,kiwi", "apple,kiwi,kiwi"]);
  });

  it("shows one value on each side of a split brain", async (test) => {
    const [, read] = await cardsOf(test, "split-brain");

    assert.deepEqual(shownValues(answerStep(read), "demo-seat"), ["Ann", "Bob", "Bob"]);
  });

  it("says that every node returns a synchronous write, as its picture shows", async (test) => {
    const cards = await cardsOf(test, "2");
    const card = cards.find(({ title }) => title === "Write while one replica lags");

    assert.match(answerStep(card).text, /acknowledges/);
    assert.deepEqual(shownValues(answerStep(card), "fruit"), ["mango", "mango", "mango"]);
    assert.match(card.conclusion.join(" "), /every node returns it/);
  });

  it("shows each request of a card before its experiment", async (test) => {
    const requestsIn = (commands) => commands.flatMap((one) => one?.match(/^cluster (put|get) [^&]*/)?.[0] ?? []);

    for (const { commands, results, title } of await cardsOf(test, "consistency")) {
      const done = results.filter(({ kind }) => kind === "deed").map(({ command }) => command);
      assert.deepEqual(requestsIn(commands), requestsIn(done), title);
    }
  });

  it("counts its cards through all parts", async (test) => {
    const cards = await cardsOf(test, "log");

    for (const [at, card] of cards.entries()) assert.equal(card.progress, `${at + 1}/${cards.length}`);
  });

  it("shows the two round trips of a synchronous write", async (test) => {
    const cards = await cardsOf(test, "2");
    const { steps, results } = cards.findLast((card) => card.part === 1);

    const [, answer] = inOrder(steps, "second round", "acknowledges");
    assert.deepEqual(shownValues(answer, "fruit"), ["lemon", "lemon", "lemon"]);

    const { tookMs } = results.find(({ command }) => command?.includes("put"));
    assert.ok(tookMs >= 400, `the write took ${tookMs} ms`);
  });
});
