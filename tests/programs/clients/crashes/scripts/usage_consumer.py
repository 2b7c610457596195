"""Drain a Redis queue of usage events into per-tenant counters."""

import json
import os
import sys
import time

import redis

QUEUE = "usage:queue"
EVENTS = [
    {"id": "ev_1", "tenant": "acme", "calls": 120},
    {"id": "ev_2", "tenant": "birch", "calls": 7},
    {"id": "ev_3", "tenant": "acme", "calls": 45},
]


def consume_one(pipe):
    raw = pipe.lindex(QUEUE, 0)
    if raw is None:
        return False
    event = json.loads(raw)
    receipt = {"tenant": event["tenant"], "processed_at": time.time()}
    pipe.multi()
    pipe.lpop(QUEUE)
    pipe.hincrby("usage:totals", event["tenant"], event["calls"])
    pipe.set(f"usage:receipt:{event['id']}", json.dumps(receipt), ex=86400)
    pipe.xadd("usage:audit", {"event": event["id"], "calls": event["calls"]})
    return True


client = redis.Redis.from_url(os.environ["REDIS_URL"], decode_responses=True)
if sys.argv[1:] == ["setup"]:
    client.rpush(QUEUE, *map(json.dumps, EVENTS))
else:
    while client.transaction(consume_one, QUEUE, value_from_callable=True):
        print("event processed")
