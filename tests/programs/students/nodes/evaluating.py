"""A service that evaluates the body of each POST as Python. It also greets on TCP port 7001, and keeps its datagrams."""

import errno
import os
import socket
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import urlopen

heard = []
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
udp.bind(("", 7000))
# Without SO_REUSEADDR, an old connection would keep a restarted program from this port.
greeter = socket.socket()
greeter.bind(("", 7001))
greeter.listen()


def dial(host, port):
    with socket.create_connection((host, port), 30):
        return "connected"


def greeting(host):
    with socket.create_connection((host, 7001), 30) as connection:
        return connection.makefile().read()


def ask(host, code, timeout=30):
    return urlopen(f"http://{host}/", code.encode(), timeout).read().decode()


def call_back(peer):
    with socket.create_server(("", 0)) as fresh:
        code = f"dial('{socket.gethostname()}', {fresh.getsockname()[1]})"
        while_open = ask(peer, code)
    return while_open, ask(peer, code)


def greet():
    while True:
        connection, (address, _) = greeter.accept()
        with connection:
            connection.sendall(f"hello {address}".encode())


def hear():
    while True:
        heard.append(udp.recv(65536).decode())


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        try:
            answer = eval(self.rfile.read(int(self.headers["Content-Length"])), {"Path": Path, "time": time, **globals()})
        except OSError as error:
            answer = errno.errorcode.get(getattr(error, "reason", error).errno, "no answer")
        self.send_response(200)
        self.send_header("Content-Length", str(len(str(answer))))
        self.end_headers()
        self.wfile.write(str(answer).encode())


for work in greet, hear:
    threading.Thread(target=work, daemon=True).start()
ThreadingHTTPServer((os.environ.get("BIND", ""), 80), Handler).serve_forever()
