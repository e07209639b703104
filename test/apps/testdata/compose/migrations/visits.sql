CREATE TABLE IF NOT EXISTS visits (guest text);
CREATE TABLE IF NOT EXISTS migrations (at timestamptz DEFAULT now());
INSERT INTO migrations DEFAULT VALUES;
