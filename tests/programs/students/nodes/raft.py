"""A correct Raft node with pre-vote. Linearizable reads go through the log.

Unlike `cluster node --raft`, an isolated leader does not step down: Raft does not require it, so no check may.
HEARTBEAT is in seconds (default: 0.1), and the election timeout is 5 to 10 heartbeats. MISTAKE names an entry of
mistakes.toml.
"""

import asyncio
import json
import os
import random
from contextlib import suppress
from pathlib import Path
from time import monotonic

from common import MISTAKE, NODE_ID, PEERS, Store, call, spawn

HEARTBEAT = float(os.environ.get("HEARTBEAT", "0.1"))
ELECTION_TIMEOUT = 5 * HEARTBEAT
REQUEST_TIMEOUT = max(2, ELECTION_TIMEOUT)
MAJORITY = (len(PEERS) + 1) // 2 + 1
MAX_ENTRIES = 500


class Progress:
    """What the leader knows about one follower."""

    def __init__(self, next_index):
        self.next_index, self.match_index, self.resend_at = next_index, 0, 0


class Node(Store):
    def __init__(self):
        super().__init__()
        self.handlers = {"/raft/pre-vote": self.on_pre_vote, "/raft/vote": self.on_vote, "/raft/append": self.on_append}
        # An entry is [term, operation]. The one at index 0 is a sentinel.
        self.log, self.vote, self.commit = [[0, None]], None, 0
        self.progress, self.waiting = {}, {}
        self.heard_at = 0
        self.recover(Path(os.environ["DATA_DIR"]) / "log.jsonl")
        self.reset_timer()

    # Persistence

    def recover(self, path):
        path.parent.mkdir(parents=True, exist_ok=True)
        self.file = path.open("a")
        for line in path.read_text().splitlines():
            with suppress(ValueError):  # A kill can tear a record. No message has relied on it.
                self.term, self.vote, index, entries = json.loads(line)
                if MISTAKE != "log-in-memory":
                    self.log[index:] = entries

    def persist(self, index=None):
        """Writes term, vote and the log from `index` on. They must survive a kill and no power cut, so need no fsync."""
        index = index or len(self.log)
        self.file.write("\n" + json.dumps([self.term, self.vote, index, self.log[index:]]))
        self.file.flush()

    # Elections

    async def run(self):
        while True:
            if self.role == "leader":
                for peer in PEERS:
                    self.replicate(peer, is_heartbeat=True)
                self.reset_timer()
            elif monotonic() >= self.deadline:
                self.reset_timer()
                spawn(self.campaign())
            await asyncio.sleep(min(HEARTBEAT, self.deadline - monotonic()))

    def reset_timer(self):
        self.deadline = monotonic() + ELECTION_TIMEOUT * (1.5 if MISTAKE == "fixed-timeout" else random.uniform(1, 2))

    def observe(self, term):
        if term > self.term:
            self.role, self.term, self.vote, self.leader = "follower", term, None, None
            self.persist()
            # The next leader can overwrite these indexes, so their results say nothing about these clients.
            while self.waiting:
                self.waiting.popitem()[1].set_result(None)

    async def campaign(self):
        if self.role == "leader":
            return
        term, self.leader = self.term + 1, None
        if MISTAKE != "no-pre-vote" and not await self.poll("/raft/pre-vote", term):
            return
        if self.term >= term or self.leader:
            return
        self.role, self.term, self.vote = "candidate", term, NODE_ID
        self.persist()
        self.reset_timer()
        if await self.poll("/raft/vote", term) and (self.role, self.term) == ("candidate", term):
            print(f"{NODE_ID} leads term {term}", flush=True)
            self.role, self.leader = "leader", NODE_ID
            self.progress = {peer: Progress(len(self.log)) for peer in PEERS}
            # Entries of earlier terms commit only behind an entry of this term.
            self.append(None)

    async def poll(self, path, term):
        """Returns whether a majority grants the request."""
        message = {"term": term, "candidateId": NODE_ID, "last": self.last_entry()}
        calls = {spawn(call(peer, path, message, REQUEST_TIMEOUT)) for peer in PEERS}
        votes = answers = 1
        while calls and votes < MAJORITY:
            done, calls = await asyncio.wait(calls, return_when=asyncio.FIRST_COMPLETED)
            for answer in filter(None, (task.result() for task in done)):
                self.observe(answer["term"])
                votes, answers = votes + answer["granted"], answers + 1
        return 2 * votes > answers if MISTAKE == "majority-of-answers" else votes >= MAJORITY

    def last_entry(self):
        return [self.log[-1][0], len(self.log) - 1]

    def is_up_to_date(self, message):
        return message["last"] >= self.last_entry() or MISTAKE == "votes-for-stale-log"

    def on_pre_vote(self, message):
        has_leader = self.role == "leader" or monotonic() < self.heard_at + ELECTION_TIMEOUT
        granted = message["term"] > self.term and not has_leader and self.is_up_to_date(message)
        return {"term": self.term, "granted": granted}

    def on_vote(self, message):
        self.observe(message["term"])
        is_free = self.vote in (None, message["candidateId"]) or MISTAKE == "votes-twice"
        granted = message["term"] == self.term and is_free and self.is_up_to_date(message)
        if granted:
            self.vote = message["candidateId"]
            self.persist()
            self.reset_timer()
        return {"term": self.term, "granted": granted}

    # Replication

    def append(self, operation):
        self.log.append([self.term, operation])
        self.persist(len(self.log) - 1)
        if MISTAKE == "acknowledges-early" and operation and operation[0] != "GET":
            self.commit_to(len(self.log) - 1)
        self.advance_commit()
        for peer in PEERS:
            self.replicate(peer)

    def replicate(self, peer, is_heartbeat=False):
        """Sends the entries that the peer lacks, unless a recent batch is still in flight."""
        progress = self.progress[peer]
        index = progress.next_index
        entries = self.log[index : index + MAX_ENTRIES] if monotonic() >= progress.resend_at else []
        if entries:
            progress.resend_at = monotonic() + 3 * HEARTBEAT
        if entries or is_heartbeat:
            message = {"term": self.term, "leaderId": NODE_ID, "commit": self.commit, "entries": entries}
            spawn(self.send_append(peer, {**message, "index": index, "previousTerm": self.log[index - 1][0]}))

    async def send_append(self, peer, message):
        answer = await call(peer, "/raft/append", message, REQUEST_TIMEOUT)
        if answer:
            self.observe(answer["term"])
        if not answer or (self.role, self.term) != ("leader", message["term"]):
            return
        progress = self.progress[peer]
        if answer["success"]:
            end = message["index"] + len(message["entries"])
            progress.match_index, progress.next_index = max(progress.match_index, end - 1), max(progress.next_index, end)
            self.advance_commit()
        else:
            progress.next_index = max(1, min(message["index"] - 1, answer["commit"] + 1))
        if message["entries"]:
            progress.resend_at = 0
        self.replicate(peer)

    def on_append(self, message):
        self.observe(message["term"])
        rejection = {"term": self.term, "success": False, "commit": self.commit}
        if message["term"] < self.term:
            return rejection
        self.role, self.leader, self.heard_at = "follower", message["leaderId"], monotonic()
        self.reset_timer()
        index, entries = message["index"], message["entries"]
        if index > len(self.log) or self.log[index - 1][0] != message["previousTerm"]:
            return rejection
        if entries:
            self.store_entries(index, entries)
        self.commit_to(min(message["commit"], index + len(entries) - 1))
        return {"term": self.term, "success": True}

    def store_entries(self, index, entries):
        has_conflict = any(own[0] != new[0] for own, new in zip(self.log[index:], entries))
        if not has_conflict:
            # A late or repeated message must not cut off the entries that came after it.
            known = 0 if MISTAKE == "appends-duplicates" else len(self.log) - index
            index, entries = len(self.log), entries[known:]
        self.log[index:] = entries
        self.persist(index)

    def advance_commit(self):
        index = sorted([len(self.log) - 1, *(progress.match_index for progress in self.progress.values())])[-MAJORITY]
        if self.log[index][0] == self.term:
            self.commit_to(index)

    def commit_to(self, index):
        while self.commit < index:
            self.commit += 1
            operation = self.log[self.commit][1]
            answer = operation and self.apply(*operation)
            if self.commit in self.waiting:
                self.waiting.pop(self.commit).set_result(answer)

    # Clients

    async def propose(self, *operation):
        """Returns the answer once the operation commits, or None if its outcome is unknown."""
        result = self.waiting[len(self.log)] = asyncio.get_running_loop().create_future()
        self.append(list(operation))
        await asyncio.wait([result], timeout=REQUEST_TIMEOUT)
        return result.result() if result.done() else None

    async def write(self, method, key, value):
        unknown = (503, {"error": "No majority"}) if MISTAKE == "unknown-is-503" else (504, {"error": "Outcome unknown"})
        return await self.propose(method, key, value) or unknown

    async def read(self, key, query):
        if "consistency=linearizable" not in query:
            return self.apply("GET", key)
        if self.role != "leader":
            return self.refusal()
        if MISTAKE == "leader-reads-locally" and self.log[self.commit][0] == self.term:
            return self.apply("GET", key)
        return await self.propose("GET", key) or self.refusal()


asyncio.run(Node().serve())
