"""A counter behind one route. `serve` runs it on PORT. Otherwise the arguments are calls, each repeated until it works."""

import json
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.request import ProxyHandler, build_opener


class Counter(BaseHTTPRequestHandler):
    count = 0

    def do_POST(self):
        Counter.count += b"add" in self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(Counter.count).encode())


def call(body):
    for _ in range(200):
        try:
            return int(build_opener(ProxyHandler({})).open(os.environ["CLUSTER_URLS"] + "/rpc", body).read())
        except OSError:
            time.sleep(0.05)
    sys.exit("no service")


if sys.argv[1] == "serve":
    HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Counter).serve_forever()
field, *names = sys.argv[1:]
counts = [call(json.dumps({field: name}).encode()) for name in names]
assert counts[-1] <= 1, "counted twice"
