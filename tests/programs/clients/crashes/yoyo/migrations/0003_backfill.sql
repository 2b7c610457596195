-- depends: 0002_ledger
INSERT INTO ledger (account_id, amount) SELECT id, balance FROM accounts ORDER BY id;
