// Replays of a write whose copy waits for the end of a fault, which busy cores record after the copy has arrived.

import { describe, it } from "node:test";

import { operationStory } from "../../src/front/page/story/stories.js";
import { Cluster, recordingOf, until } from "./cluster.mjs";
import { checkFrames } from "./frames.mjs";
import { inOrder } from "./steps.mjs";

const HOLD = "--only replicate --hold";

const FAULTS = [
  { begin: `link node-1 node-3 ${HOLD}`, end: "heal", told: "The network is healed" },
  { begin: `link node-1 node-2,node-3 ${HOLD}`, end: "heal node-1 node-3", told: "node-1 and node-3 is healed" },
  { begin: "pause node-3", end: "resume node-3", told: "node-3 resumes" },
];

/** How much later the cluster reports the end, and how much later it then records that report. */
const DELAYS = [
  { reportMs: 0, recordMs: 0 },
  { reportMs: 20, recordMs: 0 },
  { reportMs: 0, recordMs: 200 },
  { reportMs: 20, recordMs: 200 },
];

function withLateEnd(lines, { reportMs, recordMs }) {
  const [header, firstState, ...later] = lines.map((line) => JSON.parse(line));

  // A later full state would show the end in time.
  const records = later.filter(({ format, state }) => !format && !state);
  const end = records.findLast(({ event }) => event?.event.startsWith("fault-"));
  const late = records.filter(({ t, event, cluster }) => t >= end.t && (event || cluster));

  // The fraction keeps the times of all records distinct.
  end.event.time = new Date(Date.parse(end.event.time) + reportMs).toISOString();
  for (const record of late) record.t += (reportMs + recordMs) * 1000 + 0.5;
  records.sort((one, other) => one.t - other.t);

  return recordingOf([header, firstState, ...records].map((record) => JSON.stringify(record)));
}

/** Lets the copy leave before the fault ends. */
function awaitLaterMessage(cluster) {
  const { recording } = cluster;

  return until("a message after the write", async () => {
    await cluster.update();
    const [write] = recording.operations;
    return write && recording.messagesBetween(write.ended + 100_000, Infinity).length;
  });
}

describe("the end of a fault comes before the arrival that it causes", { concurrency: 3 }, () => {
  for (const { begin, end, told } of FAULTS) {
    it(begin, async (test) => {
      const cluster = await Cluster.up(test);
      await cluster.run(...begin.split(" "));
      await cluster.send("node-1", "PUT", "x", { value: 1 });
      await awaitLaterMessage(cluster);

      await cluster.run(...end.split(" "));
      await until("the copy at node-3", async () => (await cluster.ask("node-3")).values.has("x"));
      await cluster.awaitTraffic();

      for (const delay of DELAYS) {
        const recording = withLateEnd(cluster.lines, delay);
        const { focus, steps } = operationStory(recording, recording.operations[0]);

        checkFrames(recording, focus.keys, steps);
        inOrder(steps, "still in flight", told, "reaches node-3");
      }
    });
  }
});
