package cli

import (
	"fmt"
	"regexp"
)

// ByteSize is a flag such as 256MiB, 1GB or 4096.
type ByteSize uint64

// UnmarshalText implements encoding.TextUnmarshaler.
func (b *ByteSize) UnmarshalText(text []byte) error {
	n, err := ParseSize(string(text))
	*b = ByteSize(n)
	return err
}

// Size is a number of bytes for people.
func Size(n uint64) string {
	for _, unit := range []struct {
		bytes uint64
		name  string
	}{{1 << 40, "TiB"}, {1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
		if n >= unit.bytes {
			return fmt.Sprintf("%.1f %s", float64(n)/float64(unit.bytes), unit.name)
		}
	}
	return fmt.Sprintf("%d B", n)
}

// Negative matches a value that starts like a negative number.
var Negative = regexp.MustCompile(`^-\.?\d`)
