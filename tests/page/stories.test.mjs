// The steps of single experiments on real clusters.

import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { lastIndex } from "../../src/front/page/recording/recording.js";
import { noEffectAt } from "../../src/front/page/recording/values.js";
import { presentOf } from "../../src/front/page/story/present.js";
import { cardSteps, electionStory, operationNear, operationStory } from "../../src/front/page/story/stories.js";
import { Cluster, recordingOf, until } from "./cluster.mjs";
import { inOrder, shownValues, wholeText } from "./steps.mjs";

const IF_ABSENT = { "if-none-match": "*" };

async function put(cluster, key, value, headers) {
  await cluster.send(await cluster.leader(), "PUT", key, { value, headers });
  await cluster.settle();
}

async function stepsOf(cluster, position) {
  const { recording } = cluster;
  await cluster.awaitTraffic();

  return operationStory(recording, recording.operations.at(position)).steps;
}

describe("a story", { concurrency: 4 }, () => {
  it("gives a refused write to the leader first, and never as a value", async (test) => {
    const cluster = await Cluster.up(test, "--raft");
    await put(cluster, "lock", "Ann");
    for (let number = 1; number <= 12; number++) await put(cluster, `k${number}`, number);
    await put(cluster, "lock", "Eve", IF_ABSENT);
    await cluster.send("node-1", "GET", "lock");

    const write = await stepsOf(cluster, -2);
    const parts = ["Eve (if absent)", "appends", "sends entry", "has no effect", "lock already exists"];
    const [, appended] = inOrder(write, ...parts);
    assert.deepEqual([...appended.state.views.values()].map(lastIndex).sort(), [14, 14, 15]);
    assert.equal(lastIndex(appended.state.views.get(await cluster.leader())), 15);
    assert.equal(noEffectAt(write.at(-1).state.views.get("node-1"), 15), "condition-failed");

    const read = await stepsOf(cluster, -1);
    inOrder(read, "node-1 returns Ann.");
    for (const step of [...write, ...read]) assert.deepEqual(shownValues(step, "lock"), ["Ann", "Ann", "Ann"]);
  });

  it("tells why the delete of a missing key is refused", async (test) => {
    const cluster = await Cluster.up(test, "--raft");
    await cluster.send(await cluster.leader(), "DELETE", "x");
    await cluster.settle();

    inOrder(await stepsOf(cluster, 0), "appends", "sends entry 2 (delete x)", "no effect", "x does not exist");
  });

  it("follows an asynchronous write until it is lost, and never calls it committed", async (test) => {
    const cluster = await Cluster.up(test);
    await put(cluster, "x", 1);
    await cluster.run("isolate", "node-1");
    await cluster.leader("node-1");
    await cluster.send("node-1", "PUT", "x", { value: 2 });
    await cluster.run("heal");
    await cluster.settle();

    const steps = await stepsOf(cluster, -1);
    const [, , lost] = inOrder(steps, "acknowledges", "The network is healed", "the write is lost");
    assert.deepEqual(shownValues(lost, "x"), ["1", "1", "1"]);
    assert.deepEqual(lost.struck, [{ node: "node-1", key: "x", value: "2", index: undefined }]);
    assert.doesNotMatch(wholeText(steps), /commit/);
  });

  it("shows a late copy on its link, and calls the read behind it stale", async (test) => {
    const cluster = await Cluster.up(test);
    await put(cluster, "user", { name: "Alice", age: 30 });
    await cluster.run("link", "node-1", "node-3", "--one-way", "--only=replicate", "--delay=60s");
    await cluster.send("node-1", "PUT", "user", { value: { name: "Alice", age: 31 } });
    await until("the waiting copy", () => cluster.update().then(() => cluster.recording.waiting.length));
    await cluster.send("node-1", "GET", "user");
    await cluster.send("node-3", "GET", "user");

    const [answer] = inOrder(await stepsOf(cluster, -1), "30}. This is a stale read");
    const { scene, focus } = presentOf(cluster.recording, cluster.recording.last);
    for (const { flights } of [answer, scene]) {
      assert.match(flights.find(({ fate, to }) => fate === "waiting" && to === "node-3").label, /^user = .*31}$/);
    }

    const tones = scene.exchanges.map(({ tone }) => tone);
    assert.deepEqual([focus.keys, tones], [["user"], ["yes", "yes", "stale"]]);
  });

  it("says that followers have stored a write that they have not applied", async (test) => {
    const cluster = await Cluster.up(test, "--replication=sync", "--election=raft", "--nodes=2");
    await cluster.leadBy("node-1");
    await put(cluster, "note", "");

    const parts = ['put note = "" to node-1', "node-2 has stored the write but not yet applied it"];
    const [, answer] = inOrder(await stepsOf(cluster, 0), ...parts);
    assert.deepEqual(shownValues(answer, "note"), ['""', "-"]);
  });

  it("acknowledges a synchronous write after its second round, in which the followers apply it", async (test) => {
    const cluster = await Cluster.up(test, "--replication=sync");
    await put(cluster, "x", 1);

    const [, , answer] = inOrder(await stepsOf(cluster, 0), "3 of 3", "second round", "acknowledges");
    assert.deepEqual(shownValues(answer, "x"), ["1", "1", "1"]);
  });

  it("takes the response to a heartbeat as the last confirmation of a synchronous write", async (test) => {
    const cluster = await Cluster.up(test, "--replication=sync");
    await put(cluster, "x", 1);
    await cluster.awaitTraffic();

    // On busy cores, the response to the append may come after the answer to the client.
    const isLate = ({ message }) => message?.from === "node-3" && message.type === "append-ack";
    const recording = recordingOf(cluster.lines.filter((line) => !isLate(JSON.parse(line))));

    const { steps } = operationStory(recording, recording.operations[0]);
    inOrder(steps, "node-3 confirms", "second round", "acknowledges");
  });

  it("takes the response to a heartbeat as a confirmation for a quorum, unless its term is later", async (test) => {
    const cluster = await Cluster.up(test, "--replication=quorum", "--nodes=2");
    await cluster.run("link", "node-2", "node-1", "--one-way", "--only=replicate", "--loss=100%");
    await put(cluster, "x", 1);

    inOrder(await stepsOf(cluster, 0), "2 of 2 nodes hold it. That is a quorum", "acknowledges");

    const inLaterTerm = (_, value) => (value?.type === "heartbeat-ack" ? { ...value, term: 99, lastTerm: 99 } : value);
    const recording = recordingOf(cluster.lines.map((line) => JSON.stringify(JSON.parse(line), inLaterTerm)));

    const { steps } = operationStory(recording, recording.operations[0]);
    assert.doesNotMatch(wholeText(steps), /2 of 2/);
  });

  it("copies a key with an equals sign between sites", async (test) => {
    const cluster = await Cluster.up(test, "--nodes=4", "--leaders=2");
    await put(cluster, "a=b", "c");

    const steps = await stepsOf(cluster, 0);
    inOrder(steps, "put a=b = c", "sends a=b = c");
    assert.deepEqual(shownValues(steps[0], "a=b"), ["-", "-", "-", "-"]);
    assert.deepEqual(shownValues(steps.at(-1), "a=b"), ["c", "c", "c", "c"]);
  });

  const rounds = { "lowest-id": "for liveness", bully: "votes for node-2", raft: "would vote for node" };
  for (const [election, round] of Object.entries(rounds)) {
    it(`tells the messages of an election beside the values: ${election}`, async (test) => {
      const cluster = await Cluster.up(test, `--election=${election}`);
      const { recording } = cluster;
      await put(cluster, "x", 1);
      cluster.silent.add(await cluster.leader());
      await cluster.run("kill", "leader", "--wait");
      await cluster.awaitTraffic();

      const elected = recording.events.findLast(({ event }) => event === "leader");
      const { steps, focus } = electionStory(recording, elected);
      inOrder(steps, "is killed", round, "it leads term", "follows it");
      assert.deepEqual(shownValues(steps.at(-1), focus.keys[0]), ["1", "1", "1"]);
    });
  }

  it("tells faults in plain sentences", async (test) => {
    const cluster = await Cluster.up(test);
    const { recording } = cluster;
    const began = recording.last;
    await cluster.run("link", "all", "--only=votes", "--delay=400ms");
    await cluster.run("link", "node-1", "node-2", "--only=replicate", "--loss=100%");
    await cluster.run("partition", "node-3");
    await until("the faults", () => cluster.update().then(() => recording.latest.leaders().length === 2));

    inOrder(
      cardSteps(recording, { began, keys: [], recorded: { ended: recording.last } }),
      "From now on, election messages between all nodes are delayed by 400 ms.",
      "From now on, the network drops replication messages between node-1 and node-2.",
      "A network partition separates node-3 from node-1 and node-2.",
    );
  });

  it("prefers the request of a person to those of a load", async (test) => {
    const cluster = await Cluster.up(test);
    const { recording } = cluster;
    await put(cluster, "mine", 1);
    await cluster.run("load", "--for=300ms");
    await until("the load", () => cluster.update().then(() => recording.operations.length > 1));

    assert.equal(operationNear(recording, Infinity).key, "mine");
    assert.deepEqual(presentOf(recording, recording.last).focus.keys, ["mine"]);
  });
});
