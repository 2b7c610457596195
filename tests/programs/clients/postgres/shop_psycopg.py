# A shop on psycopg 3. `shop_psycopg.py CASE wrong|right` runs one case against DATABASE_URL, with or without its
# mistake (see mistakes.toml). A case writes rows under a fresh id and reads them back. It exits 1 if they are wrong.
import os
import sys
import time
import uuid

import psycopg

RUN = uuid.uuid4().hex
# The lock makes a second attempt wait for a first that the server is still executing.
SCHEMA = """
SELECT pg_advisory_xact_lock(1);
CREATE TABLE IF NOT EXISTS psy_requests (run text PRIMARY KEY);
CREATE TABLE IF NOT EXISTS psy_wallets (run text PRIMARY KEY, balance int NOT NULL);
CREATE TABLE IF NOT EXISTS psy_items (run text, item int, PRIMARY KEY (run, item));
CREATE TABLE IF NOT EXISTS psy_sales (run text, amount int);
CREATE TABLE IF NOT EXISTS psy_deliveries (run text, parcel int, due timestamptz, PRIMARY KEY (run, parcel));
"""


class Database:
    """One connection in autocommit mode, opened again after it fails."""

    def __init__(self):
        self.conn = None
        self.on_connect = None

    def retry(self, work):
        deadline = time.monotonic() + 20
        while True:
            try:
                if self.conn is None:
                    self.conn = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
                    if self.on_connect:
                        self.conn.execute(self.on_connect)
                return work(self.conn)
            except psycopg.OperationalError:
                self.close()
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.2)

    def execute(self, sql, params=None, **options):
        return self.retry(lambda conn: conn.execute(sql, params, **options))

    def expect(self, what, wanted, sql):
        (found,) = self.execute(sql, [RUN]).fetchone()
        if found != wanted:
            sys.exit(f"{what}: expected {wanted}, found {found}")

    def close(self):
        if self.conn is not None:
            self.conn.close()
            self.conn = None


def first_time(conn):
    # An insert waits for an earlier attempt that is still committing, which a SELECT would miss.
    return conn.execute("INSERT INTO psy_requests VALUES (%s) ON CONFLICT DO NOTHING", [RUN]).rowcount == 1


def repeat_commit(db, wrong):
    def top_up(conn):
        with conn.transaction():
            if wrong or first_time(conn):
                conn.execute("UPDATE psy_wallets SET balance = balance + 30 WHERE run = %s", [RUN])

    db.execute("INSERT INTO psy_wallets VALUES (%s, 100) ON CONFLICT DO NOTHING", [RUN])
    db.retry(top_up)
    db.expect("balance", 130, "SELECT balance FROM psy_wallets WHERE run = %s")


def spent_iterator(db, wrong):
    rows = ((RUN, item) for item in range(5))
    if not wrong:
        rows = list(rows)  # A second attempt needs the rows that the first one consumed.

    def load(conn):
        with conn.pipeline(), conn.transaction():
            conn.cursor().executemany("INSERT INTO psy_items VALUES (%s, %s) ON CONFLICT DO NOTHING", rows)

    db.retry(load)
    db.expect("items", 5, "SELECT count(*) FROM psy_items WHERE run = %s")


def repeat_copy(db, wrong):
    def copy_sales(conn):
        with conn.cursor().copy("COPY psy_sales FROM STDIN") as copy:
            for amount in range(5):
                copy.write_row((RUN, amount))

    def copy_sales_once(conn):
        with conn.transaction():
            if first_time(conn):
                copy_sales(conn)

    db.retry(copy_sales if wrong else copy_sales_once)
    db.expect("sales", 5, "SELECT count(*) FROM psy_sales WHERE run = %s")


def lost_setting(db, wrong):
    # No server is likely to have this zone as its default, which would hide the mistake.
    setting = "SET TIME ZONE 'Asia/Kathmandu'"
    if not wrong:
        db.on_connect = setting
    db.execute(setting)
    for parcel in range(3):
        sql = "INSERT INTO psy_deliveries VALUES (%s, %s, %s) ON CONFLICT DO NOTHING"
        db.execute(sql, [RUN, parcel, "2024-03-01 12:00"], prepare=True)
    sql = "SELECT count(*) FROM psy_deliveries WHERE run = %s AND due = '2024-03-01 12:00+05:45'"
    db.expect("deliveries due at local noon", 3, sql)


CASES = {
    "repeat-commit": repeat_commit,
    "spent-iterator": spent_iterator,
    "repeat-copy": repeat_copy,
    "lost-setting": lost_setting,
}


def main():
    if len(sys.argv) != 3 or sys.argv[1] not in CASES or sys.argv[2] not in ("wrong", "right"):
        print(f"usage: shop_psycopg.py {'|'.join(CASES)} wrong|right", file=sys.stderr)
        sys.exit(2)
    db = Database()
    try:
        db.execute(SCHEMA)
        CASES[sys.argv[1]](db, sys.argv[2] == "wrong")
    except psycopg.OperationalError as error:
        sys.exit(f"gave up: {str(error).splitlines()[0]}")
    finally:
        db.close()


if __name__ == "__main__":
    main()
