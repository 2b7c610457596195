// A French page writes quantities in the French way, and leaves the user's values and the numbers of commands alone.

import assert from "node:assert/strict";
import { it } from "node:test";

const words = { "reason: no answer for {key} within {time}": "pas de réponse pour {key} en {time}" };

// The module reads its language when it is loaded.
globalThis.document = {
  documentElement: { lang: "fr" },
  getElementById: () => ({ textContent: JSON.stringify(words) }),
};
const { say, sayReason } = await import("../../src/front/page/base/words.js");

it("a quantity gets a decimal comma and narrow spaces", () => {
  assert.equal(say("{count}; {loss} %", { count: 1234567, loss: 2.5 }), "1\u202f234\u202f567; 2,5 %");
});

it("a value and the number of an entry stay as they are", () => {
  assert.equal(say("{value}; {index}", { value: "1234.5", index: 1234 }), "1234.5; 1234");
});

it("a reason has a French time and the user's key", () => {
  assert.equal(sayReason("no answer for 1234.5 within 1.5s"), "pas de réponse pour 1234.5 en 1,5s");
});
