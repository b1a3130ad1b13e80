package model

import (
	"strconv"
)

// This file derives the message IDs of the Google Pub/Sub API, for pulls and for push requests.

// MessageID returns a decimal number that is unique within a topic. It is never 0, which
// programs may take for a missing ID.
func MessageID(partition Partition, offset Offset) string {
	const offsetDigits = 100_000_000_000_000
	return strconv.FormatUint((uint64(partition)+1)*offsetDigits+uint64(offset), 10)
}
