"""Small programs for `cluster crashtest`. Usage: small_programs.py NAME setup|run|check

Names that begin with w_ are wrong; names with c_ are correct. `check` is the program's own invariant.
Without arguments, it lists the programs, each with its flags of `crashtest`.
"""
import datetime
import hashlib
import json
import os
import sys
import time

ALL, links = {}, {}
PEOPLE = ["ann", "bob"]


def q(sql, *values, db="postgres"):
    if db not in links:
        import psycopg2
        links[db] = psycopg2.connect(os.environ["DATABASE_URL"], dbname=db)
        links[db].autocommit = True
    cursor = links[db].cursor()
    cursor.execute(sql, values or None)
    return cursor.fetchall() if cursor.description else None


def one(sql, *values, **more):
    rows = q(sql, *values, **more)
    return rows[0][0] if rows else None


def client(db=0):
    if db not in links:
        import redis
        links[db] = redis.Redis.from_url(os.environ["REDIS_URL"], db=db, decode_responses=True)
    return links[db]


def r(*words, db=0):
    return client(db).execute_command(*words)


def multi(*commands, db=0, atomic=True):
    pipe = client(db).pipeline(transaction=atomic)
    for command in commands:
        pipe.execute_command(*command)
    return pipe.execute()


def lock(): q("select pg_advisory_lock(1)")
def cuid(): return "c" + os.urandom(12).hex()
def salted(word): return hashlib.sha256(os.urandom(8) + word.encode()).hexdigest()


def case(setup, check, on="p", flags="", name=None):
    def add(run):
        ALL[name or run.__name__] = {"setup": setup, "check": check, "run": run, "on": on, "flags": flags}
    return add


# --- A value with a random part, or a time that is not "now in UTC"

USERS = "create table users (id serial primary key, name text unique, hash text)"

@case(USERS, "select count(hash) = 2 from users")
def w_password():
    for name in PEOPLE:
        if one("insert into users (name) values (%s) on conflict do nothing returning id", name):
            q("update users set hash = %s where name = %s", salted(name), name)

@case(USERS, "select count(hash) = 2 from users")
def c_password():
    for name in PEOPLE:
        q("insert into users (name, hash) values (%s, %s) on conflict do nothing", name, salted(name))


@case("""create table wallet (doc jsonb, paid bool); insert into wallet values ('{"cents": 0}', false)""",
      "select doc->>'cents' = '500' from wallet")
def w_jsonb():
    doc, paid = q("select * from wallet")[0]
    if not paid:
        q("update wallet set doc = %s", json.dumps({"cents": doc["cents"] + 500, "revision": cuid()}))
        q("update wallet set paid = true")

@case("create table event (name text unique, doc jsonb, at bigint, ends bigint)", "select count(*) = 2 from event")
def c_jsonb_epoch():
    for name in PEOPLE:
        q("insert into event values (%s, jsonb_build_object('id', gen_random_uuid(), 'at', now()), %s, %s) on conflict do nothing",
          name, int(time.time() * 1000), int(time.time()) + 3600)

SOFT = "create table person (closed bool); create table post (title text, deleted_at timestamp); insert into person values (false); insert into post values ('a')"

def soft_delete(zone):
    os.environ["TZ"] = zone
    time.tzset()
    if one("update person set closed = true where not closed returning 1"):
        q("update post set deleted_at = %s", datetime.datetime.now())

case(SOFT, "select deleted_at is not null from post", name="w_soft_utc")(lambda: soft_delete("UTC0"))
case(SOFT, "select deleted_at is not null from post", name="w_soft_local")(lambda: soft_delete("CET-1"))

@case(SOFT, "select deleted_at is not null from post")
def w_soft_server():
    if one("update person set closed = true where not closed returning 1"):
        q("update post set deleted_at = now()")

@case("create table item (price int, created_at timestamptz default now(), updated_at timestamptz default now()); insert into item values (1)",
      "select updated_at > created_at from item")
