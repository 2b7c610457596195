const { sql } = require("kysely");

exports.up = (db) => db.updateTable("posts").set({ slug: sql`lower(replace(title, ' ', '-'))` }).execute();
