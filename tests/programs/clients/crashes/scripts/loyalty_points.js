/** Award loyalty points once for each completed order. */
const Redis = require("ioredis");

const THIRTY_DAYS = 30 * 24 * 3600;

async function setup(redis) {
  const orders = [["1001", "ada", 4200], ["1002", "bo", 1500], ["1003", "ada", 800]];
  for (const [id, customer, cents] of orders) {
    await redis.hset(`order:${id}`, { customer, cents });
    await redis.rpush("orders:completed", id);
  }
}

async function work(redis) {
  for (const id of await redis.lrange("orders:completed", 0, -1)) {
    const marker = `loyalty:awarded:${id}`;
    if (await redis.exists(marker)) continue;
    const order = await redis.hgetall(`order:${id}`);
    await redis.zincrby("loyalty:points", Math.floor(order.cents / 100), order.customer);
    await redis.set(marker, new Date().toISOString(), "EX", THIRTY_DAYS);
  }
}

const client = new Redis(process.env.REDIS_URL);
(process.argv[2] === "setup" ? setup : work)(client).finally(() => client.quit());
