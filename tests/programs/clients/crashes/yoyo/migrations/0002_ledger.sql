-- depends: 0001_accounts
CREATE TABLE ledger (
    id serial PRIMARY KEY, account_id int NOT NULL REFERENCES accounts,
    amount int NOT NULL, created_at timestamptz NOT NULL DEFAULT now());
