// Replays of a recording whose faults are recorded late, as they are on busy cores.
//
// In faults.ndjson, a delete is refused. Then come a write on links that drop replication messages, the heal, the kill of
// node-3, another write, and the restart.

import { readFileSync } from "node:fs";
import { it } from "node:test";

import { operationStory } from "../../src/front/page/story/stories.js";
import { recordingOf } from "./cluster.mjs";
import { checkFrames } from "./frames.mjs";
import { inOrder } from "./steps.mjs";

const TEXT = readFileSync(new URL("faults.ndjson", import.meta.url), "utf8");
const LINES = TEXT.trim().split("\n");

function withLateFaults(delayUs) {
  const [header, firstState, ...records] = LINES.map((line) => JSON.parse(line));
  const firstFault = records.find(({ event }) => event?.event === "fault-set");
  const late = records.filter(({ t, event, cluster }) => t >= firstFault.t && (event || cluster));

  // The fraction keeps the times of all records distinct.
  for (const record of late) record.t += delayUs + 0.5;
  records.sort((one, other) => one.t - other.t);

  return recordingOf([header, firstState, ...records].map((record) => JSON.stringify(record)));
}

it("a fault comes before its effects, even if it is recorded after them", () => {
  for (let delayUs = 0; delayUs <= 30_000; delayUs += 50) {
    const recording = withLateFaults(delayUs);
    const stories = recording.operations.map((operation) => operationStory(recording, operation));

    for (const { focus, steps } of stories) checkFrames(recording, focus.keys, steps);
    inOrder(stories[1].steps, "drops the messages", "The network is healed", "sends entr");
    inOrder(stories[2].steps, "node-3 restarts", "to node-3");
  }
});

it("a later restart does not remove the response from a replay", () => {
  const recording = recordingOf(LINES);
  const { steps } = operationStory(recording, recording.operations[0]);

  inOrder(steps, "sends delete x", "refuses the request");
});
