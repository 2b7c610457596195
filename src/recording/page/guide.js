// Short experiments. A step is ticked off once it has really happened.

/**
 * @typedef {{label: string, words: string[], request: (() => Promise<any>) | null, isDone: (state: State) => boolean}} Step
 */

/** Writes on a node, and fails unless it acknowledges the write. */
async function write(state, id, key, value) {
  const node = state.cluster.nodes.find((one) => one.id === id);
  if (!node) throw new Refusal("no node leads there now", "wait for the election");
  const answer = await ask(node, "PUT", key, "", JSON.stringify(value));
  if (outcomeOf(answer.status) !== "done") throw new Refusal(`${id} refused: ${answer.text}`);
  return { note: `${id} acknowledged ${key} = ${value}` };
}

/** Reads on a node, and fails unless its answer is older than `written`. */
async function readStale(state, id, key, written) {
  const node = state.cluster.nodes.find((one) => one.id === id);
  const { status, text } = await ask(node, "GET", key, "?consistency=local");
  const isStale = status === 404 || (status === 200 && JSON.parse(text).value !== written);
  if (!isStale) throw new Refusal(`this is no stale read: ${id} answers ${text}`, "start afresh");
  const old = status === 404 ? `that ${key} does not exist` : `${key} = ${JSON.stringify(JSON.parse(text).value)}`;
  return { note: `stale: ${id} answers ${old}, although the leader acknowledged ${written}` };
}

/** Returns whether two logs have different entries at one index. */
function differ(one, other) {
  return Boolean(one?.log?.entries.some((entry, at) => {
    const there = entryAt(other, one.log.first + at);
    return there && !isSameEntry(entry, there);
  }));
}

const loseCopies = (from, to) => () =>
  post("/api/faults", { kind: "links", from: [from], to: [to], loss: 100, only: ["replicate"], oneWay: to === "all", by: "live page" });

const heal = { label: "Heal", words: ["heal"], request: () => post("/api/heal", {}) };

/** @param {State} start @param {() => State} latest @returns {Step[]} */
function splitBrain(start, latest) {
  const [first] = start.leaders();
  const other = () => latest().leaders().find((id) => id !== first) ?? "";
  return [
    {
      label: "Isolate the leader",
      words: ["isolate", first],
      request: () => post("/api/faults", { kind: "isolate", nodes: [first], by: "live page" }),
      isDone: ({ cluster }) => cluster.nodes.every(({ id }) => id === first || linkFault(cluster.faults, first, id) === "cut"),
    },
    { label: "Two nodes lead", words: ["status"], request: null, isDone: (state) => state.leaders().length > 1 },
    {
      label: "Write on each side",
      words: ["put", "x", "left", "--to", first, THEN, "put", "x", "right"],
      request: async () => {
        const left = await write(latest(), first, "x", "left");
        const right = await write(latest(), other(), "x", "right");
        return { note: `${left.note}, and ${right.note}` };
      },
      isDone: (state) => differ(state.views.get(first), state.views.get(other())),
    },
    { ...heal, isDone: (state) => state.cluster.faults.length === 0 && state.leaders().length === 1 },
  ];
}

/** @param {State} start @param {() => State} latest @returns {Step[]} */
function staleRead(start, latest) {
  const [leader] = start.leaders();
  const follower = start.cluster.nodes.map((node) => node.id).findLast((id) => start.condition(id) === "follower") ?? leader;
  const value = `new-${lastIndex(start.views.get(leader)) + 1}`;
  const isBehind = (state) => lastIndex(state.views.get(follower)) < lastIndex(state.views.get(leader));
  const isWritten = (state) => Boolean(state.views.get(leader)?.log.entries.some((entry) => entry.key === "x" && entry.value === `"${value}"`));
  let isRead = false;
  return [
    {
      label: "Stop copying to one",
      words: ["link", leader, follower, "--only", "replicate", "--loss", "100%"],
      request: loseCopies(leader, follower),
      isDone: (state) => linkFault(state.cluster.faults, leader, follower) !== "",
    },
    { label: "Write", words: ["put", "x", value], request: () => write(latest(), leader, "x", value), isDone: isWritten },
    {
      label: "Read it there",
      words: ["get", "x", "--from", follower],
      request: async () => {
        if (!isWritten(latest())) throw new Refusal("a read can be stale only after a write", "do the steps in their order");
        const answer = await readStale(latest(), follower, "x", value);
        isRead = true;
        return answer;
      },
      isDone: () => isRead,
    },
    { ...heal, isDone: (state) => state.cluster.faults.length === 0 && !isBehind(state) },
  ];
}

/** @param {State} start @param {() => State} latest @returns {Step[]} */
function lostWrite(start, latest) {
  const [leader] = start.leaders();
  const others = start.cluster.nodes.map((node) => node.id).filter((id) => id !== leader);
  const { lost } = start.cluster;
  const last = (state, id) => lastIndex(state.views.get(id));
  return [
    {
      label: "Stop all copying",
      words: ["link", "from", leader, "--only", "replicate", "--loss", "100%"],
      request: loseCopies(leader, "all"),
      isDone: (state) => others.every((id) => linkFault(state.cluster.faults, leader, id) !== ""),
    },
    {
      label: "Write",
      words: ["put", "x", "lost"],
      request: () => write(latest(), leader, "x", "lost"),
      isDone: (state) => others.every((id) => last(state, id) < last(state, leader)),
    },
    {
      label: "Kill the leader",
      words: ["kill", leader],
      request: () => post(`/api/nodes/${leader}/kill`),
      isDone: (state) => state.leaders().some((id) => id !== leader),
    },
    { label: "Heal and revive it", words: REPAIR, request: repair, isDone: (state) => state.cluster.lost > lost },
  ];
}

const GUIDES = { "Split brain": splitBrain, "Stale read": staleRead, "Lost write": lostWrite };

const LESSONS = {
  "Split brain": "Both leaders acknowledged a write, and only that of the higher term survived. With --raft, a minority cannot write.",
  "Stale read": "A follower answers from its own copy, however old. With --raft, a linearizable read is never stale.",
  "Lost write": "The leader acknowledged the write before any follower had it. With --raft, it waits for a majority.",
};

/** An experiment that the user has begun. */
class Guide {
  /** @param {string} name @param {() => State} latest */
  constructor(name, latest) {
    this.name = name;
    this.latest = latest;
    this.steps = GUIDES[name](latest().copy(), latest);
    this.done = 0;
  }

  /** Ticks off the next step if it has happened. */
  advance() {
    if (this.done < this.steps.length && this.steps[this.done].isDone(this.latest())) this.done += 1;
  }
}

