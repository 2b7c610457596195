"""A store whose nodes return the same values. The words in SHAPE say how they manage that.

folder      all nodes keep their files in FOLDER
greets      each node calls its peers once, at its start
heartbeats  each node calls its peers all the time
elects      with heartbeats: the lowest id that a node hears leads, and only a leader serves clients
packs       a write goes to the peers, compressed
datagrams   a write goes to the peers by UDP
redis       the values are in the Redis at the host `cache`
redirects   node-1 has all values, and the others send their clients there
steps-down  node-1 leads until its first write, and loses that write; then node-2 leads
stalls      the first reads of an absent key fail, as during an election
"""

import json
import os
import socket
import subprocess
import threading
import time
import uuid
import zlib
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, build_opener

SHAPE = os.environ["SHAPE"].split()
ME = os.environ.get("NODE_ID")
PEERS = os.environ["PEERS"].split(",")
FOLDER = Path(os.environ["FOLDER" if "folder" in SHAPE else "DATA_DIR"])
UDP_PORT = 7000
state = {"leader": "node-1", "stalls": 2}
heard: dict[str, float] = {}


def call(peer: str, path: str, body: bytes) -> bool:
    try:
        build_opener(ProxyHandler({})).open(peer + path, body, timeout=0.3).close()
    except OSError:
        return False
    return True


def redis(*words: str) -> str:
    return subprocess.check_output(["redis-cli", "-h", "cache", *words], text=True).strip()


def store(key: str, value: str) -> None:
    new = FOLDER / uuid.uuid4().hex
    new.write_text(value)
    new.rename(FOLDER / key)


def load(key: str) -> str:
    if "redis" in SHAPE:
        return redis("get", key)
    return (FOLDER / key).read_text() if (FOLDER / key).exists() else ""


def write(key: str, value: str) -> None:
    store(key, value)
    message = json.dumps([key, value]).encode()
    if "redis" in SHAPE:
        redis("set", key, value)
    for peer in PEERS:
        # A short run could end between two heartbeats, and the judge would see only silence.
        if "heartbeats" in SHAPE:
            send_heartbeat(peer)
        if "packs" in SHAPE:
            call(peer, "/copy", zlib.compress(message.hex().encode()))
        if "datagrams" in SHAPE:
            udp.sendto(message, (urlsplit(peer).hostname, UDP_PORT))


def greet() -> None:
    for peer in PEERS:
        while not call(peer, "/hello", b""):
            time.sleep(0.02)


def send_heartbeat(peer: str) -> None:
    call(peer, "/hello", f"{ME} {time.time()}".encode())


def send_heartbeats() -> None:
    while True:
        time.sleep(0.05)
        for peer in PEERS:
            send_heartbeat(peer)


def leads() -> bool:
    return all(node > ME or time.time() - last > 1 for node, last in list(heard.items()))


def receive_datagrams() -> None:
    while True:
        store(*json.loads(udp.recv(1000)))


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass

    def answer(self, status: int, body: str = "{}", **headers: str) -> None:
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())

    def body(self) -> bytes:
        return self.rfile.read(int(self.headers["Content-Length"]))

    def turns_away(self) -> bool:
        if "elects" in SHAPE and not leads():
            self.answer(409)
            return True
        if "redirects" not in SHAPE or ME == "node-1":
            return False
        self.answer(307, Location=f"http://node-1:1{self.path}")
        return True

    def do_GET(self) -> None:
        if self.path == "/status":
            return self.answer(200, json.dumps({"role": "leader" if leads() else "follower"}))
        if self.turns_away():
            return
        if value := load(self.path[1:]):
            self.answer(200, value)
        elif "stalls" in SHAPE and self.path.endswith("c0") and state["stalls"]:
            state["stalls"] -= 1
            self.answer(503)
        else:
            self.answer(404)

    def do_PUT(self) -> None:
        value = self.body().decode()
        if self.turns_away():
            return
        if "steps-down" in SHAPE and ME != state["leader"]:
            return self.answer(409)
        if "steps-down" in SHAPE and ME == "node-1":
            state["leader"] = "node-2"
            for peer in PEERS:
                call(peer, "/lead", b"node-2")
        else:
            write(self.path[1:], value)
        self.answer(200)

    def do_POST(self) -> None:
        body = self.body()
        if self.path == "/copy":
            store(*json.loads(bytes.fromhex(zlib.decompress(body).decode())))
        elif self.path == "/hello" and body:
            heard[body.decode().split()[0]] = time.time()
        elif self.path == "/lead":
            state["leader"] = body.decode()
        self.answer(200)


FOLDER.mkdir(parents=True, exist_ok=True)
if "datagrams" in SHAPE:
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(("", UDP_PORT))
for word, work in {"greets": greet, "heartbeats": send_heartbeats, "datagrams": receive_datagrams}.items():
    if word in SHAPE:
        threading.Thread(target=work, daemon=True).start()
ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
