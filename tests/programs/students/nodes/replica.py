"""A Raft node. VARIANT selects other correct designs, and MISTAKE makes one mistake on purpose."""

import json
import os
import random
import socket
import sys
import threading
import time
from io import BufferedReader

VARIANTS = {"no-pre-vote", "no-entry", "short", "blocking", "one-way", "forwards"}
MISTAKES = {
    "match-from-own-log", "always-truncates", "ignores-previous-term", "heartbeat-skips-comparison",
    "counts-old-vote", "commits-old-term", "vote-in-memory", "accepts-old-term",
    "read-without-round", "read-before-own-commit", "longer-log-wins", "truncation-in-memory",
    "commits-unchecked-entries", "acknowledges-by-index", "refuses-after-step-down", "append-clears-vote",
    "match-survives-election", "restart-applies-log",
}
VARIANT = set(os.environ.get("VARIANT", "").replace(",", " ").split())
MISTAKE = os.environ.get("MISTAKE", "")
if MISTAKE in ("heartbeat-skips-comparison", "commits-old-term"):
    VARIANT.add("no-entry")  # An entry at the election would hide these two.

ELECTION, HEARTBEAT, REQUEST_TIMEOUT = (0.15, 0.04, 0.1) if "short" in VARIANT else (0.5, 0.1, 3.0)
CLIENT_TIMEOUT = 5.0  # Well below the 10 s that a client waits.
BATCH = 100  # Entries in one append, so that catching up fits into the request timeout.
BUSY = 8  # A peer with this many open requests gets only heartbeats, so that threads do not pile up.

Answer = tuple[int, dict]


def read_http(stream: BufferedReader) -> tuple[list[str], bytes]:
    """Read the first line and the body of a message. By hand, because the http package is slow to import."""
    first = stream.readline().decode("latin-1").split()
    if len(first) < 2:
        raise ValueError("no HTTP message")
    length = 0
    while line := stream.readline().strip():
        name, _, value = line.partition(b":")
        if name.lower() == b"content-length":
            length = int(value)
    body = stream.read(length)
    if len(body) != length:
        raise ValueError("the message was cut off")
    return first, body


def write_http(connection: socket.socket, first: str, content: dict | None) -> None:
    body = b"" if content is None else json.dumps(content).encode()
    head = f"{first}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n"
    connection.sendall(head.encode() + body)


class Disk:
    """The term, the vote and the log. Files survive a kill, so there is no fsync."""

    def __init__(self, directory: str) -> None:
        os.makedirs(directory, exist_ok=True)
        self.state_path = os.path.join(directory, "state.json")
        self.log_path = os.path.join(directory, "log.jsonl")

    def replace(self, path: str, text: str) -> None:
        with open(path + ".new", "w") as file:
            file.write(text)
        os.replace(path + ".new", path)  # A kill leaves the old file or the new one, never half of one.

    def load_state(self) -> tuple[int, str | None]:
        if not os.path.exists(self.state_path):
            return 0, None
        with open(self.state_path) as file:
            state = json.load(file)
        return state["term"], state.get("vote")

    def save_state(self, term: int, vote: str | None) -> None:
        state = {"term": term} if MISTAKE == "vote-in-memory" else {"term": term, "vote": vote}
        self.replace(self.state_path, json.dumps(state))

    def load_log(self) -> list[dict]:
        if not os.path.exists(self.log_path):
            return []
        with open(self.log_path) as file:
            *lines, torn = file.read().split("\n")
        log = [json.loads(line) for line in lines]
        if torn:  # A kill cut the last line, so the node never acknowledged that entry.
            self.save_log(log)
        return log

    def save_log(self, log: list[dict]) -> None:
        self.replace(self.log_path, "".join(json.dumps(entry) + "\n" for entry in log))

    def extend_log(self, entries: list[dict]) -> None:
        with open(self.log_path, "a") as file:
            file.write("".join(json.dumps(entry) + "\n" for entry in entries))