def w_touch():
    if one("update item set price = 2 where price = 1 returning 1"):
        q("update item set updated_at = now()")


@case("create table orders (id uuid, cart text unique)", lambda: r("GET", "cart:7:order") == one("select id::text from orders"), "pr")
def w_dangling_uuid():
    import uuid
    if not r("EXISTS", "cart:7:order"):
        key = str(uuid.uuid4())
        q("insert into orders values (%s, '7') on conflict do nothing", key)
        r("SET", "cart:7:order", key)


TEAM = "create table team (id text primary key, name text unique, boss text); create table member (id text primary key, team text references team); alter table team add foreign key (boss) references member"

def team():
    if key := one("insert into team values (%s, 'red') on conflict do nothing returning id", cuid()):
        q("update team set boss = %s", one("insert into member values (%s, %s) returning id", cuid(), key))

case(TEAM, "select boss is not null from team", name="w_cyclic_cuid")(team)
case(TEAM, "select boss is not null from team", name="c_cyclic_cuid")(lambda: (q("begin"), team(), q("commit")))

# --- A step that follows its own guard, so that a rerun skips it

BASE = """create role app; create table done (name text primary key); create table t (id serial primary key, a int);
create view v as select * from t; create type mood as enum ('ok'); create materialized view m as select count(*) from done;
create function fee() returns int language sql return 1; create unlogged table loaded (a int);
create table log (day int) partition by range (day); create table log1 (day int)"""

def lost_step(name, step, check):
    @case(BASE, check, name="w_" + name)
    def run():
        if one("insert into done values ('step') on conflict do nothing returning 1"):
            q(step)

lost_step("table_grant", "grant select on t to app", "select has_table_privilege('app', 't', 'select')")
lost_step("sequence_grant", "grant usage on all sequences in schema public to app", "select has_sequence_privilege('app', 't_id_seq', 'usage')")
lost_step("default_grant", "alter default privileges grant select on tables to app", "select count(*) = 1 from pg_default_acl")
lost_step("role_login", "alter role app login", "select rolcanlogin from pg_roles where rolname = 'app'")
lost_step("database_setting", "alter database postgres set lock_timeout = '50s'", "select count(*) = 1 from pg_db_role_setting")
lost_step("function_body", "create or replace function fee() returns int language sql return 2", "select fee() = 2")
lost_step("set_logged", "alter table loaded set logged", "select relpersistence = 'p' from pg_class where relname = 'loaded'")
lost_step("enum", "alter type mood add value 'sad'", "select count(*) = 2 from pg_enum")
lost_step("refresh", "refresh materialized view m", "select count = 1 from m")
lost_step("row_security", "alter table t enable row level security", "select relrowsecurity from pg_class where relname = 't'")
lost_step("extension", "create extension citext", "select count(*) = 2 from pg_extension")
lost_step("attach", "alter table log attach partition log1 for values from (1) to (9)", "select count(*) = 1 from pg_inherits")

@case(USERS, "select nextval('users_id_seq') > 2")
def w_setval():
    lock()
    if not one("select count(*) from users"):
        q("insert into users values (1, 'ann'), (2, 'bob')")
        q("select setval('users_id_seq', 2)")

@case(BASE, "select count(*) = 1 from orders")
def c_rich_schema():
    lock()
    if not one("select 1 from done"):
        q("begin")
        q("""create extension pgcrypto; create extension citext; create role reader; create schema shop authorization app;
        create table orders (id bigint generated always as identity, day int, who citext, mood mood, hash text, primary key (id, day)) partition by range (day);
        create table orders1 partition of orders default; create table line (id bigint, day int, foreign key (id, day) references orders);
        alter table orders enable row level security; create policy own on orders to reader using (who = current_user::text);
        insert into orders (day, who, mood, hash) values (1, 'Ann', 'ok', crypt('x', gen_salt('bf', 4))); insert into line select id, day from orders;
        insert into done values ('1'); refresh materialized view m; set local role app; create table shop.x (id serial)""")
        q("commit")

