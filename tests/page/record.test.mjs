// The event list and the sequence diagram tell a stepped run in causal order, and with all that its steps have printed.
// Both are read as a person would read them, by their words. SCRIPTS=200 plays more scripts than one for each mode.

import assert from "node:assert/strict";
import test from "node:test";

import { listedEvents } from "../../src/front/page/panels/event_rows.js";
import { mermaidRows } from "./mermaid.mjs";
import { playScript } from "./scripts.mjs";

const SCRIPTS = Number(process.env.SCRIPTS ?? 9);
const FIRST_SEED = Number(process.env.FIRST_SEED ?? 0);

/** A step rounds three spans to microseconds. */
const ROUNDING_US = 2;

/** The remarks at the end of a step, which are not about something that has happened. */
const REMARK =
  /^(no node has changed|next timer|no election timer|message \d+ is due|a fault ends in|✗ a safety property)/;

function withoutSigns(text) {
  return text.replace(/[👑✗✓⚡] (?!\()/gu, "");
}

/** Returns the rows of the list, the oldest first. */
function listRows(recording) {
  const { rows } = listedEvents(recording, Infinity);
  return rows
    .reverse()
    .map(({ node, text, nowUs }) => ({ text: withoutSigns(node ? `${node} ${text}` : text), nowUs }));
}

/**
 * Returns an arrow as `node-1 ->> node-2 label`, and a note as a sentence of its node. "Stores it" gets the write of the
 * last arrow to that node.
 */
function spelledOut(rows) {
  const lastArrows = new Map();

  return rows.map(({ node, from, arrow, to, label }) => {
    if (arrow) {
      if (arrow !== "-x") lastArrows.set(to, { from, label });
      return { text: `${from} ${arrow} ${to} ${label}` };
    }

    const sentence = withoutSigns(node ? `${node} ${label}` : label);
    return { text: withWrite(sentence, lastArrows.get(node)) };
  });
}

function withWrite(sentence, lastArrow) {
  if (!/^\S+ (stores|proposes) /.test(sentence)) return sentence;

  const [, put, deleted] = lastArrow.label.match(/(\w = "\w+")|delete (\w)/i) ?? [];
  const named = sentence.replace(/ it$/, ` ${put ?? `the deletion of ${deleted}`}`);
  return lastArrow.from === "client" ? named : `${named} from ${lastArrow.from}`;
}

/** Each rule has an effect, and the cause that must come before it. `$1` is a group of the effect. */
function rulesOfBoth(replication) {
  return [
    [/^(\S+) stores (\w = "\w+") from/, "(proposes|stores) $2$"],
    [/^(\S+) applies (\w = "\w+")/, "commits $2"],
    [/^(\S+) commits (\w = "\w+")/, "proposes $2"],
    [/^(\S+) follows (\S+) in term (\d+)/, "^$2 leads term $3"],
    [/^(\S+) is undone/, "^$1: "],
    [/(hold-\d+) keeps/, "^$1: "],
    [/(?:message \d+|lost).*(node-\d) was killed/, "^$1 was killed"],
    [/a fault of this link drops it/, "^\\w+-\\d+: "],
    [/^(\S+) was revived/, "^$1 was killed"],
    [/^(?<node>\S+) (?:put|-->> client OK:) (\w) = "?(v\d+)"?(?: ✓|$)/, ACKNOWLEDGED[replication]],
  ];
}

/** What a leader does before it acknowledges a write. */
const ACKNOWLEDGED = {
  async: '^$1 stores $2 = "$3"',
  quorum: '^$1 (commits|applies) $2 = "$3"',
  sync: '^$1 (commits|applies) $2 = "$3"',
};

const LIST_RULES = [
  [/^\S+ (?:gives|refuses) its ((?:pre-)?vote) for term (\d+) to (node-\d)/, "^$3 .*asks for $1s for term $2"],
  [/^(\S+) (?:proposes|stores) (\w = "\w+")$/, "^$1 receives PUT $2"],
  [/^(\S+) stores .* from (\S+)$/, "^$1 gets a copy .* from $2"],
  [/^\S+ gets a copy of .*(\w = "\w+")\) from/, "(proposes|stores) $1$"],
  [/^(\S+) gets a ((?:pre-)?vote) for term (\d+) from (\S+)/, "^$4 gives its $2 for term $3 to $1"],
  [/^(\S+) get (\w) → (v\d+)/, '^$1 (stores|commits|applies) $2 = "$3"'],
];

const MERMAID_RULES = [
  [/^(\S+) (?:proposes|stores) (\w = "\w+")$/, "^client ->> $1 PUT $2"],
  [/^(\S+) stores .* from (\S+)$/, "^$2 ->> $1 \\S+ copy"],
  [/^\S+ -\S+ \S+ \S+ copy of .*(\w = "\w+")/, "(proposes|stores) $1$"],
  [/^(\S+) -->> (\S+) \S+ confirmation of entry/, "^$2 ->> $1 \\S+ (copy|commit index)"],
  [
    /^(\S+) -->> (\S+) \S+ (?:refusal of a )?((?:pre-)?vote) for term (\d+)/,
    "^$2 ->> $1 \\S+ request for a $3 for term $4",
  ],
  [/^(\S+) ->> \S+ \S+ request for a vote/, "^$1 becomes a candidate"],
  [/^(\S+) follows/, "^node-\\d -+>> $1"],
  [/^(\S+) -\S+ client /, "^client ->> $1"],
  [/ stale read: PUT (\w = "\w+")/, "-->> client OK: $1"],
];

