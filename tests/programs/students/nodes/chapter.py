"""A correct node with only the chapter's API: no votes, and the leader sends its whole store.

HEARTBEAT is in seconds (default: 2), and the election timeout is three heartbeats. MISTAKE names an entry of
mistakes.toml.
"""

import asyncio
import os
import time

from common import MISTAKE, NODE_ID, PEERS, Store, call, spawn

HEARTBEAT = float(os.environ.get("HEARTBEAT", "2"))
ELECTION_TIMEOUT = 3 * HEARTBEAT
BATCH_DELAY = 0.02


class Node(Store):
    def __init__(self):
        super().__init__()
        self.handlers = {"/internal/heartbeat": self.follow, "/internal/replicate": self.follow}
        self.deadline = time.monotonic() + ELECTION_TIMEOUT
        self.data_version = (0, 0)
        self.has_unsent_writes = False
        self.is_usurper = MISTAKE == "returns-empty-and-leads" and has_lowest_id()

    async def run(self):
        while True:
            if self.role == "leader":
                # Repeating the data repairs lost messages, restarts and partitions alike.
                self.broadcast(with_data=MISTAKE != "replicates-only-on-write")
                await asyncio.sleep(HEARTBEAT)
            elif time.monotonic() < self.deadline and not self.is_usurper:
                await asyncio.sleep(self.deadline - time.monotonic())
            else:
                await self.elect()

    async def elect(self):
        deadline = self.deadline
        answers = await asyncio.gather(*(call(peer, "/status") for peer in PEERS))
        if deadline != self.deadline:
            return  # A leader spoke in the meantime.
        live = [self.status(), *filter(None, answers)]
        self.deadline, self.leader = time.monotonic() + HEARTBEAT, None
        if self.is_usurper or wins(live):
            self.role, self.leader, self.term = "leader", NODE_ID, max(node["term"] for node in live) + 1
            print(f"{NODE_ID} leads term {self.term}", flush=True)

    def follow(self, message):
        term, leader = message["term"], message["leaderId"]
        # Both sides of a partition can reach the same term. The lower id then stays leader.
        wins_tie = term == self.term and self.role == "leader" and leader > NODE_ID
        if term >= self.term and not wins_tie and not self.is_usurper:
            self.role, self.term, self.leader = "follower", term, leader
            self.deadline = time.monotonic() + ELECTION_TIMEOUT
            version = (term, message["timestamp"])
            if "data" in message and version > self.data_version:
                self.data_version = version
                self.data = self.data | message["data"] if MISTAKE == "merges-data" else message["data"]
        return {"success": True}

    def broadcast(self, with_data):
        heartbeat = {"type": "heartbeat", "leaderId": NODE_ID, "term": self.term, "timestamp": time.time() * 1000}
        replicate = {**heartbeat, "type": "replicate", "data": dict(self.data)}
        for peer in PEERS:
            is_skipped = MISTAKE == "replicates-to-one-peer" and peer != PEERS[0]
            message = replicate if with_data and not is_skipped else heartbeat
            spawn(call(peer, f"/internal/{message['type']}", message))

    async def write(self, method, key, value):
        if not self.has_unsent_writes:
            self.has_unsent_writes = True
            asyncio.get_running_loop().call_later(BATCH_DELAY, self.send_writes)
        return self.apply(method, key, value)

    def send_writes(self):
        self.has_unsent_writes = False
        if self.role == "leader":
            self.broadcast(with_data=True)


def has_lowest_id():
    return all(peer > NODE_ID for peer in os.environ["PEER_IDS"].split(","))


def wins(live):
    if MISTAKE == "compares-id-with-urls":
        return min([NODE_ID, *PEERS]) == NODE_ID
    if MISTAKE == "waits-for-dead-node":
        return has_lowest_id()
    # A restarted node has term 0 and no data, so the term counts before the id.
    return min(live, key=lambda node: (-node["term"], node["role"] != "leader", node["nodeId"]))["nodeId"] == NODE_ID


asyncio.run(Node().serve())