def tenant(is_right):
    lock()
    if is_new := not one("select 1 from pg_database where datname = 'tenant'"):
        q("create database tenant")
    if is_new or is_right:
        q("create table if not exists t (a int)", db="tenant")

has_table = lambda: one("select to_regclass('t')", db="tenant")
case("select 1", has_table, name="c_databases")(lambda: tenant(True))
case("select 1", has_table, name="w_databases")(lambda: tenant(False))

# --- Redis

jobs = lambda db=0: r("RPUSH", "jobs", *PEOPLE, db=db)

@case(jobs, lambda: r("GET", "usage:month") == "2", "r")
def w_ttl_counter():
    while job := r("LINDEX", "jobs", 0):
        multi(("INCR", "usage:month"), ("EXPIRE", "usage:month", 90 * 86400))
        r("LREM", "jobs", 1, job)


@case(lambda: (q("create table item (price int); insert into item values (1)"), r("SET", "cache:price", 1, "EX", 86400)),
      lambda: not r("EXISTS", "cache:price"), "pr")
def w_stale_cache():
    if one("update item set price = 2 where price = 1 returning 1"):
        r("DEL", "cache:price")

@case(lambda: 0, lambda: r("TTL", "rate:ann") > 0, "r")
def w_incr_expire():
    if r("INCR", "rate:ann") == 1:
        r("EXPIRE", "rate:ann", 3600)

@case(lambda: jobs(3), lambda: r("SCARD", "done", db=3) == 2, "r")
def w_other_db():
    while job := r("LPOP", "jobs", db=3):
        r("SADD", "done", job, db=3)

@case(lambda: jobs(3), lambda: r("SCARD", "done", db=3) == 2, "r")
def c_other_db_pipeline():
    while job := r("LINDEX", "jobs", 0, db=3):
        multi(("SADD", "done", job), ("ZADD", "seen", time.time(), job), ("PFADD", "people", job), ("LREM", "jobs", 1, job), db=3, atomic=False)

stream = lambda: (r("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM"), [r("XADD", "s", "*", "name", it) for it in PEOPLE])

def consume(*starts):
    for start in starts:
        for _, entries in r("XREADGROUP", "GROUP", "g", "me", "STREAMS", "s", start):
            for key, fields in entries:
                r("SADD", "done", fields["name"])
                r("XACK", "s", "g", key)

case(stream, lambda: r("SCARD", "done") == 2, "r", name="c_stream")(lambda: consume("0", ">"))
case(stream, lambda: r("SCARD", "done") == 2, "r", name="w_stream")(lambda: consume(">"))

@case(jobs, lambda: r("LRANGE", "feed", 0, -1) == PEOPLE, "r", "--faults overlap")
def w_list_order():
    while job := r("LPOP", "jobs"):
        r("RPUSH", "feed", job)

REGISTER = "if redis.call('HSETNX', KEYS[1], ARGV[1], ARGV[2]) == 1 then redis.call('HSET', KEYS[2], 'name', ARGV[1]) end"

def register(new_id):
    for name in PEOPLE:
        if not r("HEXISTS", "ids", name):
            key = new_id()
            r("EVAL", REGISTER, 2, "ids", f"user:{key}", name, key)

registered = lambda: len(r("KEYS", "user:*")) == 2 and all(r("HGET", "user:" + r("HGET", "ids", it), "name") == it for it in PEOPLE)
case(lambda: 0, registered, "r", name="c_incr_id")(lambda: register(lambda: r("INCR", "next_id")))
case(lambda: 0, registered, "r", name="c_cuid_keys")(lambda: register(cuid))

@case(USERS, lambda: len(r("KEYS", "user:*")) == 2, "pr")
def c_serial_in_key():
    for name in PEOPLE:
        q("insert into users (name) values (%s) on conflict do nothing", name)
    for key, name in q("select id, name from users"):
        r("HSET", f"user:{key}", "name", name)

# --- Commands that a second run changes

