// A saved script and `time back` both repeat a run exactly. The runs are seeded, and mix commands with requests of
// curl. SCRIPTS=200 plays more of them than one for each mode.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import test from "node:test";
import { promisify } from "node:util";

import { Cluster, until } from "./cluster.mjs";
import { KEYS, modeOf, NODES, Script } from "./scripts.mjs";

const SCRIPTS = Number(process.env.SCRIPTS ?? 9);
const FIRST_SEED = Number(process.env.FIRST_SEED ?? 0);
const ACTIONS = 30;

const ODD_KEYS = ["a b", "-k", "it's $HOME", "line\n", "é\t/"];
const VALUES = ["7", '"7"', '"plain text"', '"-1"', '{"a": [1.50, null]}', '"`pwd`\\n\\u202e"'];
const HEADERS = ["If-None-Match: *", "If-Match: *", 'If-Match: "other"', "Idempotency-Key: once"];

/** Returns all that a user sees of the state, without the addresses. */
async function view(cluster) {
  const file = join(cluster.home, "run.mmd");
  await cluster.run("save", file, "--last=100000");

  const status = await cluster.run("status", "--entries").catch((error) => error.stdout);
  return {
    time: await cluster.run("time"),
    status: status
      .replace(/http:[\d/.:]+/g, "")
      .replace(/ +/g, " ")
      .replaceAll("--cluster default ", ""),
    mermaid: readFileSync(file, "utf8"),
  };
}

class Run extends Script {
  async get(route) {
    const response = await fetch(`${this.cluster.control}/api/${route}`);
    return response.json();
  }

  /** A second observer, which tells whether a command has changed something. */
  async state() {
    const { canGoBack, canGoForward, undoneActions, discardedActions, ...time } = await this.get("time");
    const { faults } = await this.get("faults");
    return JSON.stringify([time, await this.get("entries"), faults.map(({ what }) => what)]);
  }

  async waiting() {
    const { requests } = await this.get("time");
    return requests.length;
  }

  /** Returns once the request has its response, or waits for a step. */
  async curl(...words) {
    if (this.paused.size > 0) return;

    const { nodes, leader } = await this.get("status");
    const { url } = this.pick([...nodes, ...Array(4).fill(nodes.find(({ id }) => id === leader) ?? nodes[0])]);
    const key = encodeURIComponent(this.pick([...KEYS, ...KEYS, this.pick(ODD_KEYS)]));
    const address = `${url}/key/${key}${words.shift()}`;
    this.commands.push(`curl ${address} ${words.join(" ")}`);

    const before = await this.waiting();
    let hasEnded = false;
    const client = execFile("curl", ["-s", "--max-time", "300", address, ...words], () => {
      hasEnded = true;
    });
    await until("the request", async () => hasEnded || (await this.waiting()) > before);

    return !hasEnded && this.pick([true, false, false]) && this.giveUp(client, before);
  }

  /** The request has changed the node, although `time` no longer lists it. So this returns true. */
  async giveUp(client, others) {
    this.commands.push("# that client gives up");
    client.kill();

    await until("the node to notice", async () => (await this.waiting()) === others);
    return true;
  }

  /** Returns whether it was an action that the state cannot show. */
  async act() {
    const { pick } = this;
    const node = pick(NODES);
    const put = () => this.curl("", "-X", "PUT", "-d", pick(VALUES));
    const isAction = async (...words) => (await this.run(...words)) !== "";

    return pick([
      ...Array(20).fill(() => super.act().then(() => false)),
      ...Array(3).fill(put),
      () => this.curl("", "-X", "PUT", "-d", pick(VALUES), "-H", pick(HEADERS)),
      () => this.curl("", "-X", "DELETE"),
      () => this.curl(""),
      () => this.curl("?consistency=leader"),
      () => this.curl("?consistency=linearizable"),
      () => this.request("get", pick(KEYS), "--from", pick([node, "all"]), "--consistency=linearizable", "--no-wait"),
      () => this.run("kill", "minority", "follower").then(() => false),
      () => isAction("kill", node, pick(["--wipe", "--lose-unsynced"])),
      () => isAction("skew", node, pick(["--rate=1.5", "--jump=200ms"])),
      () => this.run("partition", pick(["--random", "follower", "--bridge=leader"])).then(() => false),
      () => this.run("link", "all", "--jitter=15ms", "--reorder=30%", "--for=2s").then(() => false),
      () =>
        this.run(
          "heal",
          ...pick([
            ["hold-1", "--keep-held"],
            ["node-1", "node-2"],
          ]),
        ).then(() => false),
    ])();
  }
}

/** Returns the run, and what it has shown before two of its actions. */
async function play(context, seed) {
  const cluster = await Cluster.start(context, ...modeOf(seed).options);
  const run = new Run(cluster, seed);
  await run.time("step", "--until", "leader");

  const watched = [run.pick([2, 6, 10]), run.pick([14, 18, 22])];
  const checkpoints = [];
  let actions = 0;
  for (let turn = 0; turn < ACTIONS; turn++) {
    const isWatched = turn >= watched[checkpoints.length];
    const shown = isWatched && (await view(cluster));
    const before = await run.state();
    if (!(await run.act()) && before === (await run.state())) continue;

    if (isWatched) checkpoints.push({ actions, shown });
    actions += 1;
  }
  return { run, actions, checkpoints };
}

async function runElsewhere(context, script) {
  const other = new Cluster();
  const onFreePorts = script.replace("--port-fallback", "--port=0 --control-port=0");

  context.after(() => other.down());
  await promisify(execFile)("sh", ["-c", onFreePorts], { env: other.env });
  return other;
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SCRIPTS; seed++) {
  test(`run ${seed} is the same in its script, and after going back`, async (context) => {
    let { run, actions, checkpoints } = await play(context, seed);
    const { cluster, commands } = run;
    assert.ok(checkpoints.length > 0, "no action was watched");

    const file = join(cluster.home, "run.sh");
    await cluster.run("save", file);
    const script = readFileSync(file, "utf8");
    const explain = (error) => {
      console.error(`${commands.join("\n")}\n\n${script}`);
      throw error;
    };

    const compare = async () => {
      assert.deepEqual(await view(await runElsewhere(context, script)), await view(cluster));

      for (const checkpoint of checkpoints.reverse()) {
        await cluster.run("time", "back", String(actions - checkpoint.actions));
        assert.deepEqual(await view(cluster), checkpoint.shown);
        actions = checkpoint.actions;
      }
    };
    await compare().catch(explain);
  });
}
