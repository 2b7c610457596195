// A read is stale only if it misses a write whose acknowledgement its client had.

import assert from "node:assert/strict";
import test from "node:test";

import { requestOf } from "../../src/front/page/recording/traffic.js";
import { answerOf } from "../../src/front/page/story/answers.js";
import { Cluster } from "./cluster.mjs";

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

  "a missed write, and another whose response is lost": async ({ cluster, put, get }) => {
    await put("a");
    await cluster.run("trigger", "reset", "--method=PUT");
    await assert.rejects(put("b"));
    await get("node-2");
    return [undefined];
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
  test(`the recording marks the stale reads after ${name}`, async (context) => {
    const cluster = await Cluster.start(context, "--time=stopped", "--seed=7");
    const put = (value, headers) => cluster.send("node-1", "PUT", "x", { value, headers });
    const get = (node) => cluster.send(node, "GET", "x");
    const step = (span) => cluster.run("time", "step", span);

    await step("100ms");
    const expected = await play({ cluster, put, get, step });

    await cluster.update();
    const { recording } = cluster;
    const stale = recording.operations.filter((one) => answerOf(recording, requestOf(one)).tone === "stale");
    const values = stale.map(({ value }) => value);
    assert.deepEqual(values, expected);
  });
}
