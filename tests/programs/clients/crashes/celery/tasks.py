"""Three Celery jobs that record themselves idempotently; `setup` enqueues them."""

import os
import sys

import psycopg
from celery import Celery

app = Celery("tasks", broker=os.environ["REDIS_URL"])
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_prefetch_multiplier=1,
    broker_transport_options={"visibility_timeout": 3},
)


@app.task(name="tasks.ship")
def ship(order_id):
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        db.execute(
            "INSERT INTO shipments (order_id) VALUES (%s) ON CONFLICT DO NOTHING",
            (order_id,),
        )


if __name__ == "__main__" and sys.argv[1:] == ["setup"]:
    with psycopg.connect(os.environ["DATABASE_URL"]) as conn:
        conn.execute(
            "CREATE TABLE shipments (order_id int PRIMARY KEY,"
            " shipped_at timestamptz NOT NULL DEFAULT now())"
        )
    for number in (1, 2, 3):
        ship.delay(number)