BANK = "create table account (cents int); insert into account values (20); create table done (name text)"
ONCE = "select cents = 2000 from account"

@case(BANK, ONCE)
def w_one_commit():
    q("update account set cents = cents * 100")

@case(BANK, ONCE)
def w_guard_typo():
    q("begin")
    if not one("select 1 from done where name = '001_cents'"):
        q("update account set cents = cents * 100")
        q("insert into done values ('001_cents.sql')")
    q("commit")

@case("create table item (name text primary key, price int, updated_at timestamptz)", "select sum(price) = 10 from item")
def c_upsert():
    for name in PEOPLE:
        q("insert into item values (%s, 5) on conflict (name) do update set price = excluded.price, updated_at = now()", name)

QUEUE = "create table job (n int, runs int default 0); insert into job select generate_series(1, 4)"
TAKE = "update job set runs = runs + 1 where n = (select n from job where runs = 0 order by n limit 1 for update skip locked) returning n"

@case(QUEUE, "select max(runs) = 1 and sum(runs) >= 2 from job")
def c_batch_limit():
    for _ in range(2):
        q(TAKE)

@case(QUEUE, "select bool_and(runs = 1) from job")
def c_skip_locked():
    while q(TAKE):
        pass


@case("create table migrations (migration text, batch int)", "select count(*) = 2 from migrations")
def c_batch_number():
    lock()
    batch = one("select coalesce(max(batch), 0) + 1 from migrations")
    for name in PEOPLE:
        if not one("select 1 from migrations where migration = %s", name):
            q(f"create table {name} (a int); insert into migrations values (%s, %s)", name, batch)

@case("create table price (name text primary key)", "select count(*) = 1 from price")
def c_swap():
    lock()
    q("drop table if exists fresh; create table fresh (like price including all)")
    q("insert into fresh values ('tea')")
    q("drop table price; alter table fresh rename to price")

@case("create table trial (name text unique, variant bool)", "select count(*) = 2 from trial")
def c_random_choice():
    for name in PEOPLE:
        q("insert into trial values (%s, random() < 0.5) on conflict do nothing", name)

# --- Overlap

def migrate():
    q("update account set cents = cents * 100")
    q("insert into done values ('cents')")

@case(BANK, ONCE)
def w_check_then_try_lock():
    if not one("select 1 from done") and one("select pg_try_advisory_lock(1)"):
        q("begin"), migrate(), q("commit")

@case(BANK, ONCE)
def w_check_then_lock():
    if not one("select 1 from done"):
        lock(), q("begin"), migrate(), q("commit")

@case(BANK, ONCE)
def c_polls_for_lock():
    while not one("select pg_try_advisory_lock(1)"):
        time.sleep(0.2)
    if not one("select 1 from done"):
        q("begin"), migrate(), q("commit")


@case(BANK, ONCE)
def w_stall():
    # Stands for a busy machine: a copy is slow while another one runs.
    q("set application_name = 'app'")
    if one("select count(*) from pg_stat_activity where application_name = 'app'") > 1:
        time.sleep(4)
    if not one("select 1 from done"):
        q("begin"), migrate(), q("commit")

@case(BANK, ONCE)
def w_commit_in_one_request():
    q("""do $$ begin if not exists (select from done) then
         update account set cents = cents * 100; perform pg_sleep(0.1); insert into done values ('cents'); end if; end $$""")

@case("create table role (name text)", "select count(*) = 1 from role")
def w_where_not_exists():
    q("insert into role select 'admin' where not exists (select from role)")


if len(sys.argv) == 1:
    ENGINES = {"p": "--engine postgres --env DATABASE_URL", "r": "--engine redis --env REDIS_URL"}
    for name, program in ALL.items():
        print(name, *(ENGINES[it] for it in program["on"]), program["flags"])
else:
    step = ALL[sys.argv[1]][sys.argv[2]]
    result = one(step) if isinstance(step, str) else step()
    sys.exit(sys.argv[2] == "check" and not result)
