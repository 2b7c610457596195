"""A till that counts payments, and its clients: `till.py serve PROTOCOL PORT`, or `till.py pay PROTOCOL [OPTION…]`.

The protocols are `lines`, in which the server greets first, `tls` for the same inside TLS, and `http`. A client repeats
its payment after an error. With the option `id`, the till then counts it once.
"""

import http.client
import os
import pathlib
import select
import socket
import socketserver
import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

role, protocol, *options = sys.argv[1:]
payments = set()


def book(name):
    payments.add(name or len(payments))


class Handler(socketserver.StreamRequestHandler):
    def waits_for_client(self, start, seconds):
        """Begins the answer before the payment, and returns whether the client stays."""
        self.wfile.write(start)
        return not select.select([self.connection], [], [], seconds)[0]


class Lines(Handler):
    def handle(self):
        self.wfile.write(b"ready\n")
        for line in self.rfile:
            if line.startswith(b"pay"):
                if b"slowly" in line and not self.waits_for_client(b"working", 0.6):
                    return
                book(line[3:].replace(b"slowly", b"").strip())
            self.wfile.write(b"%d\n" % len(payments))


class Http(BaseHTTPRequestHandler, Handler):
    protocol_version = "HTTP/1.1"

    def answer(self, status):
        body = b"%d" % len(payments)
        self.send_response_only(status)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        self.wfile.write(b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body))

    def do_GET(self):
        self.answer(200)

    def do_POST(self):
        """Answers with the status that the path names."""
        name = self.rfile.read(int(self.headers["Content-Length"])).strip()
        if self.path != "/slowly":
            book(name)
            self.answer(int(self.path[1:]))
        elif self.waits_for_client(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n", 0.05):
            book(name)
            self.wfile.write(b"%d" % len(payments))


def serve():
    address = ("127.0.0.1", int(options[0]))
    server = ThreadingHTTPServer(address, Http if protocol == "http" else Lines)
    if protocol == "tls":
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(options[1])
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()


def over_lines(port, lines):
    stream = socket.create_connection(("127.0.0.1", port))
    if protocol == "tls":
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        stream = context.wrap_socket(stream)
    with stream, stream.makefile("rb") as answers:
        answer = answers.readline()
        for line in lines:
            stream.sendall(line + b"\n")
            answer = answers.readline()
    return int(answer.removeprefix(b"working"))


def over_http(port, name):
    connection = http.client.HTTPConnection("127.0.0.1", port)
    connection.request("GET", "/health")
    connection.getresponse().read()
    connection.request("POST", f"/{options[0]}", name + b"\n", {"Expect": "100-continue"})
    return int(connection.getresponse().read())


def pay():
    port, name = int(os.environ["CLUSTER_URLS"].rsplit(":", 1)[1]), b"p1" if "id" in options else b""
    lines = [b"pay " + name + b" slowly" * ("slowly" in options)]
    if "shifts" in options:
        with open("runs", "ab") as runs:
            runs.write(b".")
        lines = [b"a long line that the first two runs lack"] * (pathlib.Path("runs").stat().st_size > 2) + lines
    if "random" in options:
        lines.insert(0, b"x" * (1 + os.getpid() % 1000))
    for _ in range(3):
        try:
            count = over_http(port, name) if protocol == "http" else over_lines(port, lines)
        except (OSError, ValueError):
            continue
        sys.exit(f"{count} payments" if count != 1 else 0)
    sys.exit("gave up")


serve() if role == "serve" else pay()
