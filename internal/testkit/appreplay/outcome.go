package appreplay

import (
	"fmt"
	"strings"
)

// The verdicts on a user's program. They share their exit codes with those of package sim, whose names, such as
// "safety broken", are for the broker's checks.
const (
	TestFailed    = "test failed"
	CommandFailed = "command failed"
	ServiceExited = "service exited"
	TimedOut      = "timed out"
	Interrupted   = "interrupted"
)

// Coverage says how much a run has tested. Its JSON form is part of the report of --json.
type Coverage struct {
	// Faults counts those that took effect, including the kills.
	Faults int `json:"faults"`
	// Published and Delivered count only the messages that a fault has met.
	Published   int `json:"published"`
	Delivered   int `json:"delivered"`
	Redelivered int `json:"redelivered"`
	// Kills are the ends of services by faults, and Exits those without one.
	Kills int `json:"kills"`
	Exits int `json:"exits"`
	// Untested names the services that no fault has affected.
	Untested []string `json:"untested,omitempty"`
	// NotChecked has the checks of the broker, topics and subscriptions that were skipped, each with its reason.
	NotChecked []string `json:"not_checked,omitempty"`
}

// String returns the counts and the untested services.
func (c Coverage) String() string {
	text := fmt.Sprintf("%d published and %d delivered under %d faults, %d redelivered, %d kills, %d exits",
		c.Published, c.Delivered, c.Faults, c.Redelivered, c.Kills, c.Exits)
	if len(c.Untested) > 0 {
		text += "; no fault met the messages of " + strings.Join(c.Untested, ", ")
	}
	return text
}
