// Random requests and faults in each mode. After each one, the test asks the nodes themselves what they hold. Then it
// compares the end of every replay with those answers, and checks each frame on the way. SEED chooses other runs.

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { entryAt, lastIndex } from "../../src/front/page/recording/recording.js";
import { heldAt } from "../../src/front/page/recording/values.js";
import { foldSteps } from "../../src/front/page/story/folds.js";
import { electionStory, operationStory, travelSteps } from "../../src/front/page/story/stories.js";
import { abridged, plainValue } from "../../src/front/page/story/texts.js";
import { Cluster, recordingOf } from "./cluster.mjs";
import { checkFrames } from "./frames.mjs";

const SEED = Number(process.env.SEED ?? 1);

/** They come first in byte order, so no view has one of `KEYS` among its first keys. */
const FIRST_KEYS = Array.from({ length: 13 }, (_, at) => `A${at}`);

const KEYS = ["a=b", "x → 1", "k ✓ if null", "y, version 1@1:node-1", "{node}"];

const VALUES = [
  "meet 6@noon",
  "",
  "a | b",
  "nothing",
  "✗ refused (503)",
  ", committed 9@1:node-2",
  { n: " and 2 more" },
];

const CONDITIONS = [{}, {}, {}, { "if-none-match": "*" }, { "if-match": "*" }];

const ONE_LEADER = ["lowest-id", "bully", "raft"].flatMap((election) =>
  ["async", "quorum", "sync"].map((replication) => [
    `--election=${election}`,
    `--replication=${replication}`,
    "--write-timeout=300ms",
  ]),
);

const SEVERAL_LEADERS = ["last-write-wins", "siblings"].map((rule) => [
  "--nodes=4",
  "--leaders=2",
  `--conflicts=${rule}`,
]);

class Run {
  observations = [];

  constructor(cluster, seed) {
    this.cluster = cluster;
    this.seed = seed;
  }

  pick(choices) {
    this.seed = (this.seed * 48271) % 2147483647;
    return choices[this.seed % choices.length];
  }

  async observe(isHealthy) {
    this.observations.push(await (isHealthy ? this.cluster.settle() : this.cluster.observe()));
  }

  async send(isHealthy, ...request) {
    await this.cluster.send(...request);
    await this.observe(isHealthy);
  }

  async requests(count, isHealthy) {
    const { cluster } = this;

    for (let sent = 0; sent < count; sent++) {
      const leader = await cluster.leader();
      const any = this.pick([...cluster.urls.keys()].filter((node) => !cluster.silent.has(node)));
      const method = this.pick(["PUT", "PUT", "PUT", "DELETE", "GET", "GET"]);
      const node = method === "GET" ? any : this.pick([leader, leader, leader, any]);
      const options = method === "PUT" ? { value: this.pick(VALUES), headers: this.pick(CONDITIONS) } : {};

      await this.send(isHealthy, node, method, this.pick(KEYS), options);
    }
  }

  async repair(...command) {
    await this.cluster.run(...command);
    this.cluster.silent.clear();
    await this.observe(true);
  }

  async disturbCopies() {
    const fault = this.pick([["--loss=100%"], ["--delay=200ms"]]);
    await this.cluster.run("link", "from", await this.cluster.leader(), "--only=replicate", ...fault);

    await this.requests(4, false);
    await this.repair("heal");
  }

  async stopNode() {
    const node = this.pick([...this.cluster.urls.keys()]);
    const [stop, start] = this.pick([
      ["kill", "revive"],
      ["pause", "resume"],
    ]);
    await this.cluster.run(stop, node);
    this.cluster.silent.add(node);

    await this.requests(4, false);
    await this.repair(start, node);
  }

  async writeOnBothSides() {
    const { cluster } = this;
    const old = await cluster.leader();
    const key = this.pick(KEYS);
    await cluster.run("isolate", old);

    await this.send(false, old, "PUT", key, { value: "old 2@1" });
    await this.send(false, await cluster.leader(old), "PUT", key, { value: "new 3@2" });
    await this.repair("heal");
  }

  async play() {
    for (const key of FIRST_KEYS) await this.cluster.send(await this.cluster.leader(), "PUT", key, { value: 1 });
    await this.observe(true);

    for (const episode of [this.disturbCopies, this.stopNode, this.writeOnBothSides]) {
      await this.requests(5, true);
      await episode.call(this);
    }
    await this.requests(5, true);
  }
}

function storiesOf(recording) {
  const elections = recording.events.filter(({ event }) => event === "leader");

  return [
    ...recording.operations.map((operation) => operationStory(recording, operation)),
    ...elections.map((elected) => electionStory(recording, elected)),
  ];
}

/** The live picture and the lessons leave out steps. */
function checkShortened(recording, operation) {
  const keys = [operation.key];
  checkFrames(recording, keys, travelSteps(recording, operation));

  const { steps } = operationStory(recording, operation);
  steps.at(-1).decides = true;
  checkFrames(recording, keys, foldSteps(steps, true));
}

