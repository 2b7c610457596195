// The language of the page. Only a lesson can make it French.

/** The French text for each English one, from `front/words.toml`; empty in an English page. @type {Map<string, string>} */
const WORDS = new Map(Object.entries(JSON.parse(globalThis.document?.getElementById("words")?.textContent ?? "{}")));

/** These placeholders number something, and stay as commands take them. */
const ORDINALS = ["first", "index", "number", "term"];

/**
 * Returns an English text in the language of the page. Each `{name}` in it becomes that field of `values`.
 * A number is written as a `quantity`.
 * @param {string} english
 * @param {Record<string, string | number>} [values]
 * @returns {string}
 */
export function say(english, values = {}) {
  const text = WORDS.get(english) ?? english;
  return text.replace(/\{(\w+)\}/g, (placeholder, name) => {
    const value = values[name] ?? placeholder;
    return typeof value === "number" && !ORDINALS.includes(name) ? quantity(value) : String(value);
  });
}

/**
 * Writes a count or a measure, such as `1200` or `1.5s`, in the language of the page: `1 200` or `1,5s` in French.
 * @param {string | number} plain
 */
export function quantity(plain) {
  if (LANGUAGE !== "fr") return String(plain);

  return String(plain).replace(/^(\d+)(\.?)/, (_, whole, point) => BigInt(whole).toLocaleString("fr") + (point && ","));
}

/** Joins two texts with a colon, which has a space before it in French. @param {string} label @param {string} text */
export function labelled(label, text) {
  return say("{label}: {text}", { label, text });
}

export const LANGUAGE = globalThis.document?.documentElement.lang ?? "en";

/** Begins the keys of the reasons in `WORDS`. `front/words.rs` has the same. */
const REASON_PREFIX = "reason: ";

/** What a placeholder in a reason stands for: a command, or a word, a list or a mode. `front/words.rs` has the same. */
const REASON_VALUE = String.raw`cluster [^;]+|\S+(?:(?:,| \+) \S+)*`;

/** The placeholders in reasons that stand for a count or a measure. `front/words.rs` has the same. */
const REASON_QUANTITIES = ["count", "limit", "time"];

/** Matches a quotation of `sayReason`. It stands between two invisible signs, which only isolate its direction. */
export const ENGLISH_QUOTATION = /\u2066([^\u2069]*)\u2069/;

/**
 * Returns a text of a node or of the control server in the language of the page. These always answer in English. A text
 * that the table lacks becomes a quotation.
 * @param {string} english
 */
export function sayReason(english) {
  if (LANGUAGE === "en" || !english) return english;
  if (WORDS.has(english)) return say(english);

  for (const key of WORDS.keys()) {
    const found = key.startsWith(REASON_PREFIX) && english.match(reasonPattern(key.slice(REASON_PREFIX.length)));
    if (found) return say(key, withQuantities(found.groups));
  }
  return say("message in English: “{text}”", { text: `\u2066${english}\u2069` });
}

/** @param {Record<string, string>} [values] */
function withQuantities(values = {}) {
  const entries = Object.entries(values);
  return Object.fromEntries(entries.map(([name, value]) => [name, REASON_QUANTITIES.includes(name) ? quantity(value) : value]));
}

/** @param {string} template */
function reasonPattern(template) {
  const escaped = template.replace(/[\\^$.*+?()[\]|]/g, "\\$&");
  const withValues = escaped.replace(/\{(\w+)\}/g, `(?<$1>${REASON_VALUE})`);

  return new RegExp(`^${withValues}$`);
}

/** Returns the word for a result of `State.condition`. @param {string} condition */
export function conditionText(condition) {
  const words = {
    leader: say("leader"),
    follower: say("follower"),
    candidate: say("candidate"),
    up: say("up"),
    killed: say("killed"),
    paused: say("paused"),
    down: say("down"),
    silent: say("silent"),
  };
  return words[condition] ?? condition;
}
