package diagnosis

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/tapedeck/tapedeck/core/model"
)

// formatDuration rounds a duration down to the unit that a person would say.
func formatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Second:
		return fmt.Sprintf("%dms", d/time.Millisecond)
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 2*day:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return fmt.Sprintf("%dd", d/day)
}

// formatMessages returns a count with its noun.
func formatMessages(n uint64) string {
	if n == 1 {
		return "1 message"
	}
	return fmt.Sprintf("%d messages", n)
}

func formatBound(n uint64, atMost bool) string {
	if atMost {
		return "at most " + formatMessages(n)
	}
	return formatMessages(n)
}

// formatBacklog returns a count of unacknowledged offsets, which need not all have a message for the subscription.
func (s *subject) formatBacklog(n uint64) string { return formatBound(n, s.MayOvercount) }

func formatRate(perSecond float64) string {
	if perSecond >= 10 || perSecond == 0 {
		return strconv.FormatFloat(perSecond, 'f', 0, 64)
	}
	return strconv.FormatFloat(perSecond, 'g', 2, 64)
}

// others mentions the rest of count partitions with the same finding.
func others(count int) string {
	switch {
	case count <= 1:
		return ""
	case count == 2:
		return " (as is the case in 1 more partition)"
	}
	return fmt.Sprintf(" (as is the case in %d more partitions)", count-1)
}

func on(member model.MemberID) string {
	if member == "" {
		return ""
	}
	return " on " + string(member)
}

// oneLine keeps a user's text from breaking the line or controlling a terminal.
func oneLine(text string) string {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) }
	return strings.Join(strings.FieldsFunc(text, isSeparator), " ")
}

// groupArgument returns a group's name, or a placeholder if a shell would not take it literally.
func groupArgument(name string) string {
	isSpecial := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-", r)
	}
	if name == "" || name[0] == '-' || strings.ContainsFunc(name, isSpecial) {
		return "GROUP"
	}
	return name
}

func sentence(text string) string {
	if strings.HasSuffix(text, ".") {
		return text
	}
	return text + "."
}
