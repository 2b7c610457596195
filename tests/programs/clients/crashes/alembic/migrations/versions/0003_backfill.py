"""Backfill the price in cents."""

from alembic import op

revision = "0003"
down_revision = "0002"


def upgrade():
    op.execute("UPDATE products SET cents = price * 100")
    op.alter_column("products", "cents", nullable=False)
