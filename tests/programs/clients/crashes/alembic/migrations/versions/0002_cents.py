"""Add the price in cents."""

import sqlalchemy as sa
from alembic import op

revision = "0002"
down_revision = "0001"


def upgrade():
    op.add_column("products", sa.Column("cents", sa.Integer))
