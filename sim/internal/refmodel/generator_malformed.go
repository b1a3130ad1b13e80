package refmodel

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// MalformedFilters break the grammar or the limits of docs/guides/subscriptions.md, each in one way.
var MalformedFilters = []string{" ", "\xff", "attributes", "attributes.", "attributes.a", `attributes.a = "x"`,
	"attributes.a == 1", `attributes.a == "x`, `attributes.a == "\q"`, `attributes.a == "\ud800"`, "attributes[a]",
	`attributes.a.matches("x")`, `attributes.a in ["x"`, `attributes.a < "x"`, `has(attributes.a.contains("x"))`,
	"true & true", "true true", `true "x"`, "(true", "true ||", `key == "x"`, "#",
	strings.Repeat("!", 33) + "true", strings.Repeat("(", 33) + "true" + strings.Repeat(")", 33),
	"true" + strings.Repeat(" ", 4093)}

// MalformedBatches returns damaged encodings of a message. Each field that describes the batch's structure is
// wrong in one of them, with a valid checksum.
func MalformedBatches(s *random.Stream, m batch.Message) (batches [][]byte) {
	const checksum, size, version, flags, count, rawSize = 32, 36, 40, 42, 44, 76
	const length, body = batch.HeaderSize + 4, batch.HeaderSize + batch.TableEntry
	valid := batch.Encode([]batch.Message{m}, batch.Options{})
	for _, at := range []int{size, version, flags, count, rawSize, rawSize + 3, length, body + 8, len(valid) - 2} {
		b := slices.Clone(valid)
		b[at] ^= random.Pick[byte](s, 0x10, 0x40)
		binary.LittleEndian.PutUint32(b[checksum:], crc32.Checksum(b[size:], crc32.MakeTable(crc32.Castagnoli)))
		batches = append(batches, b)
	}
	flipped := slices.Clone(valid)
	flipped[checksum+s.IntN(len(valid)-checksum)] ^= 1
	return append(batches, flipped, valid[:s.IntN(len(valid))], slices.Concat(valid, valid))
}
