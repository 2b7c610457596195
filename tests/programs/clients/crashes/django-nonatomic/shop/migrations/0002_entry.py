# ruff: noqa: RUF012
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("shop", "0001_account")]
    operations = [
        migrations.CreateModel(
            "Entry",
            [
                ("id", models.AutoField(primary_key=True)),
                ("created", models.DateTimeField(auto_now_add=True)),
                ("account", models.ForeignKey("Account", models.CASCADE)),
                ("amount", models.IntegerField()),
            ],
        )
    ]
