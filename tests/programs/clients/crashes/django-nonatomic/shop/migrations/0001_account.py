# ruff: noqa: RUF012
from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel(
            "Account",
            [
                ("id", models.AutoField(primary_key=True)),
                ("name", models.TextField()),
                ("balance", models.IntegerField()),
            ],
        ),
        migrations.RunSQL(
            "INSERT INTO shop_account (name, balance) VALUES ('ann', 1), ('bob', 2)"
        ),
    ]
