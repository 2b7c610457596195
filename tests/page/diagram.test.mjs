// The space-time diagram counts what the recording has, and calls the same reads stale as Mermaid does.
// SCRIPTS=200 plays more scripts than one for each mode.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import test from "node:test";

import { outlinePeriod } from "../../src/front/page/panels/diagram_outline.js";
import { StaleReads } from "../../src/front/page/recording/stale.js";
import { requestOf } from "../../src/front/page/recording/traffic.js";
import { answerOf } from "../../src/front/page/story/answers.js";
import { Cluster } from "./cluster.mjs";
import { KEYS, modeOf, NODES, Script } from "./scripts.mjs";

const SCRIPTS = Number(process.env.SCRIPTS ?? 9);
const FIRST_SEED = Number(process.env.FIRST_SEED ?? 0);
const ROUNDS = 3;

const LANDMARKS = ["leader", "stepped-down", "no-quorum", "killed", "revived", "fault-set", "fault-undone"];

async function savedMermaid(cluster) {
  const file = join(cluster.home, "run.mmd");
  await cluster.run("save", file, "--last=100000");
  await cluster.update();

  return readFileSync(file, "utf8");
}

function wholeOutline(recording) {
  recording.order();
  return outlinePeriod(recording.period(0, Math.max(recording.header.now, recording.last)), recording);
}

/** Returns the position of each stale read among the requests. Its note follows the response, which is immediate. */
function staleInMermaid(mermaid) {
  const rows = mermaid.split("\n").filter((row) => /^ +(C->>|Note over \S+ stale read:)/.test(row));
  const notes = [...rows.keys()].filter((at) => rows[at].includes("stale read:"));

  return notes.map((at, earlier) => at - earlier - 1);
}

/** Returns the values of the stale reads, once Mermaid, the client's box and the diagram agree on them. */
function agreedStaleReads(recording, mermaid) {
  const requests = [...recording.operations, ...recording.requests.values()];
  requests.sort((one, other) => one.invoked - other.invoked);

  const rule = new StaleReads(recording);
  const stale = requests.filter((one) => rule.missedWrite(one));
  const positions = stale.map((read) => requests.indexOf(read));
  assert.deepEqual(positions, staleInMermaid(mermaid), mermaid);

  const inBox = recording.operations.filter((one) => answerOf(recording, requestOf(one)).tone === "stale");
  assert.deepEqual(inBox, stale);

  const marked = wholeOutline(recording).messages.filter(({ missed }) => missed);
  const inDiagram = marked.flatMap((arrow) => arrow.repeats ?? [arrow]).map(({ operation }) => operation);
  assert.deepEqual(new Set(inDiagram), new Set(stale));

  return stale.map(({ value }) => value);
}

/** Counts arrows by their stretch, sender, receiver, kind and outcome. */
function countsOf(arrows, cuts) {
  const keyOf = ({ t, from, to, type, fate }) => [cuts.filter((cut) => cut <= t).length, from, to, type, fate].join();
  const sum = (group) => group.reduce((total, { count = 1 }) => total + count, 0);

  return new Map([...Map.groupBy(arrows, keyOf)].map(([key, group]) => [key, sum(group)]));
}

function checkCounts(recording, outline) {
  const landmarks = recording.events.filter(({ event }) => LANDMARKS.includes(event));
  const writes = recording.operations.filter(({ call, outcome }) => call !== "get" && outcome === "done");
  const cuts = [...landmarks.map(({ at }) => at), ...writes.map(({ invoked }) => invoked)];

  // Whether an idle message is drawn depends on its effect.
  const messages = recording.sentBetween(0, outline.to);
  const idleTypes = new Set(messages.filter(({ isIdle }) => isIdle).map(({ type }) => type));
  const ofMessage = ({ sent, from, to, type, fate }) => ({ t: sent, from, to, type, fate });
  const ofRequest = ({ invoked, node, request }) => ({ t: invoked, to: node, type: request });

  const recorded = [
    ...messages.filter(({ type }) => !idleTypes.has(type)).map(ofMessage),
    ...[...recording.operations, ...recording.requests.values()].map(ofRequest),
  ];
  const drawn = outline.messages
    .filter(({ operation, isResponse, type }) => (operation ? !isResponse : !idleTypes.has(type)))
    .map((one) => ({ ...(one.operation ? ofRequest(one.operation) : ofMessage(one)), count: one.repeats?.length }));
  assert.deepEqual(countsOf(drawn, cuts), countsOf(recorded, cuts));

  const ofNodes = outline.messages.filter(({ operation }) => !operation).flatMap((one) => one.repeats ?? [one]);
  assert.equal(ofNodes.length + outline.heartbeats.sent.length + outline.undrawn.length, messages.length);

  for (const { at } of landmarks) assert.ok(outline.story.some(({ t, repeats }) => t === at && !repeats));
  for (const { from, to } of outline.loops) assert.ok(!cuts.some((cut) => from < cut && cut < to));
}

