// Looks at the steps of a story.

import assert from "node:assert/strict";

import { heldAt } from "../../src/front/page/recording/values.js";
import { plainValue } from "../../src/front/page/story/texts.js";

/** Returns a step for each text, and fails unless the steps have the texts in this order. */
export function inOrder(steps, ...texts) {
  let from = 0;

  return texts.map((text) => {
    from = steps.findIndex((step, at) => at >= from && step.text.includes(text));
    assert.ok(from >= 0, `"${text}" is missing, or too early:\n${wholeText(steps)}`);
    return steps[from];
  });
}

export function wholeText(steps) {
  return steps.map(({ text }) => text).join("\n");
}

/** Returns what each box shows for a key: `-` if the node lacks it, and `?` if that is unknown. */
export function shownValues({ state }, key) {
  return state.cluster.nodes.map(({ id }) => {
    const held = heldAt(state.views.get(id), key);
    return held ? plainValue(...held.values) || "-" : "?";
  });
}
