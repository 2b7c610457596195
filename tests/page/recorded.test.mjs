// Stories of recordings that a running cluster rarely gives, such as those of probes that come late.

import assert from "node:assert/strict";
import { test } from "node:test";

import { electionStory } from "../../src/front/page/story/stories.js";
import { distinctPart } from "../../src/front/page/story/texts.js";
import { recordingOf } from "./cluster.mjs";
import { inOrder } from "./steps.mjs";

test("a leader wins before it is followed, even if a probe sees the follower first", () => {
  const store = { capabilities: { client: { leaders: true } } };
  const cluster = { nodes: ["lyon", "paris"].map((id) => ({ id, state: "up" })), faults: [] };
  const lonely = { role: "follower", leader: null };
  const records = [
    { format: 1, store, cluster: { mode: {}, electionTimeoutMs: 300 } },
    { t: 1, state: { cluster, nodes: { lyon: lonely, paris: lonely } } },
    { t: 100_000, view: { node: "lyon", changes: { leader: "paris" } } },
    { t: 200_000, view: { node: "paris", changes: { role: "leader", leader: "paris" } } },
  ];
  const recording = recordingOf(records.map((record) => JSON.stringify(record)));

  inOrder(electionStory(recording, { node: "paris", t: 200_001 }).steps, "paris leads.", "lyon learns");
});

test("long values are cut around their difference", () => {
  const values = [30, 31].map((age) => JSON.stringify({ name: "Alice", age, city: "Saint-Étienne" }));
  const parts = values.map((value) => distinctPart(value, [...values, "other"], 14));

  assert.deepEqual(parts, ['…age":30,"cit…', '…age":31,"cit…']);
});
