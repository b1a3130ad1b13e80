package cli

import (
	"fmt"
	"strings"
	"time"
)

// ZoneWarning returns why ParseTime may not read a text as the user meant it, or "".
// now must be in the local zone, and tz is the value of the environment variable TZ.
func ZoneWarning(text string, now time.Time, tz string) string {
	// In UTC every clock reading exists, so this result shows the reading as it was typed.
	typed, ok := ParseTime(text, now.UTC())
	elsewhere, _ := ParseTime(text, now.In(time.FixedZone("", 1)))
	usesLocalZone := ok && !typed.Equal(elsewhere)
	if !usesLocalZone {
		return ""
	}

	// Go silently uses UTC if it cannot load the zone that TZ names.
	name := strings.TrimPrefix(tz, ":")
	asksForUTC := name == "" || name == "UTC"
	if !asksForUTC && now.Location().String() == "UTC" {
		return fmt.Sprintf("TZ=%q is not a known time zone, so the time is read as UTC; use a name such as Europe/Berlin", tz)
	}

	local, _ := ParseTime(text, now)
	if reading := typed.Format(time.DateTime); local.Format(time.DateTime) != reading {
		return fmt.Sprintf("%s does not exist in the local time zone, because the clocks skip it", reading)
	}
	return ""
}
