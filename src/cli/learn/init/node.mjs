// One node of a replicated key-value store. It serves the API; you write the parts marked TODO.
//
// The first five build the chapter's store. The others are its exercise 3: a better election. Each names its checks.
//
//     cluster grade --exec 'node node.mjs'                  tests the first five, and says what to do next
//     cluster grade --exec 'node node.mjs' --level votes    tests all eight
//     cluster up --exec 'node node.mjs'                     runs three nodes; `cluster save run.md` draws their messages

import { createServer } from "node:http";
import { unescape as decode } from "node:querystring";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const NODE_ID = process.env.NODE_ID ?? "node-1";
const PORT = Number(process.env.PORT ?? 4001);
/** The addresses of the other nodes. The variable PEER_IDS has their ids, in the same order. */
const PEERS = process.env.PEERS?.match(/[^,]+/g) ?? [];

// In milliseconds.
const HEARTBEAT_INTERVAL = 500;
const ELECTION_TIMEOUT = 3000;
const PEER_TIMEOUT = 500;

/** @typedef {Record<string, any>} Json */
/** @typedef {[status: number, body: Json]} Answer */

/** The state of this node. Other requests can change it during each `await`. */
const node = {
  /** @type {"follower" | "candidate" | "leader"} */
  role: "follower",
  term: 0,
  /** @type {string | null} */
  leaderId: null,
  /** In the present term. @type {string | null} */
  votedFor: null,
  heardAt: performance.now(),
  /** @type {Map<string, unknown>} */
  data: new Map(),
};

/** Runs after each HEARTBEAT_INTERVAL. */
async function tick() {
  // TODO 1 (check election): if no leader has spoken for ELECTION_TIMEOUT, decide whether this node leads a new
  //   term. await callPeers("/status") tells you which nodes are alive.
  // TODO 2 (check election): as the leader, send your id and term with callPeers("/internal/heartbeat", {...}).
  // TODO 4 (check replication): as the leader, send Object.fromEntries(node.data) to "/internal/replicate".
  // TODO 6 (check split-vote): choose a new random timeout for each election, from ELECTION_TIMEOUT to twice that.
  //   It starts again when this node begins an election, or grants a vote.
  // TODO 7a (check no-minority-leader): replace the rule of TODO 1. Send a new term and your id to "/internal/vote",
  //   and lead only with the votes of a majority. The term may have changed by the time the answers arrive.
  // TODO 8a (check no-disruption): first ask "/internal/pre-vote" whether you would win. Keep your term if not.
}

/**
 * @param {Json} _message
 * @returns {Answer}
 */
function onHeartbeat(_message) {
  // TODO 3 (checks election, failover): follow the sender unless its term is old, and note the time in heardAt.
  return [200, { success: true, term: node.term }];
}

/**
 * @param {Json} _message
 * @returns {Answer}
 */
function onReplicate(_message) {
  // TODO 5 (checks replication, delete, rejoin): take the leader's data. Think of deleted keys, and of messages
  //   from a former leader.
  return [200, { success: true }];
}

/**
 * @param {Json} _message
 * @returns {Answer}
 */
function onVote(_message) {
  // TODO 7b (check one-leader-per-term): grant at most one vote in each term, and remember it in votedFor.
  //   A higher term in any request or answer makes a node a follower.
  return [200, { term: node.term, granted: false }];
}

/**
 * @param {Json} _message
 * @returns {Answer}
 */
function onPreVote(_message) {
  // TODO 8b (check no-disruption): say whether you would vote, and change nothing. Refuse while a leader is alive.
  return [200, { term: node.term, granted: false }];
}

const handlers = new Map([
  ["/internal/heartbeat", onHeartbeat],
  ["/internal/replicate", onReplicate],
  ["/internal/vote", onVote],
  ["/internal/pre-vote", onPreVote],
]);

/** @returns {Answer} */
function status() {
  const { role, term, leaderId, data } = node;
  return [200, { nodeId: NODE_ID, role, term, leaderId, totalKeys: data.size, keys: [...data.keys()] }];
}

/**
 * @param {string} method
 * @param {string} key
 * @param {unknown} value
 * @returns {Promise<Answer>}
 */
async function onClient(method, key, value) {
  if (method !== "GET" && node.role !== "leader") {
    return [503, { error: "Not the leader", currentRole: node.role, leaderId: node.leaderId ?? "Unknown" }];
  }
  if (method === "PUT") {
    node.data.set(key, value);
    return [200, { success: true, key, value, leaderId: NODE_ID }];
  }
  if (!node.data.has(key)) return [404, { error: "Key not found", key }];
  if (method === "DELETE") {
    node.data.delete(key);
    return [200, { success: true, key, leaderId: NODE_ID }];
  }
  return [200, { key, value: node.data.get(key), nodeRole: node.role }];
}

/**
 * @param {string} method
 * @param {string} path
 * @param {string} body
 * @returns {Promise<Answer>}
 */
async function route(method, path, body) {
  let value = null;
  try {
    if (method === "PUT" || method === "POST") value = JSON.parse(body);
  } catch {
    return [400, { error: "Invalid JSON" }];
  }
  if (method === "GET" && path === "/status") return status();
  const handler = method === "POST" && handlers.get(path);
  if (handler) return value instanceof Object ? handler(value) : [400, { error: "Invalid request" }];
  if (["GET", "PUT", "DELETE"].includes(method) && path.startsWith("/key/")) {
    return onClient(method, decode(path.slice("/key/".length)), value);
  }
  return method === "OPTIONS" ? [200, {}] : [404, { error: "Not found" }];
}

/**
 * POSTs the message, or GETs without one.
 * @param {string} peer
 * @param {string} path
 * @param {Json} [message]
 * @returns {Promise<Json | null>} the answer, or null if the peer fails or is too slow
 */
async function callPeer(peer, path, message) {
  const post = message && { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(message) };
  try {
    const response = await fetch(peer + path, { ...post, signal: AbortSignal.timeout(PEER_TIMEOUT) });
    const answer = JSON.parse(await response.text());
    return response.ok ? answer : null;
  } catch {
    return null;
  }
}

/**
 * Calls all peers at once.
 * @param {string} path
 * @param {Json} [message]
 * @returns {Promise<Json[]>} the answers that arrive
 */
async function callPeers(path, message) {
  const answers = await Promise.all(PEERS.map((peer) => callPeer(peer, path, message)));
  return answers.filter((answer) => answer !== null);
}

/**
 * Lets the caller and `cluster grade` learn of a mistake in a handler.
 * @param {unknown} error
 * @returns {Answer}
 */
function onError(error) {
  console.error(error);
  return [500, { error: String(error) }];
}

const server = createServer(async (request, response) => {
  const { method = "GET", url = "/" } = request;
  const body = await text(request).catch(() => null);
  if (body === null) return; // The caller has closed the connection.
  const [code, answer] = await route(method, url.split("?")[0], body).catch(onError);
  response.statusCode = code;
  response.setHeader("Content-Type", "application/json");
  for (const name of ["Origin", "Methods", "Headers"]) response.setHeader(`Access-Control-Allow-${name}`, "*");
  response.end(JSON.stringify(answer));
});

server.listen(PORT, "127.0.0.1", () => console.log(`${NODE_ID} listens on http://127.0.0.1:${PORT}`));
while (true) {
  await sleep(HEARTBEAT_INTERVAL);
  await tick();
}
