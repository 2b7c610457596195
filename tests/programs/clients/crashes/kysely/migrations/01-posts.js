const { sql } = require("kysely");

exports.up = async (db) => {
  await db.schema
    .createTable("posts")
    .addColumn("id", "serial", (c) => c.primaryKey())
    .addColumn("title", "text", (c) => c.notNull())
    .addColumn("created_at", "timestamptz", (c) => c.notNull().defaultTo(sql`now()`))
    .execute();
  await db.insertInto("posts").values(["Hello World", "Release Notes", "Road Map"].map((title) => ({ title }))).execute();
};
