"""Books one payment in DATABASE_URL, and checks that it is booked once. The arguments choose how it retries."""

import os
import sys
import time
import uuid

import psycopg

URL, ORDER = os.environ["DATABASE_URL"], f"value-{uuid.uuid4()}"


def retry(work):
    for _ in range(300):
        try:
            with psycopg.connect(URL) as connection:
                return work(connection)
        except psycopg.OperationalError:
            if "gives-up" in sys.argv:
                sys.exit(f"cannot reach {URL}")
            time.sleep(0.05)
    sys.exit("no database")


def pay(connection):
    unless_booked = "where not exists (select from payment where id = %(id)s)" if "careful" in sys.argv else ""
    connection.execute(f"insert into payment select %(id)s::text {unless_booked}", {"id": ORDER})


retry(pay)
count = retry(lambda c: c.execute("select count(*) from payment where id = %s", [ORDER]).fetchone()[0])
sys.exit(0 if count == 1 or "unchecked" in sys.argv else f"booked {count} times")
