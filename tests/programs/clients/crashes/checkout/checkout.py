"""Stores an order, and enqueues the job that ships it. Usage: checkout.py setup|direct|outbox

`direct` enqueues after the commit, so a crash between the two loses the job. `outbox` stores the job with the order.
"""

import os
import sys

import psycopg
import redis

way = sys.argv[1]
queue = redis.Redis.from_url(os.environ["REDIS_URL"])
with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as db:
    if way == "setup":
        db.execute(
            "CREATE TABLE orders (number text PRIMARY KEY); CREATE TABLE outbox (number text PRIMARY KEY)"
        )
        sys.exit()
    with db.transaction():
        is_new = db.execute(
            "INSERT INTO orders VALUES ('A-1') ON CONFLICT DO NOTHING"
        ).rowcount
        if is_new and way == "outbox":
            db.execute("INSERT INTO outbox VALUES ('A-1')")
    if is_new and way == "direct":
        queue.sadd("ship", "A-1")
    for (number,) in db.execute("SELECT number FROM outbox").fetchall():
        # A set takes the same job only once, so this step may repeat.
        queue.sadd("ship", number)
        db.execute("DELETE FROM outbox WHERE number = %s", [number])
