CREATE TABLE accounts (id serial PRIMARY KEY, name text NOT NULL, balance int NOT NULL);
INSERT INTO accounts (name, balance) VALUES ('ada', 10), ('bo', 25), ('cy', 40);
