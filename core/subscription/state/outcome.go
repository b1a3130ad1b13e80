package state

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/model"
)

// Outcome is what applying a command tells those who wait for it.
type Outcome struct {
	Err        *model.Error
	Generation model.Generation // seek: the one it began
	Moved      []Place          // seek to a snapshot: where it went
	Kept       call.CursorSnapshot
	Skipped    []call.Range          // skip: what lay between old and new cursors
	Acks       [][]call.AckResult    // ack: by ack and item
	Refused    [][]call.RefusedLease // ack: by ack
	Lapses     []*model.Error        // lapse, return: by item
	Ended      []bool                // lapse: by item; that delivery's end was counted before
	Leases     []Leased              // lease: by pull
	WasPaused  bool                  // pause
	Losses     []loss.Event

	Unfinished []DeliveredMessage // seek: see lease.Table.Reset
	Changes    Changes
}

// Changes are the effects of an entry that a replica's notes must follow.
type Changes struct {
	ID        model.SubscriptionID // 0: there are none
	IsDropped bool
	ResumedAt model.Wall
	Seeked    []Place
	Failures  []FailureChange
}

// FailureChange is an entry's effect on one failed message.
type FailureChange struct {
	Place
	UsesAttempt bool
	EndsDelay   bool
	HasNewCause bool
	At          model.Wall // with HasNewCause
}

func (c *Changes) addFailure(id model.SubscriptionID, f FailureChange) {
	c.ID = id
	c.Failures = append(c.Failures, f)
}

// DeliveredMessage names one delivery of a message.
type DeliveredMessage struct {
	Place
	Delivery uint64
}
