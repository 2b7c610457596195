"""A lone leader on Python's plainest server: HTTP/1.0, one thread, no SO_REUSEADDR, and keys that stay encoded.

Its argument names a quirk. The key `quirk` changes that while it runs.
"""

import json
import os
import sys
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer

data = {}


class Handler(BaseHTTPRequestHandler):
    def answer(self, status, body):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self):
        key, quirk, node = self.path[5:], data.get("quirk", sys.argv[1]), os.environ["NODE_ID"]
        if quirk == "html":
            self.send_error(404)
        elif self.path == "/status":
            role, leader = ("follower", os.environ["PEERS"]) if quirk == "follows" else ("leader", node)
            self.answer(200, {"node_id": node, "role": role, "term": 1, "leader_id": leader, "keys": list(data)})
        else:
            self.answer(200 if key in data else 404, {"key": key, "value": data.get(key)})

    def do_PUT(self):
        data[self.path[5:]] = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/key/busy":
            self.answer(503, {"error": "no majority"})
        else:
            self.answer(200, {"success": True})


TCPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
