// Stories of periods in which the time was stopped. They are the same however long the user has waited between steps.

import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { presentOf } from "../../src/front/page/story/present.js";
import { cardSteps, electionStory, operationStory } from "../../src/front/page/story/stories.js";
import { describeTravelling } from "../../src/front/page/story/travelling.js";
import { Cluster, recordingOf, until } from "./cluster.mjs";
import { inOrder, shownValues, wholeText } from "./steps.mjs";

const REAL_TIMES = ["t", "at", "sent", "arrives", "invoked", "ended"];
const LONG_PAUSE = 120e6;

/** Runs `cluster time`, and notes the moment after it. */
async function time(cluster, ...words) {
  await cluster.run("time", ...words);
  await cluster.update();

  cluster.pauses = [...(cluster.pauses ?? []), cluster.recording.time.marks.at(-1).t];
}

/** Returns the recording as it is, and with a long pause after each command. */
function quickAndSlow({ recording, lines, pauses }) {
  const shifted = (t) => t + LONG_PAUSE * pauses.filter((pause) => pause < t).length;
  const revive = (name, value) => (REAL_TIMES.includes(name) && typeof value === "number" ? shifted(value) : value);

  return [recording, recordingOf(lines.map((line) => JSON.stringify(JSON.parse(line, revive))))];
}

function copyTo(cluster, node) {
  return until("a copy", async () => {
    await cluster.update();
    return cluster.recording.latest.time.messages.find(({ to, count }) => to === node && count);
  });
}

async function runOn(cluster) {
  await cluster.run("time", "run");
  await cluster.awaitTraffic();
}

/** Tells the whole stop as the experiment of a card. */
function stepsOfStop(recording, decides) {
  const { marks } = recording.time;
  return cardSteps(recording, { began: marks[1].t, keys: ["x"], recorded: { ended: marks.at(-1).t, decides } });
}

describe("with stopped time", { concurrency: 3 }, () => {
  it("a delayed copy waits on its link, also in the past", async (test) => {
    const cluster = await Cluster.up(test);
    await cluster.run("link", "from", "leader", "--only=replicate", "--delay=100ms");
    await time(cluster, "stop");
    await cluster.send("node-1", "PUT", "x", { value: "Bob" });
    await copyTo(cluster, "node-3");

    await time(cluster, "step", "10ms");
    await time(cluster, "step", "100ms");
    await runOn(cluster);

    const { scene } = presentOf(cluster.recording, cluster.pauses[1]);
    const copies = scene.time.messages.filter(({ count }) => count);
    assert.equal(describeTravelling(copies[0]).label, "x = Bob");
    assert.deepEqual(scene.flights, []);

    for (const recording of quickAndSlow(cluster)) {
      const { steps } = operationStory(recording, recording.operations[0]);
      const [sent, arrived] = inOrder(steps, "still on their way", "The late copy reaches node-2 and node-3");

      assert.deepEqual(shownValues(sent, "x"), ["Bob", "-", "-"]);
      assert.deepEqual(shownValues(arrived, "x"), ["Bob", "Bob", "Bob"]);
    }
  });

  it("a quiet period has the length of its steps", async (test) => {
    const cluster = await Cluster.up(test);
    await time(cluster, "stop");
    await time(cluster, "step", "300ms");

    for (const recording of quickAndSlow(cluster)) inOrder(stepsOfStop(recording), "For 300 ms, nothing else");
  });

  it("a card stops at the vote that is refused to an old log, and folds a long election", async (test) => {
    const cluster = await Cluster.up(test, "--raft");
    await cluster.leadBy("node-1");
    await time(cluster, "stop");
    const answered = cluster.send("node-1", "PUT", "x", { value: 1 });
    const { number } = await copyTo(cluster, "node-3");
    await time(cluster, "drop", String(number));
    await cluster.run("cut", "node-1", "node-3");
    await time(cluster, "step", "20ms");
    await answered;

    await cluster.run("kill", "node-1");
    cluster.silent.add("node-1");
    await time(cluster, "step", "20ms");
    await time(cluster, "expire", "node-3");
    await time(cluster, "step", "20ms");
    await time(cluster, "expire", "node-2");
    await time(cluster, "step", "20ms");
    await time(cluster, "step", "200ms");
    await runOn(cluster);

    for (const recording of quickAndSlow(cluster)) {
      const card = stepsOfStop(recording, "refused-vote");
      const [, refusal] = inOrder(card, "drops the message to node-3", "node-2 refuses");
      assert.ok(refusal.decides);

      const elected = recording.events.findLast(({ event }) => event === "leader");
      const { steps } = electionStory(recording, elected);
      inOrder(steps, "is killed", "node-3 is ended by hand", "refuses", "node-2 is ended by hand", "leads term 2");
      assert.doesNotMatch(wholeText(steps), /further round/);

      assert.ok(stepsOfStop(recording).length < card.length);
    }
  });
});
