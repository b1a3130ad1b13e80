package callhistory

import (
	"strings"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/model"
)

// IsCopy reports whether a stored message's producer is the broker, which redrives and releases scheduled messages.
func IsCopy(producer model.ProducerID) bool { return producer >= deadletter.FirstCopyProducer }

// Redrives lists the redrives of a run whose load is not known in advance. Its zero value is ready.
type Redrives []call.Redrive

// Note adds a call if it may republish dead letters.
func (r *Redrives) Note(c call.Client) {
	if redrive, ok := c.(*call.Redrive); ok && !redrive.DryRun {
		*r = append(*r, *redrive)
	}
}

// Mark sets Redriven and Only in the copies of the final logs, which need their producers and sequences. A copy that
// the redrives do not explain stays unmarked, so the checker reports it.
func (r Redrives) Mark(final *checker.Final) {
	if len(r) == 0 {
		return
	}
	allowed, isComplete := r.allowedCopies(final)
	for _, log := range final.Logs {
		for i := range log.Messages {
			m := &log.Messages[i]
			if !IsCopy(m.Producer) {
				continue
			}
			m.Redriven = allowed[m.Payload] > 0 || !isComplete
			allowed[m.Payload]--
			if deadletter.IsPrivate(m.Producer, m.Sequence) {
				m.Only = recipient(final, log.Topic, m)
			}
		}
	}
}

// allowedCopies counts by payload: one copy for each dead letter, and one for each request that names a letter.
// The counts are complete if the final logs have all letters.
func (r Redrives) allowedCopies(final *checker.Final) (allowed map[uint64]int, isComplete bool) {
	type partition struct {
		topic  string
		number model.Partition
	}
	type position struct {
		partition
		offset model.Offset
	}
	whole, named, missing := map[partition]bool{}, map[position]int{}, map[partition]bool{}
	for _, q := range r {
		p := partition{q.Topic, q.Partition}
		missing[p] = true
		if q.Only == nil {
			whole[p] = true
		} else {
			named[position{p, *q.Only}]++
		}
	}
	allowed = map[uint64]int{}
	for _, log := range final.Logs {
		p := partition{log.Topic, log.Partition}
		if len(log.Messages) == int(log.HighWatermark) {
			delete(missing, p)
		}
		for _, m := range log.Messages {
			allowed[m.Payload] += named[position{p, m.Offset}]
			if whole[p] {
				allowed[m.Payload]++
			}
		}
	}
	return allowed, len(missing) == 0
}

// recipient returns the subscription for which a copy is meant.
func recipient(final *checker.Final, topic string, m *checker.LogMessage) string {
	for _, s := range final.Subscriptions {
		name, isOfTopic := strings.CutPrefix(s.Subscription, topic+"/")
		if isOfTopic && !deadletter.IsForOther(m.Producer, m.Sequence, name) {
			return s.Subscription
		}
	}
	return topic + "/(not checked)"
}
