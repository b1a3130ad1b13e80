package cli

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"pgregory.net/rapid"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "1w": 7 * day, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "1h1d": 25 * time.Hour,
		"7 days": 7 * day, " 30D ": 30 * day, "1h 30min": 90 * time.Minute, "-1d": -day, ".5s": time.Second / 2,
		"010s": 10 * time.Second, "1.s": time.Second,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", "d", "10", "1M", "1y", "1,5d", "1d-1h", "1h30", "1000000d", "forever"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q was accepted as %v", text, got)
		}
	}
}

func TestDurationRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := time.Duration(rapid.Int64Range(-int64(MaxDuration), int64(MaxDuration)).Draw(t, "d"))
		for _, text := range []string{d.String(), FormatDuration(d)} {
			if got, err := ParseDuration(text); err != nil || got != d {
				t.Fatalf("%q: got %v, %v; want %v", text, got, err, d)
			}
		}
	})
}

func TestParseSize(t *testing.T) {
	for text, want := range map[string]uint64{
		"0": 0, "4096": 4096, "17B": 17, "10gb": 10e9, "10G": 10e9, "10Gi": 10 << 30, "1.5GiB": 3 << 29,
		"3 KiB": 3 << 10, "256mib": 256 << 20, "1.1kB": 1100,
	} {
		if got, err := ParseSize(text); err != nil || got != want {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MiB", "-1", "1.000", "1,5GB", "0.0001k", "1iB", "9999999999TiB", "5 bananas"} {
		if got, err := ParseSize(text); err == nil {
			t.Errorf("%q was accepted as %d", text, got)
		}
	}
}

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 12, 24, 11, 0, 0, 0, time.FixedZone("CET", 3600))
	for want, texts := range map[string][]string{
		"2026-12-24 11:00:00 +01:00 (2026-12-24 10:00:00 UTC)": {"now", "NOW"},
		"2026-12-24 10:00:00 +01:00 (2026-12-24 09:00:00 UTC)": {
			"1h", "-1h", "now-1h", "1 hour ago", "2026-12-24 10:00", "2026-12-24T10:00:00", "2026-12-24 10:00:00 +01:00",
			"2026-12-24T10:00+0100", "2026-12-24 10:00:00+01",
		},
		"2026-12-24 00:00:00 +01:00 (2026-12-23 23:00:00 UTC)": {"2026-12-24", "2026/12/24", "2026.12.24"},
		"2026-01-02 10:00:00 +01:00 (2026-01-02 09:00:00 UTC)": {"2026/1/2 10:00", "2026-1-2 10:00"},

		"2026-12-24 10:00:00 UTC":    {"2026-12-24T10:00Z", "2026-12-24t10:00:00z", "2026-12-24 10:00 UTC"},
		"2026-12-24 10:00:00.25 UTC": {"2026-12-24T10:00:00.250Z", "2026-12-24 10:00:00,250 GMT"},
	} {
		for _, text := range texts {
			if got, ok := ParseTime(text, now); !ok || FormatTime(got) != want {
				t.Errorf("%q: got %s, %v; want %s", text, FormatTime(got), ok, want)
			}
		}
	}
	for _, text := range []string{
		"", "0", "17", "0:17", "+1h", "01/02/2026", "2026-02-30", "2026-12-24 10:00 CST", "2026-12-24-10:00",
		"2026/12", "2026/13/01", "24.12.2026",
	} {
		if got, ok := ParseTime(text, now); ok {
			t.Errorf("%q was accepted as %v", text, got)
		}
	}
}

func TestReadAll(t *testing.T) {
	for in, want := range map[string]string{
		"": "", BOM: "", "\xff\xfe": "", "a": "a", BOM + "a\r\nb\r": "a\nb\n", "caf\xe9": "caf\xe9",
		"\xff\xfe\xe9\x00\x3d\xd8\x00\xde\r\x00\n\x00": "é😀\n",
		"\xfe\xff\x00\xe9\xd8\x3d\xde\x00\x00\n":       "é😀\n",
	} {
		for _, r := range []io.Reader{strings.NewReader(in), iotest.OneByteReader(strings.NewReader(in))} {
			if got, err := ReadText(r); err != nil || got != want {
				t.Errorf("%q: got %q, %v; want %q", in, got, err, want)
			}
		}
	}
	for in, want := range map[string]string{
		"\xff\xfea\x00b": "middle of a character", "\xff\xfe\x3d\xd8a\x00": "surrogate", "\xff\xfe\x3d\xd8": "surrogate",
		"\xff\xfe\x00\x00": "UTF-32", "a\x00b\x00c\x00\n\x00": "without a byte order mark", "\x1f\x8b\x08\x00": "gzip",
	} {
		if _, err := ReadText(strings.NewReader(in)); !errors.Is(err, ErrEncoding) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v; want %q", in, err, want)
		}
	}
}

// idleInput stands for a pipe that has no more data yet.
type idleInput struct{ t *testing.T }

func (r idleInput) Read([]byte) (int, error) {
	r.t.Error("waited for input after a complete line")
	return 0, io.EOF
}

func TestTextDoesNotHoldBackALine(t *testing.T) {
	for _, in := range []string{"a\n", BOM + "a\n", "\xff\xfea\x00\n\x00"} {
		r, err := DecodeText(io.MultiReader(strings.NewReader(in), idleInput{t}))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := bufio.NewReader(r).ReadString('\n'); err != nil || got != "a\n" {
			t.Errorf("%q: got %q, %v", in, got, err)
		}
	}
}
