// Replays of a write during which a second write of its key is acknowledged. A node records at most one view in 20 ms, so
// the view with the second write may come after the last consequence of the first.

import { describe, it } from "node:test";

import { operationStory } from "../../src/front/page/story/stories.js";
import { Cluster, recordingOf } from "./cluster.mjs";
import { checkFrames } from "./frames.mjs";
import { inOrder } from "./steps.mjs";

const MODES = ["--election=raft --replication=async", "--election=raft --replication=quorum", "--nodes=4 --leaders=2"];

/** Delays the views that `node` records after `since`, so that they come after `until`. */
function withLateViews(lines, node, since, until) {
  const [header, firstState, ...later] = lines.map((line) => JSON.parse(line));

  // A later full state would show the write in time.
  const records = later.filter(({ format, state }) => !format && !state);
  const late = records.filter(({ t, view }) => t >= since && view?.node === node);

  // The fraction keeps the times of all records distinct.
  for (const [at, record] of late.entries()) record.t = Math.max(record.t, until) + at + 0.5;
  records.sort((one, other) => one.t - other.t);

  return recordingOf([header, firstState, ...records].map((record) => JSON.stringify(record)));
}

function checkReplay(recording) {
  const { focus, steps } = operationStory(recording, recording.operations[0]);
  checkFrames(recording, focus.keys, steps);
  inOrder(steps, "put x = 1", "acknowledges", "put x = 2", "acknowledges");

  return steps;
}

describe("a node holds a second write when it acknowledges it, even if its view is late", { concurrency: 3 }, () => {
  for (const mode of MODES) {
    it(mode, async (test) => {
      const cluster = await Cluster.up(test, ...mode.split(" "));
      const leader = await cluster.leader();
      const last = [...cluster.urls.keys()].findLast((node) => node !== leader);

      // The replay of the first write lasts until this node has it.
      await cluster.run("pause", last);
      cluster.silent.add(last);
      await cluster.send(leader, "PUT", "x", { value: 1 });
      await cluster.awaitTraffic();
      await cluster.send(leader, "PUT", "x", { value: 2 });
      await cluster.awaitTraffic();
      await cluster.run("resume", last);
      cluster.silent.clear();
      await cluster.settle();
      await cluster.awaitTraffic();

      const end = checkReplay(cluster.recording).at(-1).t;
      const second = cluster.recording.operations[1];
      checkReplay(withLateViews(cluster.lines, leader, second.invoked, end));
    });
  }
});
