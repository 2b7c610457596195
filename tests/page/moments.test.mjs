// The past of the page has only states that have existed. SCRIPTS=200 plays more scripts than one for each mode.

import assert from "node:assert/strict";
import test from "node:test";

import { listedEvents } from "../../src/front/page/panels/event_rows.js";
import { queueOf } from "../../src/front/page/recording/cluster_time.js";
import { Cluster } from "./cluster.mjs";
import { modeOf, NODES, Script } from "./scripts.mjs";

const SCRIPTS = Number(process.env.SCRIPTS ?? 9);
const FIRST_SEED = Number(process.env.FIRST_SEED ?? 0);
const ACTIONS = 30;

function timeSummary(time) {
  const messages = queueOf(time).map(({ number, leftUs }) => [number, leftUs]);
  return { nowUs: time.nowUs, timers: time.timers, messages };
}

/** Returns what `status --entries` and `time` show. Neither lets the recording catch up. */
async function observe({ control }) {
  const paths = ["status", "entries", "time"];
  const [status, entries, time] = await Promise.all(
    paths.map(async (path) => (await fetch(`${control}/api/${path}`)).json()),
  );

  const nodes = NODES.map((id) => {
    const { state, answer } = status.nodes.find((node) => node.id === id);
    const log = entries.logs.find(({ node }) => node === id).entries.map(({ index, term }) => [index, term]);
    return state === "up" ? { condition: answer.role, term: answer.term, log } : { condition: state, log };
  });
  return { by: Date.now(), seen: { nodes, ...timeSummary(time) } };
}

/** Returns the same from the page, at the last thing that had happened `by` then. */
function pastOfPage(recording, by) {
  const records = recording.recordsBetween(0, (by - recording.header.startedAt) * 1000);
  const state = recording.at(recording.momentOf(records.findLast((record) => !record.state).t));

  const nodes = NODES.map((id) => {
    const { term, log: tail } = state.views.get(id);
    const log = tail.entries.map((entry, at) => [tail.first + at, entry.term]);
    const condition = state.condition(id);
    return state.entries.get(id).state === "up" ? { condition, term, log } : { condition, log };
  });
  return { nodes, ...timeSummary(state.time) };
}

/** Clicks each line of "What happened". Returns how many messages were in flight. */
function checkLines(recording) {
  const messages = new Map(recording.sentBetween(0, Infinity).map((message) => [message.number, message]));
  let inFlight = 0;

  for (const { t, nowUs, text } of listedEvents(recording, Infinity).rows) {
    const moment = recording.momentOf(t);
    const { time } = recording.at(moment);
    assert.ok(moment >= t, `"${text}" is not in the list at its own moment`);
    assert.equal(time.nowUs, nowUs ?? time.nowUs, `the clock at "${text}"`);

    for (const { number } of queueOf(time)) {
      const { sent = 0, arrives = Infinity } = messages.get(number) ?? {};
      assert.ok(sent <= moment && moment < arrives, `message ${number} is not in flight at "${text}"`);
      inFlight += 1;
    }
  }
  return inFlight;
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SCRIPTS; seed++) {
  test(`the past of script ${seed} is what the cluster showed then`, async (context) => {
    const cluster = await Cluster.start(context, ...modeOf(seed).options);
    const script = new Script(cluster, 1000 + seed);
    await script.time("step", "--until", "leader");

    const observations = [];
    for (let action = 0; action < ACTIONS; action++) {
      await script.act();
      observations.push({ commands: script.commands.join("\n"), ...(await observe(cluster)) });
    }
    await cluster.update();

    for (const { by, seen, commands } of observations) {
      assert.deepEqual({ commands, ...pastOfPage(cluster.recording, by) }, { commands, ...seen });
    }
    assert.ok(checkLines(cluster.recording) > 0);
  });
}
