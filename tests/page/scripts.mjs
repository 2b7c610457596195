// Plays a seeded script of commands on a cluster whose time is stopped.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { Cluster } from "./cluster.mjs";

const ELECTIONS = ["lowest-id", "bully", "raft"];
const REPLICATIONS = ["async", "quorum", "sync"];
export const NODES = ["node-1", "node-2", "node-3"];
export const KEYS = ["x", "y"];
const ACTIONS = 36;

const LINK_FAULTS = [
  ["--delay=35ms"],
  ["--delay=25ms", "--for=150ms"],
  ["--loss=50%"],
  ["--duplicate=100%"],
  ["--only=replicate", "--hold"],
  ["--one-way", "--cut"],
];

function generator(seed) {
  let state = Math.imul(seed + 1, 2654435761) >>> 0;

  return (items) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return items[Math.floor((state / 2 ** 32) * items.length)];
  };
}

export class Script {
  /** What the steps have printed, each line with its virtual time. */
  lines = [];
  commands = [];
  writes = 0;
  /** A request to such a node would wait in real time. */
  paused = new Set();

  constructor(cluster, seed) {
    this.cluster = cluster;
    this.pick = generator(seed);
  }

  /** A command may be refused, as a write without a leader is. That belongs to the script. */
  async run(...words) {
    this.commands.push(`cluster ${words.join(" ")}`);
    return this.cluster.run(...words).catch((error) => error.stdout);
  }

  async time(...words) {
    const output = await this.run("--json", "time", ...words);
    const { sentences = [], passedUs, time } = JSON.parse(output.match(/^\{.*?^\}|^\{.*\}$/ms)?.[0] ?? "{}");

    for (const { afterUs, text } of sentences) this.lines.push({ nowUs: time.nowUs - passedUs + afterUs, text });
  }

  async onMessage(verb) {
    const { messages, held } = JSON.parse(await this.cluster.run("--json", "time"));
    const message = this.pick([...messages.filter(({ isIdle }) => !isIdle), ...held, ...messages.slice(0, 1)]);

    if (message) await this.time(verb, String(message.number));
  }

  async request(...words) {
    if (this.paused.size === 0) await this.run(...words);
  }

  async pause(node) {
    this.paused.add(node);
    await this.run("pause", node);
  }

  async heal() {
    this.paused.clear();
    await this.run("heal");
  }

  act() {
    const { pick } = this;
    const node = pick(NODES);
    const other = pick(NODES.filter((one) => one !== node));
    const put = () => this.request("put", pick(KEYS), `v${++this.writes}`, "--no-wait");
    const step = () => this.time("step");

    return pick([
      ...Array(5).fill(put),
      ...Array(6).fill(step),
      () => this.time("step", "10ms"),
      () => this.time("step", "400ms"),
      () => this.time("step", "30ms", "-v"),
      () => this.time("step", "--until", "leader"),
      () => this.time("expire", node),
      () => this.onMessage("deliver"),
      () => this.onMessage("drop"),
      () => this.request("delete", pick(KEYS), "--no-wait"),
      () => this.request("get", pick(KEYS), "--from", node),
      () => this.request("get", pick(KEYS), "--from", "all"),
      () => this.run("link", node, other, ...pick(LINK_FAULTS)),
      () => this.run("isolate", node),
      () => this.run("kill", pick([node, "leader"])),
      () => this.run("revive", ...NODES),
      () => this.pause(node),
      () => this.heal(),
      () => this.heal(),
    ])();
  }
}

/** The seed also chooses one of the nine modes. */
export function modeOf(seed) {
  const election = ELECTIONS[seed % 3];
  const replication = REPLICATIONS[Math.floor(seed / 3) % 3];
  const options = [`--election=${election}`, `--replication=${replication}`, "--time=stopped", `--seed=${seed}`];

  return { replication, options };
}

export async function playScript(test, seed) {
  const { replication, options } = modeOf(seed);
  const cluster = await Cluster.start(test, ...options);
  const script = new Script(cluster, seed);
  await script.time("step", "--until", "leader");
  for (let action = 0; action < ACTIONS; action++) await script.act();

  const file = join(cluster.home, "run.mmd");
  await cluster.run("save", file, "--last=100000");
  await cluster.update();

  const { lines, commands } = script;
  const description = [`cluster up -d ${options.join(" ")}`, ...commands].join("\n");
  return { replication, lines, description, recording: cluster.recording, mermaid: readFileSync(file, "utf8") };
}
