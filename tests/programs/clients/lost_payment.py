"""For pytest. The first test has no retries. The second ignores a commit that has failed."""

import contextlib
import os

import psycopg


def connect():
    return psycopg.connect(os.environ["DATABASE_URL"])


def test_without_retries():
    with connect() as connection:
        connection.execute("insert into payment values (1)")


def test_payment_is_stored():
    connection = connect()
    connection.execute("insert into payment values (2)")
    with contextlib.suppress(psycopg.OperationalError):
        connection.commit()
    assert connect().execute("select from payment where cents = 2").rowcount == 1, "the payment is lost"