class Peer:
    """Another node, and what this node knows about it."""

    def __init__(self, url: str) -> None:
        self.host = url.split("//")[-1].rstrip("/")
        self.next = 1
        self.match = 0
        self.round = 0  # The latest round of heartbeats that it answered.
        self.heard = 0.0
        self.open_requests = 0
        self.outbox: dict[str, dict] = {}  # For `blocking`: only the newest message of each type is worth sending.
        self.has_mail = threading.Event()

    def post(self, message: dict) -> dict | None:
        """Send one request. Raft sends again by itself, so a failure is just a lost message."""
        name, port = self.host.rsplit(":", 1)
        end = time.monotonic() + REQUEST_TIMEOUT
        try:
            with socket.socket() as connection, connection.makefile("rb") as stream:
                connection.settimeout(REQUEST_TIMEOUT)
                connection.connect((name, int(port)))
                write_http(connection, f"POST /raft HTTP/1.0\r\nHost: {self.host}", message)
                connection.settimeout(max(0.001, end - time.monotonic()))
                first, body = read_http(stream)
            return json.loads(body) if first[1] == "200" and body else None
        except (OSError, ValueError):
            return None

    def read(self, target: str) -> Answer | None:
        """For `forwards`: pass the read of a client on to this peer."""
        name, port = self.host.rsplit(":", 1)
        try:
            with socket.create_connection((name, int(port)), 1.0) as connection, connection.makefile("rb") as stream:
                write_http(connection, f"GET {target} HTTP/1.0\r\nHost: {self.host}", None)
                first, body = read_http(stream)
            return int(first[1]), json.loads(body)
        except (OSError, ValueError):
            return None


