// Unfolds the loops of Mermaid diagrams, and compares their counts with the recording. SCRIPTS=200 plays more runs than
// one for each mode.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import test from "node:test";

import { Cluster } from "./cluster.mjs";
import { mermaidRows } from "./mermaid.mjs";
import { modeOf, NODES, Script } from "./scripts.mjs";

const SCRIPTS = Number(process.env.SCRIPTS ?? 9);
const EPISODES = 4;

/** The kinds that a diagram always shows, with the beginnings of their labels. It leaves out idle heartbeats and pings. */
const KINDS = {
  "pre-vote": /^request for a pre-vote/,
  vote: /^request for a vote/,
  "vote-ack": /^(refusal of a )?(pre-)?vote/,
  append: /^(copy|commit index)/,
  "append-ack": /^(confirmation|rejection)/,
};

function increase(counts, key, count = 1) {
  counts.set(key, (counts.get(key) ?? 0) + count);
}

function recordedCounts(lines) {
  const counts = new Map();

  for (const { message, operation } of lines.map((line) => JSON.parse(line))) {
    if (message && KINDS[message.type]) increase(counts, `${message.from} ${message.to} ${message.type}`);
    if (operation) increase(counts, `${operation.node} client ${operation.response}`);
  }
  return counts;
}

function countOf({ label, loop }) {
  return loop === undefined ? 1 : Number(label.match(/ ×(\d+)/)[1]);
}

function unfoldedCounts(arrows) {
  const counts = new Map();

  for (const row of arrows.filter(({ from }) => from !== "client")) {
    const name = row.label.replace(/^\[\d+\] | ×\d+/, "");
    const kind = row.to === "client" ? name : Object.keys(KINDS).find((type) => KINDS[type].test(name));

    if (kind) increase(counts, `${row.from} ${row.to} ${kind}`, countOf(row));
  }
  return counts;
}

/** Each episode has a fault, a write, and enough time and reads for repeats. */
async function play(script) {
  const { pick } = script;
  await script.time("step", "--until", "leader");

  for (let episode = 0; episode < EPISODES; episode++) {
    const node = pick(NODES);
    const lossy = ["link", "all", "--only=replicate", pick(["--loss=50%", "--loss=100%"])];
    await script.run(...pick([["isolate", node], ["kill", node], ["kill", "leader"], lossy, ["heal"]]));
    await script.run("put", "x", `v${episode}`, "--to", pick(NODES), "--no-wait");

    for (let read = 0; read < 3; read++) await script.run("get", "x", "--from", node);
    await script.time("step", pick(["300ms", "4s", "8s"]));
  }
}

function assertOneLoopBetweenMilestones(rows) {
  const isMilestone = ({ to, label }) =>
    to === "client" || /⚡|✓|✗|leads|steps down|stores|applies|commits|replaces/.test(label);
  let latest;

  for (const row of rows) {
    if (row.loop === undefined && isMilestone(row)) latest = undefined;
    if (row.loop === undefined) continue;

    assert.ok(latest === undefined || latest === row.loop, `a second loop at "${row.label}"`);
    latest = row.loop;
  }
}

/** Returns whether it has compared the counts of a diagram with loops exactly. */
async function checkRun(context, seed) {
  const cluster = await Cluster.start(context, ...modeOf(seed).options);
  await play(new Script(cluster, seed));
  await cluster.update();

  const file = join(cluster.home, "run.mmd");
  const save = (...options) => cluster.run("save", file, ...options).then(() => readFileSync(file, "utf8"));
  const all = mermaidRows(await save("--last=100000"));
  const text = await save();

  const rows = mermaidRows(text);
  const arrows = rows.filter(({ arrow }) => arrow);
  const omitted = rows.map(({ label }) => Number(label.match(/ omitted(?: from here)?: (\d+)/)?.[1] ?? 0));
  const total = [...arrows.map(countOf), ...omitted].reduce((sum, count) => sum + count);
  assert.ok(arrows.length <= 60, text);
  assert.equal(total, all.filter(({ arrow }) => arrow).length, text);

  const milestones = (some) => some.map(({ label }) => label).filter((label) => /^(⚡|✓|✗|leads)/.test(label));
  assert.deepEqual(milestones(rows), milestones(all), text);
  assertOneLoopBetweenMilestones(rows);

  const recorded = recordedCounts(cluster.lines);
  const unfolded = unfoldedCounts(arrows);
  if (omitted.some(Boolean)) {
    for (const [key, count] of unfolded) assert.ok(count <= recorded.get(key), `${key}\n${text}`);
    return false;
  }

  assert.deepEqual(unfolded, recorded, text);
  return rows.some(({ loop }) => loop !== undefined);
}

test("the loops of random runs unfold to the counts of their recordings", async (context) => {
  let exact = 0;

  for (let seed = 0; seed < SCRIPTS; seed++) {
    await context.test(`script ${seed}`, async (script) => {
      if (await checkRun(script, seed)) exact += 1;
    });
  }
  assert.ok(exact >= SCRIPTS / 3, `only ${exact} diagrams had loops, and omitted nothing`);
});
