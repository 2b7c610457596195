"""A node that tells its address SELF, and calls the address that its first peer tells when a test asks for that."""

import json
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import urlopen

ID = os.environ["NODE_ID"]
LEADER = "node-1" if ID.startswith("node-") else "one"
PEERS = os.environ.get("PEERS", "").split(",")
learned = []


def learn():
    with urlopen(PEERS[0] + "/self") as answer:
        learned.append(answer.read().decode() or PEERS[0])
    return learned[-1]


def call(timeout):
    address = learned[-1] if learned else learn()
    try:
        with urlopen(address + "/status", timeout=timeout) as answer:
            answer.read()
    except OSError:
        return "lost"
    return address


def status():
    role = "leader" if ID == LEADER else "follower"
    return json.dumps({"nodeId": ID, "role": role, "term": 1, "leaderId": LEADER, "keys": []})


ROUTES = {
    "/status": status,
    "/self": lambda: os.environ.get("SELF", ""),
    "/peers": lambda: ",".join(PEERS),
    "/learn": learn,
    "/port": lambda: os.environ["PORT"],
    "/everyone": lambda: ",".join(urlopen(peer + "/port").read().decode() for peer in PEERS),
    "/call": lambda: call(30),
    "/call?hurry": lambda: call(0.5),
}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        file = Path(self.path.removeprefix("/file/"))
        if self.path in ROUTES:
            code, text = 200, ROUTES[self.path]()
        elif self.path.startswith("/file/") and file.exists():
            code, text = 200, file.read_text()
        else:
            code, text = 404, ""
        self.send_response_only(code)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())


host, port = os.environ.get("BIND", "127.0.0.1:" + os.environ["PORT"]).split(":")
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
