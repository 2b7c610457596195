# A shop on SQLAlchemy 2 and psycopg 3. `shop_sqlalchemy.py CASE wrong|right` runs one case against DATABASE_URL, with
# or without its mistake (see mistakes.toml). A case writes rows under a fresh id through the engine's pool and reads
# them back. It exits 1 if they are wrong.
import os
import sys
import time
import uuid

from sqlalchemy import create_engine, func, make_url, select
from sqlalchemy.dialects.postgresql import insert
from sqlalchemy.exc import OperationalError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

RUN = uuid.uuid4().hex


class Base(DeclarativeBase):
    pass


class Entry(Base):
    __tablename__ = "alchemy_entries"
    run: Mapped[str] = mapped_column(primary_key=True)
    account: Mapped[str] = mapped_column(primary_key=True)
    amount: Mapped[int]


def retry(engine, work, attempts=100, pause=0.2):
    for left in reversed(range(attempts)):
        try:
            with Session(engine) as session:
                return work(session)
        except OperationalError:
            if not left:
                raise
            time.sleep(pause)


def create_tables(session):
    # The lock makes a second attempt wait for a first that the server is still committing.
    session.execute(select(func.pg_advisory_xact_lock(2)))
    Base.metadata.create_all(session.connection())
    session.commit()


def book(session, account, amount):
    # The key makes it safe to book again.
    session.execute(insert(Entry).values(run=RUN, account=account, amount=amount).on_conflict_do_nothing())


def expect(engine, wanted):
    query = select(Entry.account, Entry.amount).where(Entry.run == RUN)
    found = retry(engine, lambda session: dict(session.execute(query).all()))
    if found != wanted:
        sys.exit(f"entries: expected {wanted}, found {found}")


def commit_as_rollback(engine, wrong):
    def charge(session):
        book(session, "customer", -30)
        try:
            session.commit()
        except OperationalError:
            if wrong:
                return "declined"
            raise  # The outcome is unknown, and another attempt settles it.
        return "paid"

    receipt = retry(engine, charge)
    expect(engine, {"customer": -30} if receipt == "paid" else {})


def dead_transaction(engine, wrong):
    entries = {"customer": -30, "shop": 25, "tax": 5}

    def transfer(session):
        for account, amount in entries.items():
            try:
                book(session, account, amount)
            except OperationalError:
                if not wrong:
                    raise
                # This silences "Can't reconnect until invalid transaction is rolled back", but earlier rows are gone.
                session.rollback()
                book(session, account, amount)
        session.commit()

    retry(engine, transfer)
    expect(engine, entries)


def hasty_retry(engine, wrong):
    def refund(session):
        book(session, "customer", 30)
        session.commit()

    if wrong:
        retry(engine, refund, attempts=3, pause=0)
    else:
        retry(engine, refund)
    expect(engine, {"customer": 30})


CASES = {"commit-as-rollback": commit_as_rollback, "dead-transaction": dead_transaction, "hasty-retry": hasty_retry}


def main():
    if len(sys.argv) != 3 or sys.argv[1] not in CASES or sys.argv[2] not in ("wrong", "right"):
        print(f"usage: shop_sqlalchemy.py {'|'.join(CASES)} wrong|right", file=sys.stderr)
        sys.exit(2)
    engine = create_engine(make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg"))
    try:
        retry(engine, create_tables)
        CASES[sys.argv[1]](engine, sys.argv[2] == "wrong")
    except OperationalError as error:
        sys.exit(f"gave up: {str(error).splitlines()[0]}")
    finally:
        engine.dispose()


if __name__ == "__main__":
    main()
