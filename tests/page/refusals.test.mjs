// The reason for a refused vote in a simulated run, which has the same elections each time.

import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { before, test } from "node:test";

import { recordsOf } from "../../src/front/page/recording/columns.js";
import { electionStory } from "../../src/front/page/story/stories.js";
import { Cluster, recordingOf } from "./cluster.mjs";
import { unpacked } from "./saved_page.mjs";
import { wholeText } from "./steps.mjs";

let page = "";

before(async () => {
  const cluster = new Cluster();
  const file = join(cluster.home, "run.html");

  await cluster.run("sim", "--raft", "--nodes=5", "--seed=22", "--for=10s", "--html", file);
  page = readFileSync(file, "utf8");
  rmSync(cluster.home, { recursive: true });
});

function recordsOfRun() {
  return recordsOf(unpacked(page, "recording"));
}

function factsOf(records) {
  return records.flatMap(({ view }) => view?.facts ?? []);
}

/** Returns the reasons that the stories of all elections give. */
function toldReasons(records) {
  const recording = recordingOf(records.map((record) => JSON.stringify(record)));
  const elections = recording.events.filter(({ event }) => event === "leader");
  const text = elections.map((elected) => wholeText(electionStory(recording, elected).steps)).join("\n");

  const reasons = [...text.matchAll(/refuses: (.*?)\./g)].map(([, reason]) => reason);
  assert.ok(reasons.length > 0, text);
  return reasons;
}

test("a simulated node records why it refuses its vote", () => {
  const facts = factsOf(recordsOfRun());

  assert.ok(facts.length > 0);
  assert.ok(facts.every(({ fact, refusal }) => fact === "vote" && refusal));
});

test("a story tells the recorded reason", () => {
  // Raft never gives this reason.
  const records = recordsOfRun();
  for (const fact of factsOf(records)) fact.refusal = "higher-id";

  assert.deepEqual(new Set(toldReasons(records)), new Set(["it has a higher id"]));
});

test("the sequence diagram of a simulated run has no notes for refusals", () => {
  assert.doesNotMatch(JSON.parse(unpacked(page, "diagrams")).mermaid, /refuses its/);
});
