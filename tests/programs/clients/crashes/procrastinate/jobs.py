import asyncio
import os
import sys

import procrastinate

app = procrastinate.App(
    connector=procrastinate.PsycopgConnector(
        conninfo=os.environ["DATABASE_URL"], min_size=1, max_size=2
    )
)


@app.task(name="pay", retry=3)
async def pay(n):
    await app.connector.execute_query_async(
        "WITH r AS (INSERT INTO app_runs (n) VALUES (%(n)s) RETURNING n) INSERT INTO app_done SELECT n FROM r ON CONFLICT DO NOTHING",
        n=n,
    )


async def main(what):
    async with app.open_async():
        if what == "enqueue":
            await app.schema_manager.apply_schema_async()
            await app.connector.execute_query_async(
                "CREATE TABLE app_done (n int PRIMARY KEY); CREATE TABLE app_runs (id serial, n int, at timestamptz DEFAULT now())"
            )
            for n in 1, 2, 3:
                await pay.defer_async(n=n)
            return
        if (
            what == "recover"
        ):  # the recipe "Retry stalled jobs" of the documentation, with 2 s for its 30 s
            for job in await app.job_manager.get_stalled_jobs(
                seconds_since_heartbeat=2
            ):
                await app.job_manager.retry_job(job)
        await app.run_worker_async(
            wait=False,
            listen_notify=False,
            update_heartbeat_interval=0.5,
            stalled_worker_timeout=2,
        )


asyncio.run(main(sys.argv[1]))
