"""Controls with a known verdict. Usage: load.py safe|loose|append|half|hardcoded|due"""

import os
import sys

import psycopg2

kind, connection = sys.argv[1], psycopg2.connect(os.environ["DATABASE_URL"])
sql = connection.cursor()
for n, email in enumerate(["ann@example.test", "bob@example.test"], 1):
    sql.execute(
        "SELECT pg_advisory_xact_lock(1); SELECT 1 FROM customer WHERE email = %s",
        [email],
    )
    if (
        kind != "append" and sql.fetchone()
    ):  # append: one transaction, but no check, so not idempotent
        continue
    if kind == "due":  # bug: shifts an old date in a transaction of its own
        sql.execute("UPDATE plan SET due = due + interval '1 month'")
        connection.commit()
    sql.execute("INSERT INTO customer (email) VALUES (%s) RETURNING id", [email])
    (customer,) = sql.fetchone()
    if kind == "half":  # bug: the rerun skips a customer without an invoice
        connection.commit()
    sql.execute(
        "INSERT INTO invoice (customer_id, amount) VALUES (%s, %s)",
        [n if kind == "hardcoded" else customer, n * 10],
    )
    if kind == "loose":  # correct
        sql.execute("INSERT INTO audit VALUES (%s, 'imported')", [customer])
    if kind != "append":
        connection.commit()
connection.commit()