/** A long step after a fault makes loops. Few values and many reads make stale ones. */
async function playRound(script) {
  const { cluster, pick } = script;
  await script.run("put", pick(KEYS), pick(["a", "b"]), "--no-wait");
  await script.time("step", pick(["15ms", "60ms"]));
  await script.run("isolate", pick(NODES));
  await script.time("step", pick(["200ms", "9s"]));
  await script.run(
    ...pick([
      ["put", "x", pick(["a", "b", "c"])],
      ["put", "y", "d"],
      ["delete", "x"],
    ]),
    "--no-wait",
  );
  await script.time("step", pick(["5ms", "50ms", "3s"]));

  const reads = Array.from({ length: 12 }, () => [pick(NODES), pick(["x", ...KEYS])]);
  for (const [node, key] of reads) await cluster.send(node, "GET", key);

  await script.heal();
  await script.time("step", pick(["20ms", "4s"]));
}

test("random runs keep their counts and their stale reads", async (context) => {
  const seen = { loops: 0, staleReads: 0 };

  for (let seed = FIRST_SEED; seed < FIRST_SEED + SCRIPTS; seed++) {
    await context.test(`script ${seed}`, async (context) => {
      const cluster = await Cluster.start(context, ...modeOf(seed).options);
      const script = new Script(cluster, seed);
      await script.time("step", "--until", "leader");
      for (let round = 0; round < ROUNDS; round++) await playRound(script);

      const mermaid = await savedMermaid(cluster);
      const outline = wholeOutline(cluster.recording);
      checkCounts(cluster.recording, outline);

      seen.loops += outline.loops.length;
      seen.staleReads += agreedStaleReads(cluster.recording, mermaid).length;
    });
  }
  assert.ok(seen.loops > 0 && seen.staleReads > 0, JSON.stringify(seen));
});

/** Each case writes to node-1, and returns the values of the reads that are stale. */
const TRICKY_CASES = {
  "a value that is written twice": async ({ put, get, step }) => {
    await put("a");
    await step("50ms");
    await put("b");
    await get("node-2");
    await put("a");
    await get("node-2");
    return ['"a"'];
  },

  "a key that is absent, and one that is deleted": async ({ cluster, put, get, step }) => {
    await put("a");
    await get("node-2");
    await step("50ms");
    await cluster.send("node-1", "DELETE", "x");
    await get("node-1");
    await get("node-2");
    return [undefined, '"a"'];
  },

  "a write whose response is lost": async ({ cluster, put, get, step }) => {
    await put("a");
    await step("50ms");
    await cluster.run("trigger", "reset", "--method=PUT");
    await assert.rejects(put("b"));
    await get("node-2");
    return [];
  },

  "concurrent writes at two leaders, of which one is lost": async ({ cluster, put, get, step }) => {
    await cluster.run("isolate", "node-1");
    await step("5s");
    await cluster.send("node-2", "PUT", "x", { value: "b" });
    await put("a");
    await get("node-1");
    await cluster.run("heal");
    await step("1s");
    await get("node-1");
    return ['"b"'];
  },

  "a deduplicated retry": async ({ put, get }) => {
    const headers = { "Idempotency-Key": "first" };
    await put("a", headers);
    await put("b");
    await put("a", headers);
    await get("node-1");
    return [];
  },
};

for (const [name, play] of Object.entries(TRICKY_CASES)) {
  test(`page and Mermaid agree on stale reads after ${name}`, async (context) => {
    const cluster = await Cluster.start(context, "--time=stopped", "--seed=7");
    const put = (value, headers) => cluster.send("node-1", "PUT", "x", { value, headers });
    const get = (node) => cluster.send(node, "GET", "x");
    const step = (span) => cluster.run("time", "step", span);

    await step("100ms");
    const expected = await play({ cluster, put, get, step });

    const mermaid = await savedMermaid(cluster);
    assert.deepEqual(agreedStaleReads(cluster.recording, mermaid), expected, mermaid);
  });
}
