package session

import (
	"math/rand/v2"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Nacks and extensions name their messages one by one. Each kind has a queue with one request under way.

// nackQueue holds the messages to give back.
type nackQueue struct {
	request  task
	queued   []named
	sending  int    // of queued, in the nack under way
	sequence uint64 // of the latest nack
}

func newNackQueue(seed uint64) nackQueue {
	return nackQueue{sequence: rand.New(rand.NewPCG(seed, 0x6e61636b)).Uint64() >> 1}
}

func (q *nackQueue) add(messages ...named) { q.queued = append(q.queued, messages...) }

func (q *nackQueue) isEmpty() bool { return len(q.queued) == 0 }

func (q *nackQueue) readyAt() model.Mono {
	if q.isEmpty() {
		return model.Never
	}
	return q.request.next()
}

// begin returns the messages of a nack that is being sent. A repetition has the same messages and sequence.
func (q *nackQueue) begin(id uint64) []named {
	q.request.id = id
	if q.sending == 0 {
		q.sending = alike(q.queued)
		q.sequence++
	}
	return q.queued[:q.sending]
}

// done removes and returns the messages of the nack under way, unless it is to be repeated.
func (q *nackQueue) done(now model.Mono, b *backoff, err *model.Error, mayGiveUp bool) []named {
	givesUp := mayGiveUp && q.request.failures+1 >= giveUpAfter
	if err != nil && judge(err) != final && !givesUp {
		q.request.failed(now, b, err)
		return nil
	}
	q.request.succeeded()
	sent := q.queued[:q.sending]
	if sent[0].detail.Reject && RejectRefused(err) {
		for i := range sent {
			sent[i].detail.Reject = false
		}
		return nil
	}
	q.queued = q.queued[q.sending:]
	q.sending = 0
	return sent
}

// extendQueue holds the messages for which the driver has asked for more time.
type extendQueue struct {
	request task
	queued  []named
	sending int // of queued, in the request under way
}

// add does nothing if the queue is full. Heartbeats extend the message's lease anyway.
func (q *extendQueue) add(message named) {
	if len(q.queued) < maxNamed {
		q.queued = append(q.queued, message)
	}
}

func (q *extendQueue) readyAt() model.Mono {
	if len(q.queued) == 0 {
		return model.Never
	}
	return q.request.next()
}

// begin returns the messages of a request that is being sent.
func (q *extendQueue) begin(id uint64) []named {
	q.request.id = id
	q.sending = alike(q.queued)
	return q.queued[:q.sending]
}

func (q *extendQueue) done(now model.Mono, b *backoff, err *model.Error) {
	if err != nil && judge(err) != final && q.request.failures+1 < giveUpAfter {
		q.request.failed(now, b, err)
		return
	}
	q.request.succeeded()
	q.queued = q.queued[q.sending:]
	q.sending = 0
}

// alike counts the first of a list that one request can carry.
func alike(list []named) (n int) {
	for n < len(list) && n < maxNamed && list[n].generation == list[0].generation && list[n].wait == list[0].wait &&
		list[n].detail == list[0].detail && list[n].unstarted == list[0].unstarted {
		n++
	}
	return n
}

// spell writes out what a request names.
func spell(list []named, isShared bool) (offsets []call.PartitionOffset, deliveries []uint64) {
	for _, n := range list {
		offsets = append(offsets, call.PartitionOffset{Partition: n.partition, Offset: n.offset})
		if isShared {
			deliveries = append(deliveries, n.delivery)
		}
	}
	return offsets, deliveries
}
