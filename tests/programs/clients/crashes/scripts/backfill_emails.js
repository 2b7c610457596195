/** Backfill normalised e-mail addresses and public ids in small batches. */
const { randomUUID } = require("node:crypto");
const { Client } = require("pg");

const SCHEMA = `
CREATE TABLE users (
  id serial PRIMARY KEY, email text NOT NULL, email_normalized text, public_id uuid UNIQUE,
  version int NOT NULL DEFAULT 1, updated_at timestamptz NOT NULL DEFAULT now());
CREATE TABLE user_changes (
  id bigserial PRIMARY KEY, user_id int NOT NULL REFERENCES users, diff jsonb NOT NULL,
  changed_at timestamptz NOT NULL DEFAULT now());
INSERT INTO users (email) VALUES ('Ada@Example.com'), (' bo@example.com'), ('CY@EXAMPLE.ORG');`;

async function batch(db) {
  await db.query("BEGIN");
  const { rows } = await db.query(
    "SELECT id, email FROM users WHERE email_normalized IS NULL ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED",
  );
  for (const user of rows) {
    const email = user.email.trim().toLowerCase();
    await db.query(
      "UPDATE users SET email_normalized = $1, public_id = $2, version = version + 1, updated_at = now() WHERE id = $3",
      [email, randomUUID(), user.id],
    );
    await db.query("INSERT INTO user_changes (user_id, diff) VALUES ($1, $2)", [
      user.id,
      { email_normalized: [null, email] },
    ]);
  }
  await db.query("COMMIT");
  return rows.length;
}

async function main() {
  const db = new Client({ connectionString: process.env.DATABASE_URL });
  await db.connect();
  try {
    if (process.argv[2] === "setup") await db.query(SCHEMA);
    else while (await batch(db)) console.log("batch done");
  } finally {
    await db.end();
  }
}

main();
