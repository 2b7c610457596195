// A message has one name, and a request is in the client's box from its arrival on.

import assert from "node:assert/strict";
import { it } from "node:test";

import { messageLabel } from "../../src/front/page/story/message_labels.js";
import { presentOf } from "../../src/front/page/story/present.js";
import { Cluster, recordingOf, until } from "./cluster.mjs";

const STOPPED = ["--time=stopped", "--seed=1"];

async function play(cluster, commands) {
  for (const command of commands.split("; ")) await cluster.run(...command.split(" "));
}

function wordsOf(text) {
  return text.match(/[\w-]+/g);
}

/** Returns the messages that are in flight after these commands, and in the steps that follow. */
async function messagesAfter(cluster, commands) {
  await play(cluster, commands);

  const messages = [];
  for (let step = 0; step < 6; step++) {
    const time = JSON.parse(await cluster.run("time", "--json"));
    messages.push(...time.messages);
    await play(cluster, "time step 10ms");
  }
  return messages;
}

it("a label has only words of the name of its message", async (test) => {
  const raft = await Cluster.start(test, "--raft", ...STOPPED);
  const lowestId = await Cluster.start(test, ...STOPPED);
  const messages = [
    ...(await messagesAfter(raft, "time expire 1")),
    ...(await messagesAfter(raft, "time expire 2; get x --from 3 --consistency=linearizable --no-wait")),
    ...(await messagesAfter(lowestId, "time expire 2")),
  ];

  for (const message of messages) {
    const others = wordsOf(messageLabel(message)).filter((word) => !wordsOf(message.text).includes(word));
    assert.deepEqual(others, [], message.text);
  }

  const labels = messages.map(messageLabel);
  for (const label of ["pre-vote", "refusal", "confirmation", "commit index?", "answer to a ping"]) {
    assert.ok(labels.includes(label), `${label} is not among ${labels}`);
  }
});

it("a page that opens late shows the request that waits, and then its response", async (test) => {
  const cluster = await Cluster.start(test, "--raft", ...STOPPED);
  const awaitAnswer = (expected) =>
    until(`the answer ${expected}`, async () => {
      await cluster.update();
      const recording = recordingOf(cluster.lines);
      const { exchanges } = presentOf(recording, recording.last).scene;

      return exchanges.length === 1 && exchanges[0].answer === expected && exchanges[0];
    });

  await play(cluster, "time expire 1; time step 100ms; put x 7 --no-wait");
  const { request, node } = await awaitAnswer(null);
  assert.deepEqual([request, node], ["put x = 7", "node-1"]);

  await play(cluster, "time step 50ms");
  await awaitAnswer("OK");
});
