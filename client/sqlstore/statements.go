package sqlstore

import (
	"context"
	"strings"

	"github.com/tapedeck/tapedeck/internal/sqldialect"
)

// statements is the SQL of a Store, in the dialect of its database.
type statements struct {
	dialect sqldialect.Dialect

	// The cursor table.
	create, move, read, insert, claim, forget string
	readAll, removeUnused, raise              string

	// The table of applied messages, for key-ordered subscriptions.
	createApplied, insertApplied, readApplied, countApplied    string
	insertIfAbsent, removeApplied, pruneApplied, forgetApplied string
}

// statements detects the dialect at the first call.
func (s *Store) statements(ctx context.Context, q sqldialect.Querier) (*statements, error) {
	if known := s.sql.Load(); known != nil {
		return known, nil
	}
	dialect, err := sqldialect.Detect(ctx, q)
	if err != nil {
		return nil, err
	}
	s.sql.Store(newStatements(dialect, &s.cfg))
	return s.sql.Load(), nil
}

func (c *Config) appliedTable() string { return c.Table + "_applied" }

func newStatements(dialect sqldialect.Dialect, cfg *Config) *statements {
	placeholders := dialect
	if cfg.Numbered && dialect == sqldialect.Other {
		placeholders = sqldialect.PostgreSQL
	}
	nameType, options := "VARCHAR(400)", ""
	if dialect.IsMySQL() {
		// Its text ignores case, and some of its engines have no transactions.
		nameType, options = "VARBINARY(400)", " ENGINE=InnoDB"
	}
	names := strings.NewReplacer("{cursor}", cfg.Table, "{applied}", cfg.appliedTable(), "{name}", nameType)
	bind := func(text string) string { return placeholders.Bind(names.Replace(text)) }
	const row = " WHERE subscription = ? AND part = ?"
	const offsets = " FROM {applied}" + row + " AND message_offset >= ? AND message_offset < ?"
	insertListed := "INSERT INTO {applied} (subscription, part, message_offset) SELECT ?, ?, value FROM " +
		dialect.ListTable()
	return &statements{
		dialect: dialect,
		create: bind(`CREATE TABLE IF NOT EXISTS {cursor} (
	subscription {name} NOT NULL,
	part BIGINT NOT NULL,
	subscription_id BIGINT NOT NULL,
	next_offset BIGINT NOT NULL,
	generation BIGINT NOT NULL,
	PRIMARY KEY (subscription, part)
)` + options),
		move: bind("UPDATE {cursor} SET next_offset = ?, generation = ?" + row +
			" AND subscription_id = ? AND next_offset = ? AND generation <= ?"),
		read: bind("SELECT subscription_id, next_offset, generation FROM {cursor}" + row),
		insert: bind("INSERT INTO {cursor} (subscription, part, subscription_id, next_offset, generation)" +
			" VALUES (?, ?, ?, ?, ?)"),
		claim:   bind("UPDATE {cursor} SET generation = ?" + row + " AND generation < ?"),
		forget:  bind("DELETE FROM {cursor} WHERE subscription = ?"),
		readAll: bind("SELECT part, subscription_id, next_offset, generation FROM {cursor} WHERE subscription = ?"),
		removeUnused: bind("DELETE FROM {cursor} WHERE subscription = ? AND generation = 0" +
			" AND (subscription_id <> ? OR part = ?)"),
		raise: bind("UPDATE {cursor} SET next_offset = ?, generation = 1" + row +
			" AND subscription_id = ? AND next_offset < ?"),

		createApplied: bind(`CREATE TABLE IF NOT EXISTS {applied} (
	subscription {name} NOT NULL,
	part BIGINT NOT NULL,
	message_offset BIGINT NOT NULL,
	PRIMARY KEY (subscription, part, message_offset)
)` + options),
		insertApplied: bind(insertListed),
		insertIfAbsent: bind(insertListed + " WHERE NOT EXISTS (SELECT 1 FROM {applied}" + row +
			" AND message_offset = value)"),
		readApplied:   bind("SELECT message_offset" + offsets + " ORDER BY message_offset"),
		countApplied:  bind("SELECT COUNT(*)" + offsets),
		removeApplied: bind(dialect.DeleteListed("{applied}", "message_offset") + " AND subscription = ? AND part = ?"),
		pruneApplied:  bind("DELETE FROM {applied}" + row + " AND message_offset < ?"),
		forgetApplied: bind("DELETE FROM {applied} WHERE subscription = ?"),
	}
}
