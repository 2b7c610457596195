// A shop on node-postgres, which it finds through NODE_PATH. `node shop_node.cjs CASE wrong|right` runs one case
// against DATABASE_URL, with or without its mistake (see mistakes.toml). A case writes rows under a fresh id through a
// pool of one connection and reads them back. It exits 1 if they are wrong.
const { randomUUID } = require("node:crypto");
const { setTimeout: sleep } = require("node:timers/promises");
const { DatabaseError, Pool } = require("pg");

const RUN = randomUUID();
// The lock makes a second attempt wait for a first that the server is still executing.
const SCHEMA = `
SELECT pg_advisory_xact_lock(3);
CREATE TABLE IF NOT EXISTS node_orders (run text, id text, PRIMARY KEY (run, id));`;

const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: 1 });
// An error event without a listener ends the process. The query that fails reports the error anyway.
pool.on("error", () => {});
pool.on("connect", (client) => client.on("error", () => {}));

async function retry(work) {
  const deadline = Date.now() + 20000;
  for (;;) {
    try {
      return await work();
    } catch (error) {
      // Of the server's own errors, only those about the connection or a shutdown can pass with time.
      const lasting = error instanceof DatabaseError && !/^(08|57)/.test(error.code);
      if (lasting || Date.now() > deadline) throw error;
      await sleep(200);
    }
  }
}

// A prepared statement, safe to repeat with the same id.
function order(id) {
  return { name: "order", text: "INSERT INTO node_orders VALUES ($1, $2) ON CONFLICT DO NOTHING", values: [RUN, id] };
}

async function expectOrders(wanted) {
  const { rowCount } = await retry(() => pool.query("SELECT id FROM node_orders WHERE run = $1", [RUN]));
  if (rowCount !== wanted) throw new Error(`orders: expected ${wanted}, found ${rowCount}`);
}

async function deadPooledConnection(wrong) {
  let client;
  for (const id of ["a", "b"]) {
    await retry(async () => {
      client ??= await pool.connect();
      try {
        await client.query(order(id));
      } catch (error) {
        if (!wrong) {
          // A client never connects again by itself.
          client.release(error);
          client = undefined;
        }
        throw error;
      }
    });
  }
  client.release();
  await expectOrders(2);
}

async function leakedConnection(wrong) {
  await retry(async () => {
    const client = await pool.connect();
    try {
      await client.query("BEGIN");
      await client.query(order("a"));
      await client.query("COMMIT");
    } catch (error) {
      if (!wrong) client.release(error);
      throw error;
    }
    client.release();
  });
  await expectOrders(1);
}

async function timeoutAsFailure(wrong) {
  let id = randomUUID();
  await retry(async () => {
    try {
      await pool.query({ ...order(id), query_timeout: 1000 });
    } catch (error) {
      // The timeout only stops the waiting: the server may still execute the statement, or have done so.
      if (wrong && error.message === "Query read timeout") id = randomUUID();
      throw error;
    }
  });
  await expectOrders(1);
}

const CASES = new Map([
  ["dead-pooled-connection", deadPooledConnection],
  ["leaked-connection", leakedConnection],
  ["timeout-as-failure", timeoutAsFailure],
]);

async function main([name, version, ...rest]) {
  if (!CASES.has(name) || !["wrong", "right"].includes(version) || rest.length) {
    console.error(`usage: shop_node.cjs ${[...CASES.keys()].join("|")} wrong|right`);
    process.exit(2);
  }
  // Stands for a service's listening socket. Without it, Node exits 0 when all that is left is a wait for the pool.
  const alive = setInterval(() => {}, 60000);
  await retry(() => pool.query(SCHEMA));
  await CASES.get(name)(version === "wrong");
  await pool.end();
  clearInterval(alive);
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error.message);
  process.exit(1);
});
