"""One node of a replicated key-value store. It serves the API; you write the parts marked TODO.

The first five build the chapter's store. The others are its exercise 3: a better election. Each names its checks.

    cluster grade --exec 'python3 node.py'                  tests the first five, and says what to do next
    cluster grade --exec 'python3 node.py' --level votes    tests all eight
    cluster up --exec 'python3 node.py'                     runs three nodes; `cluster save run.md` draws their messages
"""

from __future__ import annotations

import json
import os
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any
from urllib.parse import unquote, urlsplit

NODE_ID = os.environ.get("NODE_ID", "node-1")
PORT = int(os.environ.get("PORT", "4001"))
# The addresses of the other nodes. The variable PEER_IDS has their ids, in the same order.
PEERS = [peer for peer in os.environ.get("PEERS", "").split(",") if peer]

# In seconds.
HEARTBEAT_INTERVAL = 0.5
ELECTION_TIMEOUT = 3.0
PEER_TIMEOUT = 0.5

Json = dict[str, Any]
Answer = tuple[int, Json]


class Node:
    """The state of this node.

    Each request has a thread, and holds `lock` while it runs. Never call a peer with the lock held: two nodes that
    call each other would both wait.
    """

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.role = "follower"  # or "candidate", or "leader"
        self.term = 0
        self.leader_id: str | None = None
        self.voted_for: str | None = None  # in the present term
        self.heard_at = time.monotonic()
        self.data: Json = {}

    def tick(self) -> None:
        """Runs after each HEARTBEAT_INTERVAL, without the lock. Use `with self.lock:` around the state."""
        # TODO 1 (check election): if no leader has spoken for ELECTION_TIMEOUT, decide whether this node leads a new
        #   term. call_peers("/status") tells you which nodes are alive.
        # TODO 2 (check election): as the leader, send your id and term with call_peers("/internal/heartbeat", {...}).
        # TODO 4 (check replication): as the leader, send a copy of your data to "/internal/replicate".
        # TODO 6 (check split-vote): choose a new random timeout for each election, from ELECTION_TIMEOUT to twice that.
        #   It starts again when this node begins an election, or grants a vote.
        # TODO 7a (check no-minority-leader): replace the rule of TODO 1. Send a new term and your id to "/internal/vote",
        #   and lead only with the votes of a majority. The term may have changed by the time the answers arrive.
        # TODO 8a (check no-disruption): first ask "/internal/pre-vote" whether you would win. Keep your term if not.

    def on_heartbeat(self, message: Json) -> Answer:
        # TODO 3 (checks election, failover): follow the sender unless its term is old, and note the time in heard_at.
        return 200, {"success": True, "term": self.term}

    def on_replicate(self, message: Json) -> Answer:
        # TODO 5 (checks replication, delete, rejoin): take the leader's data. Think of deleted keys, and of messages
        #   from a former leader.
        return 200, {"success": True}

    def on_vote(self, message: Json) -> Answer:
        # TODO 7b (check one-leader-per-term): grant at most one vote in each term, and remember it in voted_for.
        #   A higher term in any request or answer makes a node a follower.
        return 200, {"term": self.term, "granted": False}

    def on_pre_vote(self, message: Json) -> Answer:
        # TODO 8b (check no-disruption): say whether you would vote, and change nothing. Refuse while a leader is alive.
        return 200, {"term": self.term, "granted": False}

    def status(self) -> Answer:
        view = {"nodeId": NODE_ID, "role": self.role, "term": self.term, "leaderId": self.leader_id}
        return 200, {**view, "totalKeys": len(self.data), "keys": list(self.data)}

    def on_client(self, method: str, key: str, value: object) -> Answer:
        if method != "GET" and self.role != "leader":
            return 503, {"error": "Not the leader", "currentRole": self.role, "leaderId": self.leader_id or "Unknown"}
        if method == "PUT":
            self.data[key] = value
            return 200, {"success": True, "key": key, "value": value, "leaderId": NODE_ID}
        if key not in self.data:
            return 404, {"error": "Key not found", "key": key}
        if method == "DELETE":
            del self.data[key]
            return 200, {"success": True, "key": key, "leaderId": NODE_ID}
        return 200, {"key": key, "value": self.data[key], "nodeRole": self.role}

    def route(self, method: str, path: str, body: bytes) -> Answer:
        handlers = {
            "/internal/heartbeat": self.on_heartbeat,
            "/internal/replicate": self.on_replicate,
            "/internal/vote": self.on_vote,
            "/internal/pre-vote": self.on_pre_vote,
        }
        try:
            value = json.loads(body) if method in ("PUT", "POST") else None
        except ValueError:
            return 400, {"error": "Invalid JSON"}
        if method == "GET" and path == "/status":
            return self.status()
        if method == "POST" and path in handlers:
            return handlers[path](value) if isinstance(value, dict) else (400, {"error": "Invalid request"})
        if method in ("GET", "PUT", "DELETE") and path.startswith("/key/"):
            return self.on_client(method, unquote(path.removeprefix("/key/")), value)
        return (200, {}) if method == "OPTIONS" else (404, {"error": "Not found"})


def call_peer(peer: str, path: str, message: Json | None = None) -> Json | None:
    """POSTs the message, or GETs without one. Returns the answer, or None if the peer fails or is too slow."""
    body = None if message is None else json.dumps(message).encode()
    connection = HTTPConnection(urlsplit(peer).netloc, timeout=PEER_TIMEOUT)
    try:
        connection.request("POST" if body else "GET", path, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        return json.load(response) if response.status == 200 else None
    except (OSError, HTTPException, ValueError):
        return None
    finally:
        connection.close()


def call_peers(path: str, message: Json | None = None) -> list[Json]:
    """Calls all peers at once, and returns the answers that arrive."""
    with ThreadPoolExecutor(len(PEERS) or 1) as pool:
        answers = pool.map(lambda peer: call_peer(peer, path, message), PEERS)
        return [answer for answer in answers if answer is not None]


class Handler(BaseHTTPRequestHandler):
    def respond(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            with node.lock:
                status, answer = node.route(self.command, urlsplit(self.path).path, body)
                content = json.dumps(answer).encode()
        except Exception as error:  # noqa: BLE001 (the caller and `cluster grade` should learn of any mistake)
            print(traceback.format_exc(), end="", file=sys.stderr)
            status, content = 500, json.dumps({"error": repr(error)}).encode()

        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        for name in ("Origin", "Methods", "Headers"):
            self.send_header(f"Access-Control-Allow-{name}", "*")
        with suppress(ConnectionError):  # The caller may have stopped waiting.
            self.end_headers()
            self.wfile.write(content)

    do_GET = do_PUT = do_DELETE = do_POST = do_OPTIONS = respond


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128


node = Node()

if __name__ == "__main__":
    server = Server(("127.0.0.1", PORT), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    print(f"{NODE_ID} listens on http://127.0.0.1:{PORT}", flush=True)
    while True:
        time.sleep(HEARTBEAT_INTERVAL)
        node.tick()
