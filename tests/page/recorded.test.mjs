// Stories of recordings that no running cluster gives: those of an earlier release, and of probes that come late.
//
// The files come from commit 9c110921, without their heartbeats. They have no typed fields.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { electionStory, operationStory } from "../../src/front/page/story/stories.js";
import { distinctPart } from "../../src/front/page/story/texts.js";
import { recordingOf } from "./cluster.mjs";
import { inOrder, shownValues } from "./steps.mjs";

function load(name) {
  return recordingOf(readFileSync(new URL(name, import.meta.url), "utf8").split("\n"));
}

const raft = load("earlier_raft.ndjson");
const sites = load("earlier_sites.ndjson");

function stepsOf(recording, position) {
  return operationStory(recording, recording.operations.at(position)).steps;
}

test("a value that looks like an entry adds none to an earlier recording", () => {
  const steps = stepsOf(raft, 0);

  inOrder(steps, "put a=b = meet 3@1 to", "sends entry 2 (a=b = meet 3@1) to node-2 and node-3", "a quorum has it");
  assert.deepEqual(shownValues(steps.at(-1), "a=b"), Array(3).fill("meet 3@1"));
});

test("a refused write of an earlier recording becomes no value", () => {
  const steps = stepsOf(raft, 1);

  inOrder(steps, "put a=b = Eve", "appends", "sends entry 3", "condition failed");
  assert.deepEqual(shownValues(steps.at(-1), "a=b"), Array(3).fill("meet 3@1"));
});

test("a key beyond the first twelve of an earlier recording is unknown", () => {
  const [answer] = inOrder(stepsOf(raft, -1), "node-1 returns 1.");

  assert.deepEqual(shownValues(answer, "z"), ["?", "?", "?"]);
});

test("an election of an earlier recording has its votes", () => {
  const elected = raft.events.findLast(({ event }) => event === "leader");

  inOrder(electionStory(raft, elected).steps, "node-1 is killed", "would vote for", "votes for node", "leads term 2");
});

test("siblings of an earlier recording stay apart", () => {
  const [answer] = inOrder(stepsOf(sites, -1), "returns");
  const [{ values }] = answer.state.views.get("node-1").data.keys;

  assert.deepEqual([...values].sort(), ['"a | b"', '"c"']);
});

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
