"""node-1 leads, and sends heartbeats. The first argument names what goes wrong."""

import json
import os
import socket
import sys
import threading
import time
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

MISTAKE = sys.argv[1]
NODE_ID = os.environ["NODE_ID"]
PEERS = [peer.removeprefix("http://") for peer in os.environ["PEERS"].split(",")]
LEADS = NODE_ID == "node-1" and MISTAKE not in ("timer", "silent")

status = {"nodeId": NODE_ID, "role": "leader" if LEADS else "follower", "term": 1, "leaderId": NODE_ID if LEADS else None}


def post(peer, path, message, timeout=0.4):
    connection = HTTPConnection(peer, timeout=timeout)
    try:
        connection.request("POST", path, json.dumps(message))
        connection.getresponse().read()
    except OSError:
        pass
    finally:
        connection.close()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/half-close":
            ask_with_half_close(PEERS[0])
        if self.path == "/poke":
            post(PEERS[0], "/poked", {"id": NODE_ID})
        self.respond(status)

    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/forever":
            threading.Event().wait()
        if self.path == "/slow":
            time.sleep(0.5)
        if MISTAKE == "waits":
            post(PEERS[0], "/forever", {}, timeout=None)

        status["leaderId"] = message["leaderId" if MISTAKE == "field" else "id"]
        self.respond({"ok": True})

    def respond(self, answer):
        body = json.dumps(answer).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def tick():
    if MISTAKE == "timer":
        raise ValueError("the timer is broken")

    while True:
        time.sleep(0.1)
        for peer in PEERS if LEADS else []:
            if MISTAKE == "raw":
                send_bytes(peer)
            else:
                message = {"id": NODE_ID, "term": 1, "at": time.time(), "data": {"a": 1}}
                post(peer, "/beat", message, timeout=0.4 if MISTAKE == "waits" else 60)


def ask_with_half_close(peer):
    body = json.dumps({"id": NODE_ID})
    with socket.create_connection(peer.split(":")) as connection:
        # MSG_MORE makes the request and its FIN leave together.
        connection.sendall(f"POST /slow HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode(), socket.MSG_MORE)
        connection.shutdown(socket.SHUT_WR)
        connection.recv(1000)


def send_bytes(peer):
    try:
        with socket.create_connection(peer.split(":")) as connection:
            connection.sendall(b"\0\0\0\4beat\n")
    except OSError:
        pass


threading.Thread(target=tick, daemon=True).start()
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
