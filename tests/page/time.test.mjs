// Stories of periods in which the time was stopped. They are the same however long the user has waited between steps.

import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { missingWrites } from "../../src/front/page/recording/discards.js";
import { presentOf } from "../../src/front/page/story/present.js";
import { cardSteps, electionStory, operationStory } from "../../src/front/page/story/stories.js";
import { Cluster, recordingOf, until } from "./cluster.mjs";
import { checkFrames } from "./frames.mjs";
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

/** Runs commands that have no quoted words. @param {Cluster} cluster @param {...string} commands */
async function runAll(cluster, ...commands) {
  for (const command of commands) await cluster.run(...command.split(" "));
}

/** Returns the replay of the last write, whose frames it checks. @param {Cluster} cluster */
function checkedReplay({ recording }) {
  const { steps, focus } = operationStory(recording, recording.operations.at(-1));
  checkFrames(recording, focus.keys, steps);
  return steps;
}

/** Leaves an entry of term 1 on three of five nodes, while node-1 leads term 3. */
async function stageFigure8(test) {
  const options = ["--raft", "--nodes=5", "--no-pre-vote", "--no-check-quorum", "--time=stopped", "--seed=1"];
  const cluster = await Cluster.start(test, ...options);
  const hold = (node) => `link node-1 ${node} --one-way --only=replicate --hold=requests`;

  await runAll(cluster, "time expire 1", "time step 200ms", hold("node-3"), hold("node-4"), hold("node-5"));
  await runAll(cluster, "put x 1 --no-wait", "time step 10ms", hold("node-2"), "kill 1", "time step 20ms");
  await runAll(cluster, "time expire 5", "time step --until 5=leader", "kill 5", "revive 1", "time step 20ms");
  await runAll(cluster, "time expire 1", "time step 40ms", "heal hold-1", "time step 40ms");
  return cluster;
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
    assert.equal(copies[0].text, 'a copy of entry 1 (x = "Bob")');
    assert.deepEqual(scene.flights, []);

    for (const recording of quickAndSlow(cluster)) {
      const { steps } = operationStory(recording, recording.operations[0]);
      const [sent, arrived] = inOrder(
        steps,
        "still in flight",
        "replication message from node-1 reaches node-2 and node-3",
      );

      assert.deepEqual(shownValues(sent, "x"), ["Bob", "-", "-"]);
      assert.deepEqual(shownValues(arrived, "x"), ["Bob", "Bob", "Bob"]);
    }
  });

  it("a discarded write is explained before its dead leader returns", async (test) => {
    const cluster = await Cluster.up(test);
    const { recording } = cluster;
    await time(cluster, "stop");
    await cluster.send("node-1", "PUT", "x", { value: 2 });
    const { number } = await copyTo(cluster, "node-2");
    await runAll(cluster, `time drop ${number}`, "time step 20ms", "kill 1", "time step 4s");
    cluster.silent.add("node-1");
    await runOn(cluster);
    await until("the missing write", () => cluster.update().then(() => recording.latest.cluster.missing));

    const { scene } = presentOf(recording, recording.last);
    assert.equal(scene.state.views.get("node-3").note, "discarded 2");
    assert.equal(missingWrites(scene.state)[0].value, "2");
    inOrder(recording.events, "discards x = 2, which its leader node-2 does not have");
    inOrder(checkedReplay(cluster), "node-1 is killed", "node-3 discards x = 2", "no running node has it, only node-1");
  });

  it("a confirmation that commits only an earlier entry is no quorum for a later one", async (test) => {
    const cluster = await Cluster.start(test, "--raft", "--nodes=5", "--time=stopped", "--seed=1");
    await runAll(cluster, "time expire 1", "time step 200ms", "kill 4 5", "cut 1 3", "put x 1 --no-wait");
    await runAll(cluster, "time step 25ms", "heal", "cut 1 2", "put x 2 --no-wait", "time step 320ms");
    await runAll(cluster, "heal", "time step 600ms");
    await cluster.update();

    const { steps } = operationStory(cluster.recording, cluster.recording.operations.at(-1));
    inOrder(steps, "2 of 5 nodes hold it. Entry 2 now has a quorum", "3 of 5 nodes hold it. That is a quorum");
  });

  it("the replay of figure 8 goes on until the entry is overwritten", async (test) => {
    const cluster = await stageFigure8(test);
    await runAll(cluster, "kill 1", "revive 5", "time expire 5", "time expire 5", "time step 200ms");
    cluster.silent.add("node-1");
    await runOn(cluster);

    const steps = checkedReplay(cluster);
    inOrder(
      steps,
      "holds back replication messages",
      "(confirmation) does not arrive",
      "x = 1 is overwritten",
      "A majority had it",
    );

    const [killed] = inOrder(steps, "node-5 is killed");
    assert.equal(killed.state.views.get("node-5").note, undefined);
  });

  it("the replay of figure 8 goes on until a later entry commits the write", async (test) => {
    const cluster = await stageFigure8(test);
    await runAll(cluster, "heal", "time step 200ms");
    cluster.silent.add("node-5");
    await runOn(cluster);

    inOrder(checkedReplay(cluster), "leads term 3", "(x = 1) is committed, although");
  });

  it("a command between two steps has the time at which it was given", async (test) => {
    const cluster = await Cluster.start(test, "--raft", "--time=stopped", "--seed=1");
    const { recording } = cluster;
    const commands = { "fault-set": "cut 1 2", "fault-undone": "heal", killed: "kill 3", revived: "revive 3" };
    const events = [];

    for (const [kind, command] of Object.entries(commands)) {
      await runAll(cluster, command);
      const recorded = await until(kind, async () => {
        await cluster.update();
        return recording.events.find(({ event }) => event === kind);
      });

      events.push(recorded);
      await time(cluster, "step", "10ms");
    }

    const times = events.map(({ t }) => recording.time.ofAction(t) - recording.time.stop.now);
    assert.deepEqual(times, [0, 10_000, 20_000, 30_000]);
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
      inOrder(
        steps,
        "is killed",
        "node-3 is triggered manually",
        "refuses",
        "node-2 is triggered manually",
        "leads term 2",
      );
      assert.doesNotMatch(wholeText(steps), /further round/);

      assert.ok(stepsOfStop(recording).length < card.length);
    }
  });
});
