package diagnosis

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// Throttle is the last read that a quota has delayed. Only the node that was called knows it, so it amends a diagnosis.
type Throttle struct {
	Principal string
	Age       time.Duration
}

// Amend explains a backlog with the quota, if that still throttles. It keeps the alarm, which the metrics have too.
func (t Throttle) Amend(d Diagnosis) Diagnosis {
	isAboutSpeed := d.Cause == TooSlow || d.Cause == Behind
	if !isAboutSpeed || t.Age >= call.RateWindow {
		return d
	}
	d.Cause = Limit
	d.Summary = fmt.Sprintf("The consume quota of principal %s throttles reads. %s", oneLine(t.Principal), d.Summary)
	d.Advice = "Raise it with `tapedeck quota set PRINCIPAL --consume-rate RATE`. All consumers of that principal " +
		"on a node share it, so more or faster ones may not help."
	return d
}
