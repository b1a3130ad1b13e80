package model

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

const maxGroupNameBytes = 255

// ValidateGroupName checks the name of a Kafka consumer group.
func ValidateGroupName(field, name string) *Error {
	if name == "" || len(name) > maxGroupNameBytes || !utf8.ValidString(name) ||
		strings.ContainsFunc(name, unicode.IsControl) {
		return Invalid(field, "must have 1 to %d bytes of text without control characters", maxGroupNameBytes)
	}
	return nil
}