function drawn(state, node, keys) {
  const view = state.views.get(node);
  return { values: keys.map((key) => heldAt(view, key)?.values), log: view?.log, commit: view?.commit };
}

/** Returns an answer of a node that holds for the moment `t`; none if the node changed again before the test asked. */
function answerAt({ cluster, observations }, node, t, keys) {
  const own = observations.filter(({ nodes }) => nodes.has(node));
  const around = [own.find((one) => one.t >= t), own.findLast((one) => one.t < t)];

  // An equal log means an equal store, also if the key was not in use yet.
  const { recording } = cluster;
  const stateAt = (moment) => drawn(recording.at(moment), node, recording.store.hasSites ? keys : []);
  return around.find((one) => one && isDeepStrictEqual(stateAt(one.t), stateAt(t)))?.nodes.get(node);
}

/** Returns whether the node itself has confirmed the picture, and not only its record. */
function checkEnd(run, { focus: { keys }, steps }, node) {
  const { t, state } = steps.at(-1);
  const context = `${node} after:\n${steps.map(({ text }) => text).join("\n")}`;
  const shown = drawn(state, node, keys);

  assert.ok(!shown.values.includes(undefined), `an unknown value at ${context}`);
  assert.deepEqual(shown, drawn(run.cluster.recording.at(t), node, keys), context);

  const answer = answerAt(run, node, t, keys);
  if (!answer) return false;

  const held = keys.map((key) => answer.values.get(key) ?? []);
  assert.deepEqual(shown.values, held, context);
  if (shown.log) checkLog(shown, answer, context);
  return true;
}

/** Two logs with the same last entry are equal. */
function checkLog(shown, { last, commit }, context) {
  assert.deepEqual([lastIndex(shown), shown.commit], [last?.index ?? 0, commit], context);

  const entry = entryAt(shown, lastIndex(shown));
  if (entry) assert.deepEqual([entry.term, entry.leader], [last.term, last.leader], context);
}

/** Returns the recording with plain keys and values, and without the sentences that have them. `original` undoes that in a text. */
function renamed(lines) {
  const shownTexts = new Map();
  const rename = (text, shown) => {
    if (!shownTexts.has(text)) shownTexts.set(text, shown);
    return `z${[...shownTexts.keys()].indexOf(text)}z`;
  };
  const newValue = (value) => `"${rename(value, plainValue(value))}"`;

  const replace = (field, content) => {
    if (field === "key" && KEYS.includes(content)) return rename(content, abridged(content));
    if (field === "value" && typeof content === "string") return newValue(content);
    if (field === "values") return content.map(newValue);
    return field === "message" || field === "operation" ? { ...content, text: "", label: "" } : content;
  };

  const recording = recordingOf(lines.map((line) => JSON.stringify(JSON.parse(line, replace))));
  return { recording, original: (text) => text.replace(/z(\d+)z/g, (_, at) => [...shownTexts.values()][at]) };
}

function outline({ steps, focus }, original) {
  return steps.map(({ t, text, flights, state, struck }) => ({
    t,
    text: original(text),
    flights: flights.map((flight) => ({ ...flight, label: original(flight.label) })),
    struck: struck.map(({ node, value }) => [node, original(plainValue(value))]),
    nodes: [...state.views.values()].map((view) => ({
      position: [view.role, lastIndex(view), view.commit],
      values: focus.keys.map((key) => heldAt(view, key)?.values.map((value) => original(plainValue(value)))),
    })),
  }));
}

describe(`replays of random runs, seed ${SEED}`, { concurrency: 4 }, () => {
  for (const [number, mode] of [...ONE_LEADER, ...SEVERAL_LEADERS].entries()) {
    it(`show causes first, and end in what the nodes held, whatever the keys and values are: ${mode.join(" ")}`, async (test) => {
      const cluster = await Cluster.up(test, ...mode);
      const run = new Run(cluster, 7919 * SEED + number);
      await run.play();
      await cluster.awaitTraffic();

      const stories = storiesOf(cluster.recording);
      const checks = stories.flatMap((story) => [...cluster.urls.keys()].map((node) => checkEnd(run, story, node)));
      const confirmed = checks.filter(Boolean).length;
      test.diagnostic(`the nodes confirmed ${confirmed} of ${checks.length} boxes`);
      assert.ok(3 * confirmed > checks.length);

      for (const { focus, steps } of stories) checkFrames(cluster.recording, focus.keys, steps);
      for (const operation of cluster.recording.operations) checkShortened(cluster.recording, operation);

      const { recording, original } = renamed(cluster.lines);
      for (const [at, story] of storiesOf(recording).entries()) {
        assert.deepEqual(outline(story, original), outline(stories[at], String));
      }
    });
  }
});
