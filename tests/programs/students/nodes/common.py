"""Settings and HTTP for both nodes (Python 3.11 or later). One thread runs everything, so the state needs no lock."""

import asyncio
import json
import os
from collections import defaultdict
from http import HTTPStatus
from urllib.parse import unquote, urlsplit

NODE_ID = os.environ["NODE_ID"]
PEERS = [peer for peer in os.environ.get("PEERS", "").split(",") if peer]
MISTAKE = os.environ.get("MISTAKE")

idle_connections = defaultdict(list)
# The event loop holds only weak references to its tasks.
tasks = set()


def spawn(coroutine):
    task = asyncio.create_task(coroutine)
    tasks.add(task)
    task.add_done_callback(tasks.discard)
    return task


async def read_message(reader):
    """Returns the words of the first line, the headers and the body."""
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").strip().split("\r\n")
    headers = {name: value.strip() for name, _, value in (line.lower().partition(":") for line in lines)}
    return first.split(), headers, await reader.readexactly(int(headers.get("content-length", 0)))


def write_message(writer, head, value):
    body = "" if value is None else json.dumps(value)
    writer.write(f"{head}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


async def connect(url):
    while idle_connections[url]:
        reader, writer = idle_connections[url].pop()
        if not reader.at_eof() and not writer.is_closing():
            return reader, writer
        writer.close()
    return await asyncio.open_connection(url.hostname, url.port)


async def exchange(url, path, message):
    reader, writer = await connect(url)
    try:
        write_message(writer, f"{'POST' if message else 'GET'} {path} HTTP/1.1\r\nHost: {url.netloc}", message)
        words, _, body = await read_message(reader)
    except BaseException:
        writer.close()
        raise
    idle_connections[url].append((reader, writer))
    return json.loads(body) if words[1] == "200" else None


async def call(peer, path, message=None, timeout=1):
    """Returns the peer's answer, or None if it gives none in time."""
    try:
        return await asyncio.wait_for(exchange(urlsplit(peer), path, message), timeout)
    except (TimeoutError, OSError, EOFError, ValueError):
        return None


class Store:
    """The chapter's API. A subclass adds `run`, `write` and `handlers`, its routes for peers."""

    def __init__(self):
        self.role, self.term, self.leader, self.data = "follower", 0, None, {}

    def status(self):
        view = {"nodeId": NODE_ID, "role": self.role, "term": self.term, "leaderId": self.leader}
        return {**view, "totalKeys": len(self.data), "keys": list(self.data)}

    def refusal(self):
        return 503, {"error": "Not the leader", "currentRole": self.role, "leaderId": self.leader or "Unknown"}

    def apply(self, method, key, value=None):
        """Executes an operation on the local data, and returns the answer for the client."""
        if method == "PUT":
            self.data[key] = value
            return 200, {"success": True, "key": key, "value": value, "leaderId": NODE_ID}
        if method == "GET" and (key in self.data or MISTAKE == "missing-key-is-null"):
            return 200, {"key": key, "value": self.data.get(key), "nodeRole": self.role}
        if key not in self.data:
            return 404, {"error": "Key not found", "key": key}
        del self.data[key]
        return 200, {"success": True, "key": key, "leaderId": NODE_ID}

    async def read(self, key, _query):
        return self.apply("GET", key)

    async def route(self, method, target, body):
        path, _, query = target.partition("?")
        try:
            value = json.loads(body) if method in ("PUT", "POST") else None
        except ValueError:
            return 400, {"error": "Invalid JSON"}
        if (method, path) == ("GET", "/status"):
            return 200, self.status()
        if method == "POST" and path in self.handlers:
            return 200, self.handlers[path](value)
        if not path.startswith("/key/") or method not in ("GET", "PUT", "DELETE"):
            return 404, {"error": "Not found"}
        key = unquote(path.removeprefix("/key/"))
        if method == "GET":
            return await self.read(key, query)
        if self.role != "leader" and MISTAKE != "follower-accepts-writes":
            return self.refusal()
        return await self.write(method, key, body.decode() if MISTAKE == "stores-raw-body" else value)

    async def serve_connection(self, reader, writer):
        try:
            headers = {}
            while headers.get("connection") != "close":
                words, headers, body = await read_message(reader)
                status, answer = await self.route(words[0], words[1], body)
                write_message(writer, f"HTTP/1.1 {status} {HTTPStatus(status).phrase}", answer)
        except (OSError, EOFError):
            pass
        finally:
            writer.close()

    async def serve(self):
        port = 0 if MISTAKE == "ignores-port" else int(os.environ["PORT"])
        async with await asyncio.start_server(self.serve_connection, "127.0.0.1", port):
            await self.run()
