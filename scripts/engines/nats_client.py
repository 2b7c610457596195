#!/usr/bin/env python3
"""A client program for NATS JetStream; `cluster manual --schema client-program` has the protocol.

One replicated stream holds all keys. A key is a subject, and its value is the last message of that subject.
"""

import base64
import json
import os
import socket
import sys
import uuid
from typing import Any

Json = dict[str, Any]

NODE = os.environ["NODE_ID"]
NODE_COUNT = int(os.environ["NODE_COUNT"])
STREAM = "KEYS"
TIMEOUT_SECONDS = 0.8
NO_MESSAGE_FOUND = 10037


class NotDone(Exception):
    """The request has had no effect, and never will."""


def dial(variable: str) -> socket.socket:
    host, port = os.environ[variable].rsplit(":", 1)
    return socket.create_connection((host, int(port)), TIMEOUT_SECONDS)


class Connection:
    """Sends one request at a time in the text protocol of NATS."""

    def __init__(self) -> None:
        self.socket = dial("CLIENT_ADDRESS")
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")
        self.max_payload = json.loads(self.receive(b"INFO")[5:])["max_payload"]
        self.inbox = f"_INBOX.{uuid.uuid4().hex}"
        options = json.dumps({"verbose": False, "headers": True, "no_responders": True})
        self.socket.sendall(f"CONNECT {options}\r\nSUB {self.inbox}.* 1\r\n".encode())

    def receive(self, *kinds: bytes) -> bytes:
        """Returns the next line of one of these kinds."""
        while not (line := self.reader.readline()).startswith(kinds):
            if not line or line.startswith(b"-ERR"):
                raise ConnectionError(line.decode().strip() or "the server closed the connection")
            if line.startswith(b"PING"):
                self.socket.sendall(b"PONG\r\n")
        return line

    def is_open(self) -> bool:
        try:
            self.socket.sendall(b"PING\r\n")
            self.receive(b"PONG")
        except OSError:
            return False
        return True

    def request(self, subject: str, body: Json) -> Json:
        payload = json.dumps(body)
        if len(payload) > self.max_payload:
            raise NotDone(f"a message has at most {self.max_payload} bytes")
        # Two servers may both answer one request, so each request has its own reply subject.
        reply_to = f"{self.inbox}.{uuid.uuid4().hex}"
        self.socket.sendall(f"PUB {subject} {reply_to} {len(payload)}\r\n{payload}\r\n".encode())
        while True:
            _, received_on, *_, size = self.receive(b"MSG", b"HMSG").split()
            reply = self.reader.read(int(size) + 2)
            if received_on.decode() == reply_to:
                break
        if reply.startswith(b"NATS/1.0 503"):
            # The server found no subscriber, so it gave the message to none.
            raise NotDone("the stream has no leader")
        return dict(json.loads(reply))


class Store:
    def __init__(self) -> None:
        self.connection: Connection | None = None

    def request(self, subject: str, body: Json) -> Json:
        # A request that fails does not put its connection back.
        connection, self.connection = self.connection, None
        if connection is None or not connection.is_open():
            connection = Connection()
        reply = connection.request(subject, body)
        self.connection = connection
        return reply

    def read(self, key: str) -> Json:
        reply = self.request(f"$JS.API.STREAM.MSG.GET.{STREAM}", {"last_by_subj": subject_of(key)})
        if "error" not in reply:
            return dict(json.loads(base64.b64decode(reply["message"]["data"])))
        if reply["error"].get("err_code") == NO_MESSAGE_FOUND:
            return {"value": None}
        raise NotDone(reply["error"]["description"])

    def write(self, key: str, value: str | None) -> Json:
        reply = self.request(subject_of(key), {"value": value})
        if "error" in reply:
            # NATS does not document which errors rule out that the message is stored.
            return {"type": "info", "error": reply["error"]["description"]}
        return {}

    def probe(self) -> Json:
        state = jetstream_state()
        for account in state.get("account_details", []):
            for stream in account.get("stream_detail", []):
                if stream["name"] == STREAM:
                    # Until its Raft group runs, a server lists no replicas and names itself.
                    group = stream.get("cluster", {})
                    return {"leader": group.get("leader") if group.get("replicas") else None}
        if state.get("meta_cluster", {}).get("leader") == NODE:
            # This fails until all servers have joined. The next probe tries again.
            config = {"name": STREAM, "subjects": ["keys.*"], "storage": "file", "num_replicas": NODE_COUNT}
            if error := self.request(f"$JS.API.STREAM.CREATE.{STREAM}", config).get("error"):
                raise NotDone(f"cannot create the stream: {error['description']}")
        return {"leader": None}

    def execute(self, request: Json) -> Json:
        match request["f"]:
            case "probe":
                return self.probe()
            case "read":
                return self.read(request["key"])
            case "write" | "delete":
                return self.write(request["key"], request.get("value"))
        raise NotDone(f"this client does not offer {request['f']}")


def subject_of(key: str) -> str:
    """Encodes the key, because dots, spaces and wildcards have a meaning in a subject."""
    return "keys." + base64.urlsafe_b64encode(key.encode()).decode()


def jetstream_state() -> Json:
    """Asks the monitoring port, where the server answers for itself, also without a quorum."""
    with dial("MONITOR_ADDRESS") as monitor, monitor.makefile("rb") as reader:
        monitor.sendall(b"GET /jsz?streams=true HTTP/1.0\r\n\r\n")
        return dict(json.loads(reader.read().partition(b"\r\n\r\n")[2]))


def main() -> None:
    store = Store()
    for line in sys.stdin:
        request = json.loads(line)
        try:
            response = {"type": "ok"} | store.execute(request)
        except ConnectionRefusedError:
            response = {"type": "fail", "error": "refused"}
        except NotDone as error:
            response = {"type": "fail", "error": str(error)}
        except (OSError, ValueError) as error:
            response = {"type": "info", "error": str(error)}
        print(json.dumps({"id": request["id"]} | response), flush=True)


if __name__ == "__main__":
    main()