/** Returns how many effects it has checked. */
function checkCauses(rows, rules) {
  let effects = 0;

  for (const [at, { text }] of rows.entries()) {
    for (const [effect, cause] of rules) {
      const groups = text.match(effect);
      if (!groups) continue;

      const pattern = new RegExp(cause.replace(/\$(\d)/g, (_, number) => groups[number]));
      const hasCause = rows.slice(0, at).some((earlier) => pattern.test(earlier.text));
      assert.ok(hasCause, `row ${at}, "${text}", has no earlier ${pattern}`);
      effects += 1;
    }
  }
  return effects;
}

/** A line of a step, and what Mermaid has in its place. A message that is still in flight has only a note. */
const SHORTER_IN_MERMAID = [
  [/^(\S+) gives its (.*) to (\S+)$/, "^$1 (-\\S+ $3 \\S+|.*still in flight to $3:|.*held for $3: .*) $2"],
  [
    /^(\S+) refuses its (.*) to (\S+), .*/,
    "^$1 (-\\S+ $3 \\S+|.*still in flight to $3:|.*held for $3: .*) refusal of a $2",
  ],
  [/^(\S+) asks whether .*/, "^$1 .* ping"],
  [/^(\S+) asks for votes .*/, "^$1 becomes a candidate"],
  [/^(\S+) hears no leader.*/, "^$1 hears no leader"],
  [/^(\S+) (?:acknowledges|cannot acknowledge) .*/, "^$1 (-\\S+ client|acknowledges|cannot acknowledge) "],
  [/^(\S+) was killed.*/, "^$1 was killed"],
  [/^a timer of (\S+) expires/, "^$1 a timer expires"],
];

/** Returns what tells a line of a step in the list, and in Mermaid. */
function counterparts(line) {
  const [, number] = line.match(/\(message (\d+)\)/) ?? [];
  if (number) {
    const [, verb = "gets"] = line.match(/ (rejects|ignores|resends|is lost|is held) /) ?? [];
    const drawn = {
      gets: `>> \\S+ \\[${number}\\]`,
      rejects: `\\[${number}\\] .*rejected: `,
      ignores: `\\[${number}\\] .*ignored: `,
      "is lost": ` -x \\S+ \\[${number}\\] .*lost: `,
      resends: `\\[${number}\\] resent to `,
      "is held": `\\[${number}\\] held for `,
    };
    const listed = new RegExp(` ${verb} .*\\(message ${number}\\)`);
    return [listed, new RegExp(drawn[verb])];
  }

  const [, to, from] = line.match(/^(\S+) gets .* from (\S+)$/) ?? [];
  if (to) return [new RegExp(`^${to} gets .* from ${from} `), new RegExp(`^${from} -+>> ${to} `)];

  if (line.startsWith("client: ")) {
    const [node, key] = [line.match(/node-\d/)[0], line.match(/(?:put|delete) (\w)/)[1]];
    return [new RegExp(`^${node} (put|delete) ${key}`), new RegExp(`^${node} -\\S+ client .*: (DELETE )?${key}`)];
  }

  // The log puts the cause of a loss in brackets.
  const words = withoutSigns(line).replace(/(LOST .*?) \(.*/, "$1");
  const sentence = new RegExp(`^${words.replace(/[()[\]?+.*]/g, "\\$&")}`);

  const [shape, drawn] = SHORTER_IN_MERMAID.find(([shape]) => shape.test(words)) ?? [];
  return [sentence, shape ? new RegExp(words.replace(shape, drawn)) : sentence];
}

function checkCounterparts(lines, rows, side) {
  const unused = new Set(rows);

  for (const { text, nowUs } of lines.filter((line) => !REMARK.test(line.text))) {
    const pattern = counterparts(text)[side];
    const row = [...unused].find(
      (one) => pattern.test(one.text) && Math.abs((one.nowUs ?? nowUs) - nowUs) <= ROUNDING_US,
    );

    assert.ok(row, `"${text}" at ${nowUs} µs has no counterpart ${pattern}`);

    // One row may tell both the sending of a message and its arrival.
    const isShared =
      / (gets|gives its|refuses its|asks whether|acknowledges?) /.test(text) && !text.startsWith("client: ");
    if (/\(message \d+\)/.test(text) || !isShared) unused.delete(row);
  }
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SCRIPTS; seed++) {
  test(`script ${seed} is told in causal order, completely, and twice the same`, async (context) => {
    const { replication, lines, description, recording, mermaid } = await playScript(context, seed);
    const views = [
      [listRows(recording), LIST_RULES],
      [spelledOut(mermaidRows(mermaid)), MERMAID_RULES],
    ];

    for (const [side, [rows, rules]] of views.entries()) {
      try {
        assert.ok(checkCauses(rows, [...rulesOfBoth(replication), ...rules]) > 0, "no rule has applied");
        checkCounterparts(lines, rows, side);
      } catch (error) {
        context.diagnostic(`${description}\n\n${rows.map(({ text }) => text).join("\n")}`);
        throw error;
      }
    }

    const again = await playScript(context, seed);
    assert.equal(again.mermaid, mermaid, description);
  });
}
