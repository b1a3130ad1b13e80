package cli

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

// The code in input*.go parses the values and text files that users pass to tapedeck and
// tapedeck-sim, so that every command accepts the same forms.

const day = 24 * time.Hour

// MaxDuration is the longest duration that ParseDuration accepts, about 274 years.
const MaxDuration = 100_000 * day

const decimal = `(\d+\.?\d*|\.\d+)`

var (
	durationTerm = regexp.MustCompile(`^` + decimal + `\s*(\pL+)\s*`)
	yearFirst    = regexp.MustCompile(`^(\d{4})[/.](\d\d?)[/.](\d)`)
	sizeForm     = regexp.MustCompile(`^` + decimal + `\s*(?:([kmgtp])(i?))?b?$`)
)

// durationUnit returns the length of a unit, or 0 if the name is unknown.
func durationUnit(name string) time.Duration {
	if name == "M" {
		return 0 // months or minutes
	}
	switch strings.ToLower(name) {
	case "ns":
		return time.Nanosecond
	case "us", "µs", "μs":
		return time.Microsecond
	case "ms":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return day
	case "w", "week", "weeks":
		return 7 * day
	}
	return 0
}

// scale multiplies a number that matches decimal by unit, and rounds down.
func scale(number string, unit int64) *big.Int {
	r, _ := new(big.Rat).SetString(number)
	r.Mul(r, big.NewRat(unit, 1))
	return new(big.Int).Quo(r.Num(), r.Denom())
}

// ParseDuration extends time.ParseDuration with days, weeks, spaces and unit words:
// 1.5d, 1w2d, "7 days". A day is always 24 hours.
func ParseDuration(text string) (time.Duration, error) {
	rest, negative := strings.CutPrefix(strings.TrimSpace(text), "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	if rest == "0" {
		return 0, nil
	}
	total := new(big.Int)
	for more := true; more; more = rest != "" {
		term := durationTerm.FindStringSubmatch(rest)
		if term == nil || durationUnit(term[2]) == 0 {
			return 0, fmt.Errorf("invalid duration %q; use a form such as 500ms, 10s, 5m, 12h, 7d or 1d12h", text)
		}
		total.Add(total, scale(term[1], int64(durationUnit(term[2]))))
		rest = rest[len(term[0]):]
	}
	if total.Cmp(big.NewInt(int64(MaxDuration))) > 0 {
		return 0, fmt.Errorf("duration %q exceeds the maximum of %s", text, FormatDuration(MaxDuration))
	}
	if negative {
		total.Neg(total)
	}
	return time.Duration(total.Int64()), nil
}

// FormatDuration formats d without rounding, in a form that ParseDuration accepts.
func FormatDuration(d time.Duration) string {
	days := ""
	if d >= day {
		if days, d = fmt.Sprintf("%dd", d/day), d%day; d == 0 {
			return days
		}
	}
	text := d.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return days + text
}

// ParseSize parses a number of bytes, ignoring case. G and GB are powers of 1000; Gi and
// GiB are powers of 1024. Commas are rejected, because 1,500MB is ambiguous.
func ParseSize(text string) (uint64, error) {
	m := sizeForm.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if m == nil || m[2] == "" && strings.Contains(m[1], ".") {
		return 0, fmt.Errorf("invalid size %q; use a form such as 256MiB or 1GB", text)
	}
	unit, base := int64(1), int64(1000)
	if m[3] == "i" {
		base = 1024
	}
	for range strings.Index(" kmgtp", m[2]) {
		unit *= base
	}
	n := scale(m[1], unit)
	// Zero usually means no limit, so a fraction must not round down to it.
	if n.Cmp(big.NewInt(1<<62)) > 0 || n.Sign() == 0 && strings.Trim(m[1], "0.") != "" {
		return 0, fmt.Errorf("size %q is out of range", text)
	}
	return n.Uint64(), nil
}

// ParseTime parses "now", a duration before now (1h, -1h, now-1h, "1h ago"), or an ISO 8601
// date with an optional time and zone. Without a zone it uses the location of now. Zone
// abbreviations other than UTC and GMT are ambiguous and are rejected. A date can also have
// slashes or dots, but it must begin with the year, because 01/02/2026 is ambiguous too.
func ParseTime(text string, now time.Time) (time.Time, bool) {
	text = strings.TrimSpace(text)
	if strings.EqualFold(text, "now") {
		return now, true
	}
	relative := strings.TrimSuffix(strings.TrimPrefix(text, "now-"), " ago")
	if d, err := ParseDuration(relative); err == nil {
		return now.Add(-d.Abs()), d != 0 && !strings.HasPrefix(relative, "+")
	}
	text = yearFirst.ReplaceAllString(text, "$1-$2-$3")
	text = strings.NewReplacer("UTC", "Z", "GMT", "Z", "T", " ").Replace(strings.ToUpper(text))
	for _, clock := range []string{" 15:04:05", " 15:04", ""} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07"} {
			if clock == "" && zone != "" && !strings.HasSuffix(text, "Z") {
				continue // 2026-12-24-10:00 is more likely a time than an offset
			}
			if t, err := time.ParseInLocation("2006-1-2"+clock+zone, text, now.Location()); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}

// FormatTime formats t with its zone, followed by the UTC time if that differs.
func FormatTime(t time.Time) string {
	const layout = "2006-01-02 15:04:05.999"
	utc := t.UTC().Format(layout) + " UTC"
	if _, offset := t.Zone(); offset == 0 {
		return utc
	}
	return fmt.Sprintf("%s (%s)", t.Format(layout+" -07:00"), utc)
}
