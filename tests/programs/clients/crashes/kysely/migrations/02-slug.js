exports.up = (db) => db.schema.alterTable("posts").addColumn("slug", "text").execute();
