package sqlstore

import (
	"errors"
	"regexp"
	"strings"
)

// errorClass is what a database's error says about the transaction.
type errorClass uint8

const (
	// classUnknown has no code of the database. After a commit, the outcome is then unknown.
	classUnknown errorClass = iota
	// classConflict is a deadlock or a serialization failure. The same transaction can succeed later.
	classConflict
	// classLockTimeout means that another transaction holds a lock.
	classLockTimeout
	// classUnavailable means that the database can store nothing, although it responds.
	classUnavailable
	// classRefused is any other response of the database.
	classRefused
)

// mysqlError matches the text of go-sql-driver/mysql's errors, which have no method that returns their code.
var mysqlError = regexp.MustCompile(`\bError (\d{4}) \([0-9A-Z]{5}\): `)

// classify knows the errors of pgx, lib/pq, go-sql-driver/mysql and modernc.org/sqlite, also if they are wrapped.
func classify(err error) errorClass {
	if err == nil {
		return classUnknown
	}
	var postgres interface{ SQLState() string }
	if errors.As(err, &postgres) {
		return classifyPostgres(postgres.SQLState())
	}
	if match := mysqlError.FindStringSubmatch(err.Error()); match != nil {
		return classifyMySQL(match[1])
	}
	var sqlite interface{ Code() int }
	if errors.As(err, &sqlite) {
		return classifySQLite(err.Error())
	}
	return classUnknown
}

// classifySQLite reads the text, because errors of other packages also have a method Code.
func classifySQLite(text string) errorClass {
	switch {
	case strings.Contains(text, "database is locked"), strings.Contains(text, "database table is locked"):
		return classConflict
	case strings.Contains(text, "database or disk is full"), strings.Contains(text, "disk I/O error"):
		return classUnavailable
	}
	return classRefused
}

func classifyPostgres(state string) errorClass {
	switch state {
	case "40001", "40P01": // serialization_failure, deadlock_detected
		return classConflict
	case "55P03": // lock_not_available
		return classLockTimeout
	case "53100", "58030": // disk_full, io_error
		return classUnavailable
	case "40003", "08007": // statement_completion_unknown, transaction_resolution_unknown
		return classUnknown
	}
	return classRefused
}

func classifyMySQL(number string) errorClass {
	switch number {
	case "1213", "1020": // ER_LOCK_DEADLOCK; ER_CHECKREAD, with MariaDB's snapshot isolation
		return classConflict
	case "1205": // ER_LOCK_WAIT_TIMEOUT
		return classLockTimeout
	case "1021", "1290", "1836": // ER_DISK_FULL; ER_OPTION_PREVENTS_STATEMENT and ER_READ_ONLY_MODE, in a failover
		return classUnavailable
	case "1180": // ER_ERROR_DURING_COMMIT
		return classUnknown
	}
	return classRefused
}
