"""Issue one invoice for each active subscription for a billing period."""

import os
import sys
import uuid
from datetime import date

import psycopg
from psycopg.types.json import Jsonb

PERIOD = date(2026, 11, 1)
SCHEMA = """
CREATE TABLE subscriptions (
    id serial PRIMARY KEY, customer text NOT NULL, price_cents int NOT NULL,
    active boolean NOT NULL DEFAULT true, balance_cents int NOT NULL DEFAULT 0);
CREATE TABLE invoices (
    id serial PRIMARY KEY, public_id uuid NOT NULL UNIQUE,
    subscription_id int NOT NULL REFERENCES subscriptions, period date NOT NULL,
    total_cents int NOT NULL, issued_at timestamptz NOT NULL DEFAULT now(),
    UNIQUE (subscription_id, period));
CREATE TABLE audit_log (
    id bigserial PRIMARY KEY, action text NOT NULL, details jsonb NOT NULL,
    created_at timestamptz NOT NULL DEFAULT now());
INSERT INTO subscriptions (customer, price_cents, active) VALUES
    ('acme', 4900, true), ('birch', 1900, true),
    ('cobalt', 900, false), ('delta', 9900, true);
"""


def bill(conn, subscription_id, cents):
    with conn.transaction():
        invoice = conn.execute(
            "INSERT INTO invoices (public_id, subscription_id, period, total_cents)"
            " VALUES (%s, %s, %s, %s)"
            " ON CONFLICT (subscription_id, period) DO NOTHING RETURNING id",
            (uuid.uuid4(), subscription_id, PERIOD, cents),
        ).fetchone()
        if invoice is None:
            return
        conn.execute(
            "UPDATE subscriptions SET balance_cents = balance_cents + %s WHERE id = %s",
            (cents, subscription_id),
        )
        conn.execute(
            "INSERT INTO audit_log (action, details) VALUES ('invoice.issued', %s)",
            (Jsonb({"invoice_id": invoice[0], "total_cents": cents}),),
        )


with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as db:
    if sys.argv[1:] == ["setup"]:
        db.execute(SCHEMA)
    else:
        query = "SELECT id, price_cents FROM subscriptions WHERE active ORDER BY id"
        for row in db.execute(query).fetchall():
            bill(db, *row)
