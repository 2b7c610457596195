// Runs a real cluster for a test, and reads its recording as the page does. CLUSTER_BINARY names the program; without it,
// the tests use that of `cargo build`.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual, promisify } from "node:util";

import { lastIndex, Recording } from "../../src/front/page/recording/recording.js";

const BINARY = process.env.CLUSTER_BINARY ?? fileURLToPath(new URL("../../target/debug/cluster", import.meta.url));

const TIMEOUT_MS = 60_000;
const POLL_MS = 15;

/** Returns the first result of `look` that is not empty. */
export async function until(what, look) {
  const deadline = Date.now() + TIMEOUT_MS;

  for (;;) {
    const result = await look();
    if (result) return result;

    assert.ok(Date.now() < deadline, `waited in vain for ${what}`);
    await pause(POLL_MS);
  }
}

export function recordingOf(lines) {
  const recording = new Recording();
  for (const line of lines.filter(Boolean)) recording.add(line);
  return recording;
}

async function json(url) {
  const response = await fetch(url);
  return response.json();
}

export class Cluster {
  home = mkdtempSync(join(tmpdir(), "page-"));
  recording = new Recording();
  lines = [];
  requests = 0;
  /** The nodes that cannot answer. */
  silent = new Set();

  /** Starts a cluster that ends with the test. */
  static async up(test, ...options) {
    const cluster = await Cluster.start(test, ...options);
    await cluster.settle();
    return cluster;
  }

  /** Like `up`, without waiting for a leader. */
  static async start(test, ...options) {
    const cluster = new Cluster();
    const timers = ["--heartbeat=100ms", "--election-timeout=1500ms"];
    const output = await cluster.run("up", "-d", "--json", "--port=0", "--control-port=0", ...timers, ...options);
    test.after(() => cluster.down());

    const nodes = JSON.parse(output);
    cluster.urls = new Map(nodes.map(({ id, url }) => [id, url]));
    cluster.control = nodes[0].control;

    return cluster;
  }

  async down() {
    await this.run("down");
    rmSync(this.home, { recursive: true });
  }

  get env() {
    const PATH = `${dirname(BINARY)}:${process.env.PATH}`;
    return { HOME: this.home, XDG_RUNTIME_DIR: this.home, TMPDIR: this.home, PATH };
  }

  async run(...words) {
    const { stdout } = await promisify(execFile)(BINARY, words, { env: this.env });
    return stdout;
  }

  async send(node, method, key, { value, headers, query = "" } = {}) {
    const url = `${this.urls.get(node)}/key/${encodeURIComponent(key)}${query}`;
    const response = await fetch(url, { method, headers, body: JSON.stringify(value) });
    await response.text();

    this.requests += 1;
    return response;
  }

  /** Returns a leader that is not `except`. */
  leader(except) {
    return until("a leader", async () => {
      await this.update();
      return this.recording.latest.leaders().find((node) => node !== except && !this.silent.has(node));
    });
  }

  /** Under Raft, any node may win the first election. */
  async leadBy(node) {
    if ((await this.leader()) !== node) await this.run("transfer", node);
    await this.settle();
  }

  async update() {
    const query = this.recording.last > 0 ? `after=${this.recording.last}` : "from=0";
    const response = await fetch(`${this.control}/api/recording?follow=no&${query}`);
    const text = await response.text();

    for (const line of text.split("\n").filter(Boolean)) {
      this.lines.push(line);
      this.recording.add(line);
    }
  }

  /** Asks a node itself, on routes that put no key in use. */
  async ask(node) {
    const url = this.urls.get(node);
    const status = await json(`${url}/status?keys=no`);
    const page = await json(`${url}/keys?values=yes`);

    const textsOf = ({ value }) => (value.siblings ?? [value]).map((one) => JSON.stringify(one));
    const values = new Map(page.entries.map((item) => [item.key, textsOf(item)]));
    return { last: status.lastEntry, commit: status.commitIndex, values };
  }

  /** Returns what each node that answers holds, at a moment at which the recording has caught up with all of them. */
  observe() {
    const ids = [...this.urls.keys()].filter((node) => !this.silent.has(node));
    const askAll = async () => new Map(await Promise.all(ids.map(async (node) => [node, await this.ask(node)])));

    return until("a recording that agrees with the nodes", async () => {
      const nodes = await askAll();
      await this.update();

      const { latest, last } = this.recording;
      const isRecorded = ids.every((node) => agrees(latest.views.get(node), nodes.get(node)));
      if (!isRecorded) return null;

      return isDeepStrictEqual(nodes, await askAll()) && { t: last, nodes };
    });
  }

  /** An operation or a message is recorded once it has ended, which may be after its effect. */
  async awaitTraffic() {
    const { recording } = this;
    const { t } = await this.observe();

    await until("all operations, and a later message", async () => {
      await this.update();
      return recording.operations.length >= this.requests && recording.messagesBetween(t + 100_000, Infinity).length;
    });
  }

  async settle() {
    const response = await fetch(`${this.control}/api/wait?for=leader,equal&timeoutMs=${TIMEOUT_MS}`);
    assert.equal(response.status, 200, await response.text());

    return this.observe();
  }
}

function agrees(view, { last, commit, values }) {
  if (!view) return false;
  if (view.log && (lastIndex(view) !== (last?.index ?? 0) || view.commit !== commit)) return false;

  return (view.used ?? []).every((held) => isDeepStrictEqual(held.values, values.get(held.key) ?? []));
}
