package expiry

import (
	"cmp"
	"slices"
	"time"
)

const (
	minLifetime = 7 * 24 * time.Hour
	maxPeriod   = 21 * 24 * time.Hour
	// maxNotices bounds the notices of one Kind, and so the series of the metric.
	maxNotices = 20
)

// period returns for how long before its expiry something with this lifetime is reported; 0 means not at all.
func period(lifetime time.Duration) time.Duration {
	if lifetime < minLifetime {
		return 0
	}
	return min(lifetime/4, maxPeriod)
}

// IsNear reports whether something with this lifetime and so much time left is in its notice period.
func IsNear(lifetime, left time.Duration) bool { return left > 0 && left <= period(lifetime) }

// Kind is the value of the metric's label.
type Kind string

// Kinds, and what their notices are named after.
const (
	Token             Kind = "token"              // the principal
	ClientCertificate Kind = "client_certificate" // the common name
	ClientCA          Kind = "client_ca"          // the common name
	Subscription      Kind = "subscription"       // TOPIC/NAME
)

// Notice says that something expires soon.
type Notice struct {
	Name string
	Left time.Duration
}

// Notices are the most urgent notices of one Kind, soonest first, with one for each name.
type Notices []Notice

// Add inserts a notice, unless there is an earlier one with its name or there are maxNotices earlier ones.
func (list *Notices) Add(name string, left time.Duration) {
	if i := slices.IndexFunc(*list, func(n Notice) bool { return n.Name == name }); i >= 0 {
		left = min(left, (*list)[i].Left)
		*list = slices.Delete(*list, i, i+1)
	}
	notice := Notice{Name: name, Left: left}
	i, _ := slices.BinarySearchFunc(*list, notice, func(a, b Notice) int {
		return cmp.Or(cmp.Compare(a.Left, b.Left), cmp.Compare(a.Name, b.Name))
	})
	*list = slices.Insert(*list, i, notice)
	*list = (*list)[:min(len(*list), maxNotices)]
}