class Node:
    """One lock guards all state. No thread holds it during a network call. Log indexes start at 1."""

    def __init__(self, node_id: str, peers: dict[str, Peer], disk: Disk) -> None:
        self.id = node_id
        self.peers = peers
        self.disk = disk
        self.majority = (len(peers) + 1) // 2 + 1
        self.lock = threading.Condition()
        self.term, self.vote = disk.load_state()
        self.log = disk.load_log()
        self.role = "follower"
        self.leader: str | None = None
        self.heard_leader = 0.0
        self.votes: set[str] = set()
        self.pre_votes: set[str] = set()  # Empty unless a pre-vote is under way.
        self.round = 0  # Answers repeat it, which shows that they are newer than a read or a pre-vote.
        self.commit = 0
        self.applied = 0
        self.data: dict[str, object] = {}
        self.waiting: dict[tuple[int, int], bool | None] = {}  # By index and term: did the write find its key?
        self.reset_timer()
        if MISTAKE == "restart-applies-log":
            with self.lock:
                self.commit_up_to(len(self.log))

    def term_at(self, index: int) -> int:
        return self.log[index - 1]["term"] if 0 < index <= len(self.log) else 0

    def leads(self, term: int) -> bool:
        return self.role == "leader" and self.term == term

    def reset_timer(self) -> None:
        self.deadline = time.monotonic() + random.uniform(ELECTION, 2 * ELECTION)

    def set_term_and_vote(self, term: int, vote: str | None) -> None:
        self.term, self.vote = term, vote
        self.disk.save_state(term, vote)

    def follow(self, leader: str | None) -> None:
        if self.role == "leader":
            self.reset_timer()  # The timer did not run while this node led.
            self.lock.notify_all()
        self.role, self.leader, self.pre_votes = "follower", leader, set()

    # Messages

    def message(self, kind: str, **fields: object) -> dict:
        return {"type": kind, "from": self.id, "term": self.term, "round": self.round, **fields}

    def answer(self, request: dict, ok: bool, **fields: object) -> dict:
        # An answer names its request, because it may arrive late or on a connection of its own.
        return self.message(request["type"] + "-answer", ok=ok, asked=request["term"], round=request["round"], **fields)

    def send(self, peer: Peer, message: dict) -> None:
        if "blocking" in VARIANT:
            peer.outbox[message["type"]] = message
            peer.has_mail.set()
        else:
            threading.Thread(target=self.call, args=(peer, message), daemon=True).start()

    def call(self, peer: Peer, message: dict) -> None:
        with self.lock:
            peer.open_requests += 1
        answer = peer.post(message)
        with self.lock:
            peer.open_requests -= 1
            if answer:
                self.receive(answer)

    def run_sender(self, peer: Peer) -> None:
        while peer.has_mail.wait():
            with self.lock:
                message = peer.outbox.pop(next(iter(peer.outbox)))
                if not peer.outbox:
                    peer.has_mail.clear()
            self.call(peer, message)

    def receive(self, message: dict) -> dict | None:
        """Handle a request or an answer, and return the body of the HTTP response."""
        if message["term"] > self.term:
            self.set_term_and_vote(message["term"], None)
            self.follow(None)
        answer = {
            "pre-vote": self.on_pre_vote, "pre-vote-answer": self.on_pre_vote_answer,
            "vote": self.on_vote, "vote-answer": self.on_vote_answer,
            "append": self.on_append, "append-answer": self.on_append_answer,
        }[message["type"]](message)
        if answer and "one-way" in VARIANT:
            self.send(self.peers[message["from"]], answer)
            return None
        return answer

    def run_timer(self) -> None:
        while True:
            with self.lock:
                if self.role == "leader" and self.is_deaf():
                    self.follow(None)
                elif self.role == "leader":
                    self.broadcast(heartbeat=True)
                elif time.monotonic() >= self.deadline:
                    self.time_out()
                pause = HEARTBEAT if self.role == "leader" else min(HEARTBEAT, self.deadline - time.monotonic())
            time.sleep(max(0.0, pause))

    def is_deaf(self) -> bool:
        # With `one-way`, heartbeats can arrive while all answers are cut off. That would block elections for ever.
        recent = sum(time.monotonic() - peer.heard < 4 * ELECTION for peer in self.peers.values())
        return "one-way" in VARIANT and 1 + recent < self.majority

    # Elections

    def time_out(self) -> None:
        self.leader = None
        if "no-pre-vote" in VARIANT:
            self.stand()
            return
        self.round += 1
        self.pre_votes = {self.id}
        self.ask_all("pre-vote")
        if self.majority == 1:
            self.stand()

    def stand(self) -> None:
        self.set_term_and_vote(self.term + 1, self.id)
        self.role, self.votes, self.pre_votes = "candidate", {self.id}, set()
        self.ask_all("vote")
        if self.majority == 1:
            self.lead()

    def ask_all(self, kind: str) -> None:
        self.reset_timer()
        for peer in self.peers.values():
            self.send(peer, self.message(kind, last_index=len(self.log), last_term=self.term_at(len(self.log))))

    def is_up_to_date(self, request: dict) -> bool:
        if MISTAKE == "longer-log-wins":
            return request["last_index"] >= len(self.log)
        return (request["last_term"], request["last_index"]) >= (self.term_at(len(self.log)), len(self.log))

    def on_pre_vote(self, request: dict) -> dict:
        hears_leader = self.role == "leader" or time.monotonic() - self.heard_leader < ELECTION
        return self.answer(request, request["term"] == self.term and not hears_leader and self.is_up_to_date(request))

    def on_pre_vote_answer(self, answer: dict) -> None:
        if self.pre_votes and answer["ok"] and (answer["asked"], answer["round"]) == (self.term, self.round):
            self.pre_votes.add(answer["from"])
            if len(self.pre_votes) >= self.majority:
                self.stand()

    def on_vote(self, request: dict) -> dict:
        ok = request["term"] == self.term and self.vote in (None, request["from"]) and self.is_up_to_date(request)
        if ok:
            self.set_term_and_vote(self.term, request["from"])
            self.pre_votes = set()  # Give that candidate time to win.
            self.reset_timer()
        return self.answer(request, ok)

    def on_vote_answer(self, answer: dict) -> None:
        if answer["asked"] != self.term and MISTAKE != "counts-old-vote":
            return
        if self.role == "candidate" and answer["ok"]:
            self.votes.add(answer["from"])
            if len(self.votes) >= self.majority:
                self.lead()

    def lead(self) -> None:
        print(f"{self.id} leads term {self.term}")
        self.role, self.leader, self.pre_votes = "leader", self.id, set()
        for peer in self.peers.values():
            peer.next, peer.round, peer.heard = len(self.log) + 1, 0, time.monotonic()
            if MISTAKE != "match-survives-election":
                peer.match = 0
        if "no-entry" not in VARIANT:
            self.append({"op": "none"})  # Older entries commit only below an entry of this term.
        self.broadcast(heartbeat=True)

    # Replication

    def append(self, command: dict) -> None:
        self.log.append({"term": self.term, **command})
        self.disk.extend_log(self.log[-1:])
        self.advance_commit()  # A single node is its own majority.

    def broadcast(self, heartbeat: bool = False) -> None:
        for peer in self.peers.values():
            if heartbeat or peer.open_requests < BUSY:
                self.replicate(peer)

    def replicate(self, peer: Peer) -> None:
        previous = peer.next - 1
        self.send(peer, self.message("append", previous=previous, previous_term=self.term_at(previous),
                                     entries=self.log[previous:previous + BATCH], commit=self.commit))

    def on_append(self, request: dict) -> dict:
        if request["term"] < self.term and MISTAKE != "accepts-old-term":
            return self.answer(request, False, next=1)
        self.follow(request["from"])
        if MISTAKE == "append-clears-vote" and self.vote is not None:
            self.set_term_and_vote(self.term, None)
        self.heard_leader = time.monotonic()
        self.reset_timer()
        previous, entries = request["previous"], request["entries"]
        if previous > len(self.log):
            return self.answer(request, False, next=len(self.log) + 1)
        skip = MISTAKE == "ignores-previous-term" or (MISTAKE == "heartbeat-skips-comparison" and not entries)
        if not skip and self.term_at(previous) != request["previous_term"]:
            first = previous  # Go back a whole term, to save round trips.
            while first > 1 and self.term_at(first - 1) == self.term_at(previous):
                first -= 1
            return self.answer(request, False, next=first)
        if MISTAKE == "always-truncates":
            self.truncate(previous)
        # Only a conflict may cut the log: a late request must not remove what a newer one brought.
        for offset, entry in enumerate(entries):
            if self.term_at(previous + offset + 1) != entry["term"]:
                self.truncate(previous + offset)
                self.log += entries[offset:]
                self.disk.extend_log(entries[offset:])
                break
        match = previous + len(entries)
        checked = len(self.log) if MISTAKE == "commits-unchecked-entries" else match
        self.commit_up_to(min(request["commit"], checked))  # Entries after `match` may be leftovers.
        return self.answer(request, True, match=match)

    def truncate(self, length: int) -> None:
        if length < len(self.log):
            del self.log[length:]
            if MISTAKE != "truncation-in-memory":
                self.disk.save_log(self.log)

    def on_append_answer(self, answer: dict) -> None:
        if not self.leads(answer["asked"]):
            return
        peer = self.peers[answer["from"]]
        peer.heard = time.monotonic()
        peer.round = max(peer.round, answer["round"])  # A refusal in this term confirms the leader too.
        before = peer.next
        if answer["ok"]:
            match = len(self.log) if MISTAKE == "match-from-own-log" else answer["match"]
            peer.match, peer.next = max(peer.match, match), max(peer.next, match + 1)
            self.advance_commit()
        else:
            peer.next = min(peer.next, answer["next"])
        if peer.next != before and peer.next <= len(self.log):  # Only after progress, or requests would multiply.
            self.replicate(peer)
        self.lock.notify_all()

    def advance_commit(self) -> None:
        copies = sorted([len(self.log), *(peer.match for peer in self.peers.values())], reverse=True)
        index = copies[self.majority - 1]
        if self.term_at(index) == self.term or MISTAKE == "commits-old-term":
            self.commit_up_to(index)
        else:
            # No leader can lack what every node has. With `no-entry`, this brings data back without a client.
            self.commit_up_to(copies[-1])

    def commit_up_to(self, index: int) -> None:
        self.commit = max(self.commit, index)
        while self.applied < min(self.commit, len(self.log)):
            entry = self.log[self.applied]
            self.applied += 1
            found = entry.get("key") in self.data
            if entry["op"] == "put":
                self.data[entry["key"]] = entry["value"]
            elif entry["op"] == "delete":
                self.data.pop(entry["key"], None)
            ticket = (self.applied, 0 if MISTAKE == "acknowledges-by-index" else entry["term"])
            if ticket in self.waiting:
                self.waiting[ticket] = found
            self.lock.notify_all()

    # Clients

    def refuse(self) -> Answer:
        return 503, {"error": "Not the leader", "leaderId": self.leader}

    def write(self, command: dict) -> Answer:
        if self.role != "leader":
            return self.refuse()
        index, term = len(self.log) + 1, self.term
        # With the term, because another leader may fill this index.
        ticket = (index, 0 if MISTAKE == "acknowledges-by-index" else term)
        self.waiting[ticket] = None
        self.append(command)
        self.broadcast()
        gives_up = MISTAKE == "refuses-after-step-down"
        self.lock.wait_for(lambda: self.applied >= index or (gives_up and not self.leads(term)), CLIENT_TIMEOUT)
        found = self.waiting.pop(ticket, None)
        if found is None and gives_up and not self.leads(term):
            return self.refuse()
        if found is None:
            return 504, {"error": "The write may still take effect"}
        if command["op"] == "delete" and not found:
            return 404, {"error": "Key not found"}
        return 200, {"success": True, "key": command["key"]}

    def read_own_copy(self, key: str) -> Answer:
        return (200, {"key": key, "value": self.data[key]}) if key in self.data else (404, {"error": "Key not found"})

    def read(self, key: str) -> Answer:
        if self.role != "leader":
            return self.refuse()
        if MISTAKE == "read-without-round" and self.term_at(self.commit) == self.term:
            return self.read_own_copy(key)
        term = self.term
        # Until an entry of its term commits, a leader must assume that all of its log was acknowledged.
        index = self.commit if self.term_at(self.commit) == term else len(self.log)
        if MISTAKE == "read-before-own-commit":
            index = self.commit
        if self.commit < index and self.term_at(index) != term and MISTAKE != "commits-old-term":
            self.append({"op": "none"})  # With `no-entry`, nothing else would commit the older entries.
        self.round += 1
        needed = self.round
        self.broadcast()

        def is_ready() -> bool:
            confirmed = 1 + sum(peer.round >= needed for peer in self.peers.values())
            return confirmed >= self.majority and self.applied >= index

        if not self.lock.wait_for(lambda: not self.leads(term) or is_ready(), CLIENT_TIMEOUT):
            return 503, {"error": "No majority", "leaderId": self.leader}
        return self.read_own_copy(key) if self.leads(term) else self.refuse()

    def route(self, method: str, target: str, body: bytes) -> tuple[int, dict | None]:
        path, _, query = target.partition("?")
        key = path[len("/key/"):] if path.startswith("/key/") else ""
        if (method, path) == ("POST", "/raft"):
            return 200, self.receive(json.loads(body))
        if (method, path) == ("GET", "/status"):
            return 200, {"nodeId": self.id, "role": self.role, "term": self.term, "leaderId": self.leader,
                         "totalKeys": len(self.data), "keys": list(self.data)}
        if key and method == "GET":
            return self.read(key) if "consistency=linearizable" in query.split("&") else self.read_own_copy(key)
        if key and method == "DELETE":
            return self.write({"op": "delete", "key": key})  # Only the log can say whether the key is missing.
        if key and method == "PUT":
            try:
                value = json.loads(body)
                json.dumps(value, allow_nan=False)  # Python accepts NaN, which is not JSON.
            except ValueError:
                return 400, {"error": "The body is not JSON"}
            return self.write({"op": "put", "key": key, "value": value})
        return 404, {"error": "Unknown path"}

    def serve(self, connection: socket.socket) -> None:
        try:
            with connection, connection.makefile("rb") as stream:
                connection.settimeout(30)
                first, body = read_http(stream)
                with self.lock:
                    status, content = self.route(first[0], first[1], body)
                    leader = self.peers.get(self.leader or "")
                if "forwards" in VARIANT and (first[0], status) == ("GET", 503) and leader and "hop" not in first[1]:
                    status, content = leader.read(first[1] + "&hop") or (status, content)
                write_http(connection, f"HTTP/1.0 {status} {'OK' if status == 200 else 'Error'}", content)
        except (ConnectionError, TimeoutError, ValueError):
            pass  # The other side went away, or sent half of a request.


def main() -> None:
    if unknown := (VARIANT - VARIANTS) | ({MISTAKE} - MISTAKES - {""}):
        sys.exit(f"unknown VARIANT or MISTAKE: {', '.join(sorted(unknown))}")  # A typo must not pass as correct.
    ids, urls = (os.environ.get(name, "").replace(",", " ").split() for name in ("PEER_IDS", "PEERS"))
    peers = {peer_id: Peer(url) for peer_id, url in zip(ids, urls)}
    node = Node(os.environ["NODE_ID"], peers, Disk(os.environ["DATA_DIR"]))
    server = socket.create_server(("127.0.0.1", int(os.environ["PORT"])), backlog=512)
    threading.Thread(target=node.run_timer, daemon=True).start()
    if "blocking" in VARIANT:
        for peer in peers.values():
            threading.Thread(target=node.run_sender, args=(peer,), daemon=True).start()
    while True:
        threading.Thread(target=node.serve, args=(server.accept()[0],), daemon=True).start()


if __name__ == "__main__":
    main()
