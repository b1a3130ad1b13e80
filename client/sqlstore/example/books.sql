CREATE TABLE ledger (customer TEXT, line BIGINT, order_id TEXT, cents BIGINT, PRIMARY KEY (customer, line));
