package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// Schedule stores messages that are appended to their topic when they are due. It stores all or
// none. A producer's sequence counts the topic's scheduled messages, whatever their partitions.
type Schedule struct {
	Topic    string
	Messages []ScheduledMessage
	Producer model.ProducerID // 0: none
	Epoch    model.Epoch
	Sequence model.Sequence
	Start    bool
}

// ScheduleResult has the ID and the due time of each message. A duplicate has no time for a delay.
type ScheduleResult struct {
	IDs       []string
	Times     []model.Wall
	Duplicate bool
	// Repeated marks the messages that were dropped for their message ID, if any was. Such a message has the ID of
	// the first one, and no time.
	Repeated []bool
}

// ListScheduled reads a page of a topic's pending messages.
type ListScheduled struct {
	Topic       string
	From        model.Offset // Next of the previous page
	MaxMessages uint32       // 0: 1,000
}

// ListScheduledResult is a page, which can be empty although more follow.
type ListScheduledResult struct {
	Messages []ScheduledMessage
	Next     model.Offset // 0: this is the last page
	Pending  uint64
	Problem  string // why due messages are not released, if they are not
	// Lost counts the pending messages that are in lost objects. LostIDs has the first of them, up to the
	// size of a page. Only the first page has both.
	Lost    uint64
	LostIDs []string
}

// ScheduledMessage is a pending message.
type ScheduledMessage struct {
	batch.Message
	ID           string // not in a Schedule
	Due          model.Wall
	Delay        time.Duration // in a Schedule, if Due is 0
	HasPartition bool
	Partition    model.Partition
}

// CancelScheduled deletes pending messages.
type CancelScheduled struct {
	Topic string
	IDs   []string
}

// CancelScheduledResult lists the messages that were pending. They will never be released.
type CancelScheduledResult struct{ Canceled []string }

func (c *Schedule) client() *row        { return rowOf(c) }
func (c *ListScheduled) client() *row   { return rowOf(c) }
func (c *CancelScheduled) client() *row { return rowOf(c) }
