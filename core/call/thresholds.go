package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// These are all thresholds of a diagnosis, and of the measurements for it. Package core/diagnosis has the rule.
const (
	// NoticeAfter outlasts an election, a reconnection and a consumer's start. Nothing shorter is mentioned.
	NoticeAfter = 10 * time.Second
	// RateWindow is the least time that a rate or a share covers. Clients collect acks and commits for seconds.
	RateWindow = 30 * time.Second
	// AlarmAfter outlasts a deploy, a rebalance and a short burst. A shorter stuck_after replaces it.
	AlarmAfter = time.Minute
	// StuckAfter is the longest job, unless a subscription sets another. Kafka's clients allow as much between two polls.
	StuckAfter = model.DefaultStuckAfter
	// LongWindow is how far back counts go. It shows a deficit or a failure of one message a minute, and outlasts the
	// five minutes that Kubernetes waits before it restarts a container.
	LongWindow = 10 * time.Minute
	// MaxExcuse is how long anything excuses a message: a pause or retries without an end, or other work that comes
	// first. A loss is an alarm for as long, so that somebody sees it.
	MaxExcuse = time.Hour

	// Repeated failures are no coincidence, whether of one message or of different ones in a row.
	Repeated = 3
	// MinMessages make a share or a growth more than chance.
	MinMessages = 10

	// MaxFailedPercent of the deliveries is high, because retries cure most failures.
	MaxFailedPercent = 50
	// MaxGivenUpPercent of the finished messages is low, because each needs a person.
	MaxGivenUpPercent = 5
)
