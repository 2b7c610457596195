// The language of the page. Only a lesson can make it French.

/** The French text for each English one, from `front/words.toml`; empty in an English page. @type {Map<string, string>} */
const WORDS = new Map(Object.entries(JSON.parse(globalThis.document?.getElementById("words")?.textContent ?? "{}")));

/**
 * Returns an English text in the language of the page. Each `{name}` in it becomes that field of `values`.
 * @param {string} english
 * @param {Record<string, string | number>} [values]
 * @returns {string}
 */
export function say(english, values = {}) {
  const text = WORDS.get(english) ?? english;
  return text.replace(/\{(\w+)\}/g, (placeholder, name) => String(values[name] ?? placeholder));
}

/** Joins two texts with a colon, which has a space before it in French. @param {string} label @param {string} text */
export function labelled(label, text) {
  return say("{label}: {text}", { label, text });
}

export const LANGUAGE = globalThis.document?.documentElement.lang ?? "en";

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
