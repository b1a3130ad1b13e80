package apptest

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/model"
)

// receipt is the delivery of one stored message to a host.
type receipt struct {
	position
	host   string
	reader string // see exchange.reader
	// requestedAt is when the pull or fetch reached a node, and at is when it ended.
	requestedAt, at time.Duration
}

// receiptsOf returns the messages that an exchange has delivered, in the order of messagesOf.
func receiptsOf(x *exchange) (all []receipt) {
	add := func(partition model.Partition, offset model.Offset) {
		all = append(all, receipt{position: position{topicOf(&x.op), partition, offset}, host: x.client,
			reader: x.reader(), requestedAt: x.start, at: x.end})
	}
	switch {
	case x.op.Pull != nil:
		for _, m := range x.op.Pull.Messages {
			add(m.Partition, m.Offset)
		}
	case x.op.Fetch != nil:
		for _, m := range x.op.Fetch.Messages {
			add(x.op.Fetch.Partition, m.Offset)
		}
	}
	return all
}

// isReadBy reports whether an exchange belongs to the receipt's subscription or consumer group.
func (r *receipt) isReadBy(x *exchange) bool {
	// A client that assigns partitions to itself reveals its group only when it commits.
	commitsOwnFetch := x.group != "" && r.reader == x.client
	return r.topic == topicOf(&x.op) && (r.reader == x.reader() || commitsOwnFetch)
}

func (r *receipt) isCoveredBy(ack *checker.Ack) bool {
	return ack.Partition == r.partition && (ack.Next > r.offset || slices.Contains(ack.Offsets, r.offset))
}

// unacked has the receipts that wait for an ack, by host. It tells the acks of messages from the commits that an
// idle Kafka consumer repeats.
type unacked map[string][]receipt

func (u unacked) add(r receipt) { u[r.host] = append(u[r.host], r) }

// take removes and returns the receipts of an ack's client that the ack covers.
func (u unacked) take(x *exchange) (covered []receipt) {
	u[x.client] = slices.DeleteFunc(u[x.client], func(r receipt) bool {
		isCovered := r.isCoveredBy(x.op.Ack) && r.isReadBy(x)
		if isCovered {
			covered = append(covered, r)
		}
		return isCovered
	})
	return covered
}
