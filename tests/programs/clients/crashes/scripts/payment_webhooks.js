/** Move queued payment webhooks from Redis into PostgreSQL. */
const Redis = require("ioredis");
const { Client } = require("pg");

const QUEUE = "webhooks:payments";

async function setup(db, redis) {
  await db.query(`CREATE TABLE payments (
    id bigserial PRIMARY KEY, event_id text NOT NULL UNIQUE, amount_cents int NOT NULL,
    payload jsonb NOT NULL, received_at timestamptz NOT NULL DEFAULT now())`);
  for (const [i, amount] of [2500, 990, 14000].entries()) {
    await redis.rpush(QUEUE, JSON.stringify({ id: `evt_${i + 1}`, amount, currency: "eur" }));
  }
}

async function work(db, redis) {
  let raw;
  while ((raw = await redis.lpop(QUEUE))) {
    const event = JSON.parse(raw);
    await db.query(
      "INSERT INTO payments (event_id, amount_cents, payload) VALUES ($1, $2, $3) ON CONFLICT (event_id) DO NOTHING",
      [event.id, event.amount, event],
    );
  }
}

async function main() {
  const db = new Client({ connectionString: process.env.DATABASE_URL });
  await db.connect();
  const redis = new Redis(process.env.REDIS_URL);
  try {
    await (process.argv[2] === "setup" ? setup : work)(db, redis);
  } finally {
    await Promise.all([db.end(), redis.quit()]);
  }
}

main();
