"""A store in memory whose leader is node-1. Its argument says what it does with a write.

copies:    the leader sends each write once to each follower, so a node that restarts stays empty.
miscounts: the same, but the leader then answers 500.
forwards:  only the leader has data, and the followers pass each request on, once.
"""

import json
import os
import sys
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

SHAPE = sys.argv[1]
LEADS = os.environ["NODE_ID"] == "node-1"
PEERS = [peer.removeprefix("http://") for peer in os.environ["PEERS"].split(",")]
data = {}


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


def serve(method, path, body):
    if path == "/role":
        return 200, json.dumps({"leads": LEADS}).encode()
    if SHAPE == "forwards" and not LEADS:
        return ask(PEERS[0], method, path, body)
    if method == "GET":
        return (200, data[path]) if path in data else (404, b"no such key")
    if method == "PUT" and not LEADS:
        return 409, b"ask the leader"
    data[path] = body
    if method == "PUT" and SHAPE != "forwards":
        for peer in PEERS:
            ask(peer, "POST", path, body)
    return (500, b"too few copies") if LEADS and SHAPE == "miscounts" else (200, b"done")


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
