"""One test has no retries. The other tests a retry that also repeats a commit that went through."""

import time
import uuid

from django.contrib.auth.models import Group
from django.db import InterfaceError, OperationalError, connection, transaction
from django.test import TestCase, TransactionTestCase


def open_team():
    for _ in range(100):
        try:
            with transaction.atomic():
                Group.objects.create(name=uuid.uuid4().hex)
            return
        except (InterfaceError, OperationalError):
            connection.close()
            time.sleep(0.1)


class Plain(TestCase):
    def test_no_team_at_first(self):
        self.assertFalse(Group.objects.exists())


class Retries(TransactionTestCase):
    def test_team_opens_once(self):
        open_team()
        self.assertEqual(Group.objects.count(), 1, "opened twice")
