"""Apply the migrations, as in yoyo's "Calling Yoyo from Python code"."""

import os
from pathlib import Path

from yoyo import get_backend, read_migrations

url = os.environ["DATABASE_URL"].replace("postgresql://", "postgresql+psycopg://", 1)
backend = get_backend(url)
migrations = read_migrations(str(Path(__file__).parent / "migrations"))
with backend.lock():
    backend.apply_migrations(backend.to_apply(migrations))
