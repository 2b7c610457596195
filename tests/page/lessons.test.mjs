// The replays of the built-in lessons, from the files of `exercise --html`.

import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";

import { cardSteps } from "../../src/front/page/story/stories.js";
import { Cluster, recordingOf } from "./cluster.mjs";
import { inOrder, shownValues, wholeText } from "./steps.mjs";

/** Plays a lesson, and returns each card that has an experiment, with its steps. */
async function cardsOf(test, name) {
  const cluster = new Cluster();
  test.after(() => rmSync(cluster.home, { recursive: true }));

  const file = join(cluster.home, "lesson.html");
  await cluster.run("exercise", name, "--html", file);

  const [json] = readFileSync(file, "utf8").match(/\{"title":.*?(?=<\/script)/s);
  const lesson = JSON.parse(json);
  const recordings = lesson.recordings.map((text) => recordingOf(text.split("\n")));

  const cards = lesson.cards.filter((card) => card.recorded);
  return cards.map((card) => ({ ...card, steps: cardSteps(recordings[card.part], card) }));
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

  it("stops a split vote at its refusals, and folds no winning round", async (test) => {
    const cards = await cardsOf(test, "3");
    assert.match(cards[0].steps.find((step) => step.decides).text, /refuses.*refuses/);

    for (const { steps } of [cards[1], cards.findLast((card) => card.part === 4)]) {
      const winning = steps.filter((step) => step.wins && !step.parts);
      inOrder(winning, "election timeout", "asks the others for their votes", "a majority");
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
