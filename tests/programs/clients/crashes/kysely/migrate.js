/** Apply the migrations with Kysely's Migrator. */
const fs = require("node:fs/promises");
const path = require("node:path");
const { FileMigrationProvider, Kysely, Migrator, PostgresDialect } = require("kysely");
const { Pool } = require("pg");

async function main() {
  const pool = new Pool({ connectionString: process.env.DATABASE_URL });
  const db = new Kysely({ dialect: new PostgresDialect({ pool }) });
  const provider = new FileMigrationProvider({ fs, path, migrationFolder: path.join(__dirname, "migrations") });
  const { error, results } = await new Migrator({ db, provider }).migrateToLatest();
  results?.forEach((it) => console.log(it.migrationName, it.status));
  if (error) {
    console.error(error);
    process.exit(1);
  }
  await db.destroy();
}

main();
