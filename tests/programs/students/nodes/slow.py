"""A lone leader that gives its status at once, and needs four seconds for the reads of all its keys."""

import json
import os
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

KEYS = [f"k{number}" for number in range(40)]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        node = os.environ["NODE_ID"]
        if self.path == "/status":
            body = {"node_id": node, "role": "leader", "term": 1, "leader_id": node, "keys": KEYS}
        else:
            time.sleep(0.1)
            body = {"key": self.path.removeprefix("/key/"), "value": 1}

        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
