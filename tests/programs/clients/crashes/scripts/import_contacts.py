"""Import contacts from a CRM export, skipping those already present."""

import csv
import io
import os
import sys

import psycopg
from psycopg.types.json import Jsonb

EXPORT = """crm_id,name,email
C-101,Ada Park,ada@example.com
C-102,Bo Lund,bo@example.com
C-103,Cy Okoro,cy@example.org
"""
SCHEMA = """
CREATE TABLE contacts (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(), crm_id text NOT NULL,
    name text NOT NULL, email text NOT NULL, raw jsonb NOT NULL,
    created_at timestamptz NOT NULL DEFAULT now());
CREATE INDEX ON contacts (crm_id);
"""


def run(conn):
    for row in csv.DictReader(io.StringIO(EXPORT)):
        query = "SELECT 1 FROM contacts WHERE crm_id = %s"
        if conn.execute(query, (row["crm_id"],)).fetchone():
            continue
        conn.execute(
            "INSERT INTO contacts (crm_id, name, email, raw) VALUES (%s, %s, %s, %s)",
            (row["crm_id"], row["name"], row["email"], Jsonb(row)),
        )


with psycopg.connect(os.environ["DATABASE_URL"]) as db:
    if sys.argv[1:] == ["setup"]:
        db.execute(SCHEMA)
    else:
        run(db)
