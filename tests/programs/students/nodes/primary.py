"""A store in memory whose leader is node-1. Its argument says what it does with a write.

copies:     the leader sends each write once to each follower, so a node that restarts stays empty.
miscounts:  the same, but the leader then answers 500.
times-out:  like copies, but the leader answers 503 if no follower has got the write.
rejects:    like copies, but the leader then drops the write, and says so in a 200.
hushes:     like copies, but node-3 gives no status once it has the key `hush`.
forwards:   only the leader has data, and the followers pass each request on, once.
caches:     like forwards, but a follower that cannot reach the leader repeats its last answer to a read.
falls-back: like forwards, but such a follower answers a read from its own data, which is empty.
prefetches: like falls-back, but the follower keeps asking, and caches the answer.
exits:      like forwards, but such a follower exits, once it has served the key `n`.
shares:     like copies, but the followers discard what they get, and read the leader's files.
"""

import json
import os
import sys
import threading
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

SHAPE = sys.argv[1]
LEADS = os.environ["NODE_ID"] == "node-1"
PEERS = [peer.removeprefix("http://") for peer in os.environ["PEERS"].split(",")]
HAS_ONE_COPY = SHAPE in ("forwards", "caches", "falls-back", "prefetches", "exits")
data, cache = {}, {}


def ask(peer, method, path, body):
    connection = HTTPConnection(peer, timeout=1)
    try:
        connection.request(method, path, body)
        answer = connection.getresponse()
        return answer.status, answer.read()
    except (OSError, HTTPException):
        return 504, b"no answer"
    finally:
        connection.close()


def forward(method, path, body):
    answer = ask(PEERS[0], method, path, body)
    if method != "GET":
        return answer
    if answer[0] != 504:
        cache[path] = answer
    elif SHAPE == "caches":
        return cache.get(path, answer)
    elif SHAPE == "falls-back":
        return 404, b"no such key"
    elif SHAPE == "prefetches":
        threading.Timer(0.02, forward, (method, path, body)).start()
        return cache.get(path, (404, b"no such key"))
    elif SHAPE == "exits" and "/kv/n" in cache:
        os._exit(1)
    return answer


def shared_file(path):
    return Path("shared" + path.replace("/", "-"))


def write(path, body):
    earlier, data[path] = data.get(path), body
    if HAS_ONE_COPY:
        return 200, b"done"
    if SHAPE == "shares":
        shared_file(path).write_bytes(body)

    is_copied = 200 in [ask(peer, "POST", path, body)[0] for peer in PEERS]
    if SHAPE == "miscounts":
        return 500, b"too few copies"
    if SHAPE == "times-out" and not is_copied:
        return 503, b"timeout"
    if SHAPE == "rejects" and not is_copied:
        data[path] = earlier
        return 200, b'{"status": "rejected", "reason": "no quorum"}'
    return 200, b"done"


def serve(method, path, body):
    if path == "/role":
        if SHAPE == "hushes" and os.environ["NODE_ID"] == "node-3" and "/kv/hush" in data:
            threading.Event().wait()
        return 200, json.dumps({"leads": LEADS}).encode()
    if HAS_ONE_COPY and not LEADS:
        return forward(method, path, body)
    if method == "GET" and SHAPE == "shares" and shared_file(path).exists():
        return 200, shared_file(path).read_bytes()
    if method == "GET":
        return (200, data[path]) if path in data else (404, b"no such key")
    if method == "PUT":
        return write(path, body) if LEADS else (409, b"ask the leader")
    if SHAPE != "shares":
        data[path] = body
    return 200, b"done"


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        status, text = serve(self.command, self.path, self.rfile.read(int(self.headers.get("Content-Length", 0))))
        self.send_response(status)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text)

    do_PUT = do_POST = do_GET


ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
