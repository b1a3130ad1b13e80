package loss

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/gaps"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Record is the replicated count of the messages that a subscription or a consumer group has lost.
type Record struct {
	Count  uint64
	AtMost bool       // see call.LostMessages
	LastAt model.Wall // by the log's age clock
}

// Code implements wire.Coder.
func (r *Record) Code(c *wire.Codec) {
	wire.Uint(c, &r.Count)
	c.Bool(&r.AtMost)
	wire.Int(c, &r.LastAt)
}

// Add counts an event.
func (r *Record) Add(e *Event, now model.Wall) {
	r.Count += e.Count
	r.AtMost = r.AtMost || e.AtMost
	r.LastAt = now
}

// Describe returns the record as of a time of the age clock.
func (r Record) Describe(now model.Wall) call.LostMessages {
	if r.Count == 0 {
		return call.LostMessages{}
	}
	return call.LostMessages{Count: r.Count, AtMost: r.AtMost, LastAgo: max(0, time.Duration(now-r.LastAt))}
}

// Event is the loss of Count messages among the offsets [From, To) of a partition.
type Event struct {
	Reader    string // such as "subscription orders/billing"
	Topic     model.TopicID
	Partition model.Partition
	From, To  model.Offset
	Count     uint64
	AtMost    bool
}

// Warning returns the event's line in the log.
func (e *Event) Warning(catalog call.Catalog) string {
	topic, bound := "a deleted topic", ""
	if t, exists := catalog.TopicByID(e.Topic); exists {
		topic = t.Name
	}
	if e.AtMost {
		bound = "at most "
	}
	return fmt.Sprintf("%s has lost messages: retention deleted %s%d unacknowledged ones from partition %d of %s, "+
		"at offsets %d to %d", e.Reader, bound, e.Count, e.Partition, topic, e.From, e.To-1)
}

// MayHaveGap reports whether a recovery may have skipped some of the offsets [from, to).
func MayHaveGap(from, to model.Offset) bool { return from/gaps.Unit != to/gaps.Unit }
