# ruff: noqa: RUF012
from django.db import migrations


def cents(apps, editor):
    for account in apps.get_model("shop", "Account").objects.order_by("id"):
        account.balance *= 100
        account.save()
        apps.get_model("shop", "Entry").objects.create(
            account=account, amount=account.balance
        )


class Migration(migrations.Migration):
    atomic = False
    dependencies = [("shop", "0002_entry")]
    operations = [migrations.RunPython(cents)]
