// What the space-time diagram draws of a run in running time. The runs are made up, so that their order is certain.

import assert from "node:assert/strict";
import test from "node:test";

import { countText } from "../../src/front/page/panels/diagram_loops.js";
import { fitToFile } from "../../src/front/page/panels/diagram_omissions.js";
import { outlinePeriod } from "../../src/front/page/panels/diagram_outline.js";
import { TimeScale } from "../../src/front/page/panels/diagram_scale.js";
import { recordingOf } from "./cluster.mjs";

class MadeUpRun {
  records = [];
  t = 10;

  constructor(replication, header) {
    const cluster = { mode: { election: "raft", replication } };
    this.header = { format: 1, startedAt: 1, cluster, ...header };
  }

  tick(micros = 10) {
    this.t += micros;
    return this.t;
  }

  message(caption, fields) {
    const ends = { from: "node-1", to: "node-2", sent: this.tick(), arrives: this.tick() };
    this.records.push({ message: { ...ends, kind: "entries", type: caption, fate: "arrived", caption, ...fields } });
  }

  heartbeat() {
    this.message("heartbeat", { kind: "heartbeats", isIdle: true });
  }

  event(event, text, fields) {
    this.records.push({ t: this.tick(), event: { event, node: "node-2", text, at: this.t, ...fields } });
  }

  put(value, status, meanwhile = () => {}) {
    const invoked = this.tick();
    meanwhile();

    const outcome = status === 200 ? "done" : "refused";
    const texts = { request: `PUT ${value}`, response: `${outcome} ${value}` };
    const operation = { node: "node-1", call: "put", key: "x", value, status, outcome, invoked, ended: this.tick() };
    this.records.push({ operation: { ...operation, ...texts } });
  }

  outline(options) {
    const state = { t: 1, state: { cluster: { nodes: [], faults: [] }, nodes: {} } };
    this.recording = recordingOf([this.header, state, ...this.records].map((one) => JSON.stringify(one)));
    this.recording.order();

    return outlinePeriod(this.recording.period(0, this.tick()), this.recording, options);
  }

  scale(outline) {
    return new TimeScale(outline, this.recording);
  }
}

function labels({ messages }) {
  const inOrder = messages.toSorted((one, other) => one.arrives - other.arrives);
  return inOrder.map((arrow) => arrow.label + countText(arrow));
}

function times(count, action) {
  for (let number = 1; number <= count; number++) action(number);
}

test("repeats fold within a stretch, and what happens once keeps its place", () => {
  const run = new MadeUpRun("quorum");
  const campaign = (term) => {
    run.event("election", `campaigns in term ${term}`, { term });
    run.message(`vote for term ${term}`, { type: "vote", term, fate: "lost" });
  };

  times(5, campaign);
  run.put("a", 503);
  times(30, () => run.put("b", 503));
  run.event("killed", "was killed");
  times(3, campaign);

  const outline = run.outline();
  const folded = [
    "vote for term 1 ×5 (up to term 5)",
    "PUT a (once)",
    "refused a (once)",
    "PUT b ×30",
    "refused b ×30",
  ];
  assert.deepEqual(labels(outline), [...folded, "vote for term 1", "vote for term 2", "vote for term 3"]);
  assert.equal(outline.loops.length, 1);

  const notes = outline.story.slice(0, 2).map(({ text }) => text);
  assert.deepEqual(notes, ["node-2 campaigns in term 1 ×5 (up to term 5)", "node-2 was killed"]);
});

test("other entries and other outcomes are no repeats", () => {
  const run = new MadeUpRun("quorum");
  const copy = (index, fate) => run.message(`copy ${index}`, { type: "append", entries: [{ index }], fate });

  times(4, () => copy(1, "lost"));
  times(2, () => copy(2, "lost"));
  copy(2, "arrived");

  assert.deepEqual(labels(run.outline()), ["copy 1 ×4", "copy 2 ×2", "copy 2"]);
});

test("an asynchronous OK passes messages between nodes, but no fault and no request", () => {
  const order = (replication, between) => {
    const run = new MadeUpRun(replication);
    run.put("a", 200, () => {
      run.message("copy");
      between(run);
      run.message("confirmation");
    });
    return labels(run.outline()).join(", ");
  };
  const nothing = () => {};
  const fault = (run) => run.event("fault-set", "a fault");
  const request = (run) => run.put("b", 503);

  assert.equal(order("async", nothing), "PUT a, done a, copy, confirmation");
  assert.equal(order("quorum", nothing), "PUT a, copy, confirmation, done a");
  assert.equal(order("async", fault), "PUT a, copy, done a, confirmation");
  assert.equal(order("async", request), "PUT a, copy, PUT b, refused b, done a, confirmation");
});

test("heartbeats are drawn only with an effect, and counted only while they are ticked and recorded", () => {
  const picture = (header, options) => {
    const run = new MadeUpRun("async", header);
    run.heartbeat();
    run.event("following", "follows");
    times(20, () => run.heartbeat());
    run.tick(1e6);

    const outline = run.outline(options);
    return [...labels(outline), ...run.scale(outline).bars.map(({ text }) => text)];
  };

  assert.deepEqual(picture(), ["heartbeat", "1.0 s: only heartbeats and their answers (20)"]);
  assert.deepEqual(picture({}, { hidden: new Set(["heartbeats"]) }), ["1.0 s later"]);
  assert.deepEqual(picture({ messagesFrom: 2e6, activeMessagesFrom: 0 }), ["heartbeat", "1.0 s later"]);
});

test("the answer to a leader's ping brings that ping into the diagram", () => {
  const run = new MadeUpRun("async");
  times(2, () => run.message("ping", { kind: "elections", isIdle: true }));
  run.message("answer", { from: "node-2", to: "node-1", kind: "elections", isResponse: true });

  assert.deepEqual(labels(run.outline()), ["ping", "answer"]);
});

test("a tall file omits messages between nodes, says where, and keeps writes and leaders", () => {
  const fileOf = (writes) => {
    const run = new MadeUpRun("quorum");
    run.event("leader", "leads");
    times(writes, (index) => {
      run.put(`${index}`, 200, () => run.message("copy", { entries: [{ index, key: "x" }] }));
      times(3, (number) => run.message(`commit ${number}`));
    });

    const file = fitToFile(run.outline(), (outline) => run.scale(outline).height);
    const count = (word) => labels(file).filter((label) => label.startsWith(word)).length;
    return [count("PUT"), count("copy"), count("commit"), ...file.story.map(({ text }) => text)];
  };
  const notes = (what) => ["node-2 leads", `omitted from here: messages between nodes ${what}`];

  assert.deepEqual(fileOf(5), [5, 5, 15, "node-2 leads"]);
  assert.deepEqual(fileOf(40), [40, 40, 0, ...notes("(120)")]);
  assert.deepEqual(fileOf(200), [200, 0, 0, ...notes("(800)")]);
  assert.deepEqual(fileOf(310), [300, 0, 0, ...notes("(1,240), requests (10)")]);
});
