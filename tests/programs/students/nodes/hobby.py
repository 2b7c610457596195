"""A store with a fixed leader and routes of its own. The words in SHAPE choose its manners and its mistakes.

The leader is the node without LEADER. It sends all its data to PEERS after each write, and five times a second.
"""

import json
import os
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit
from urllib.request import ProxyHandler, Request, build_opener

SHAPE = os.environ.get("SHAPE", "").split()
LEADER = os.environ.get("LEADER")
peers = [peer for peer in os.environ.get("PEERS", "").split(",") if peer]
state = {"version": 0, "data": {}}
lock = threading.Lock()


def copy_to(peer):
    with lock:
        body = json.dumps(state).encode()
    try:
        build_opener(ProxyHandler({})).open(Request(f"http://{peer}/copy", body), timeout=1.5).close()
    except OSError:
        return False
    return True


def keep_copying():
    while True:
        time.sleep(0.2)
        for peer in peers:
            copy_to(peer)


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def answer(self, status, body, **headers):
        text = json.dumps(body).encode()
        self.send_response(status)
        for name, value in {"Content-Length": len(text), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    def do_GET(self):
        url = urlsplit(self.path)
        key = parse_qs(url.query).get("key", [""])[0]
        if url.path == "/health":
            self.answer(200, {"state": "replica" if LEADER else "primary"})
        elif url.path == "/get" and key in state["data"]:
            self.answer(200, {"result": state["data"][key]})
        else:
            self.answer(404, {"error": "not found"})

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/copy":
            with lock:
                if body["version"] > state["version"]:
                    state.update(body)
            self.answer(200, {})
        elif self.path == "/view":
            peers[:] = body
            self.answer(200, {})
        elif self.path != "/set":
            self.answer(404, {"error": "not found"})
        elif not isinstance(body["value"], str):
            self.answer(400, {"error": "a value is a string"})
        elif LEADER and "redirects" in SHAPE:
            self.answer(307, {}, Location=f"http://{LEADER}/set")
        elif LEADER:
            self.answer(200 if "polite" in SHAPE else 409, {"message": "ask the leader"})
        else:
            with lock:
                state["data"][body["key"]] = body["value"]
                state["version"] += 1
            copies = [copy_to(peer) for peer in peers]
            # The leader keeps a write that it answers with 503.
            self.answer(200 if any(copies) else 503, {})


def serve(address):
    ThreadingHTTPServer.request_queue_size = 64
    ThreadingHTTPServer(("127.0.0.1", int(address.split(":")[-1])), Handler).serve_forever()


if not LEADER:
    threading.Thread(target=keep_copying, daemon=True).start()
if "PEER_ADDRESS" in os.environ:
    threading.Thread(target=serve, args=[os.environ["PEER_ADDRESS"]], daemon=True).start()
serve(os.environ["HTTP_PORT"])
