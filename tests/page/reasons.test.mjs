// A reason that is reworded in the Rust source would silently lose its French.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { it } from "node:test";

const SOURCE = new URL("../../src/", import.meta.url);

function read(path) {
  return readFileSync(new URL(path, SOURCE), "utf8");
}

it("each reason that has French is in the source", () => {
  const paths = readdirSync(SOURCE, { recursive: true }).filter((path) => path.endsWith(".rs"));
  const source = paths
    .map(read)
    .join()
    .replace(/\\\n\s*/g, "");

  // The source may put a reason together from clauses and values.
  const reasons = [...read("front/words.toml").matchAll(/^"reason: (.*)" = /gm)];
  const pieces = reasons.flatMap(([, reason]) => reason.split(/\{\w+\}|[:;] |\b(?:slow|stopped)(?=;)/));
  const missing = pieces.filter((piece) => !source.includes(piece));

  assert.ok(reasons.length > 0);
  assert.deepEqual(missing, []);
});
