package apptest

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// scope is the part of a history that can be checked. The checker assumes unique messages,
// fixed settings and names that are never reused. An application need not comply, and must
// not get a false alarm for it. The values of both maps are reasons.
type scope struct {
	excluded map[string]string // topics and subscriptions
	skipped  map[string]string // verdicts
}

const settingsChanged = "its settings or lease times changed"

func newScope(ops []checker.Op, changed map[string]string) scope {
	s := scope{map[string]string{}, map[string]string{}}
	maps.Copy(s.excluded, changed)
	partitions := map[string]uint32{}
	var subscriptions []*checker.Create
	var publishes []*checker.Publish
	for i := range ops {
		switch op := &ops[i]; {
		case op.Outcome == checker.OutcomeRefused:
		case op.Delete != nil:
			s.excluded[subject(op)] = "it was deleted"
		case op.Create != nil && op.Create.Subscription != "":
			subscriptions = append(subscriptions, op.Create)
		case op.Create != nil:
			partitions[op.Create.Topic] = max(partitions[op.Create.Topic], op.Create.Partitions, 1)
		case op.Publish != nil:
			publishes = append(publishes, op.Publish)
		}
	}
	published := s.inspectPublishes(publishes, partitions)
	for _, c := range subscriptions {
		c.Tag = "" // the checker understands only the simulator's filters
		if c.Filtered && (c.Shared || c.DeadLetters != "") {
			s.skip("a subscription has a filter", checker.LostMessage, checker.KeyOrder)
		} else if c.Filtered {
			s.skip("a subscription has a filter", checker.NonMonotonic)
		}
		if c.Expires {
			s.excluded[c.Subscription] = "it can expire"
		}
		if c.DeadLetters == "" {
			continue
		}
		if published[c.DeadLetters] {
			s.excluded[c.DeadLetters] = "it holds both dead letters and published messages"
		}
		if !s.covers(c.DeadLetters) {
			s.excluded[c.Subscription] = "its dead-letter topic is not checked"
		}
	}
	return s
}

// fitToRun replaces what the operations say about expiry and leases with what held in this run. Without it, no
// default Pub/Sub subscription could be checked: they all expire, and streaming subscribers set their own deadlines.
func (r *recorder) fitToRun(ops []checker.Op) {
	elapsed := checker.Moment(time.Since(r.start))
	for i := range ops {
		if create := ops[i].Create; create != nil && create.Unused > elapsed {
			create.Expires = false
		}
		pull := ops[i].Pull
		if pull == nil || r.shortestExtension[pull.Subscription] == 0 {
			continue
		}
		if !pull.Detached && r.extenders[member{pull.Subscription, pull.Member}] {
			// The checker takes such a lease from the subscription's settings.
			r.changed[pull.Subscription] = settingsChanged
			continue
		}
		// An extension can shorten a lease. Half of it leaves room for the slack of the coordinator's clock.
		pull.Lease = min(pull.Lease, checker.Moment(r.shortestExtension[pull.Subscription]/2))
	}
}

// inspectPublishes returns the topics that got messages.
func (s scope) inspectPublishes(publishes []*checker.Publish, partitions map[string]uint32) map[string]bool {
	type message struct {
		topic   string
		payload uint64
	}
	type origin struct {
		partition model.Partition
		producer  model.ProducerID
		epoch     model.Epoch
		sequence  model.Sequence
	}
	published := map[string]bool{}
	origins := map[message]origin{}
	for _, p := range publishes {
		published[p.Topic] = true
		for i, m := range p.Messages {
			first := batch.PartitionFor([]byte(m.Key), max(partitions[p.Topic], 1), model.Murmur2)
			if m.Key != "" && !p.AnyPartition && p.Partition != first {
				s.skip("a key was published outside its first partition", checker.KeyMoved)
			}
			key, from := message{p.Topic, m.Payload}, origin{p.Partition, p.Producer, p.Epoch, p.Sequence + model.Sequence(i)}
			if before, seen := origins[key]; seen && (before != from || p.Producer == 0) {
				s.skip("messages have equal keys and payloads", checker.Duplicate)
			}
			origins[key] = from
		}
	}
	return published
}

func (s scope) skip(reason string, verdicts ...string) {
	for _, name := range verdicts {
		s.skipped[name] = reason
	}
}

// covers reports whether a topic or subscription is checked.
func (s scope) covers(name string) bool {
	topic, _, _ := strings.Cut(name, "/")
	return s.excluded[name] == "" && s.excluded[topic] == ""
}

func (s scope) filter(ops []checker.Op) []checker.Op {
	return slices.DeleteFunc(ops, func(op checker.Op) bool { return !s.covers(subject(&op)) })
}

// subject returns the topic or subscription of an operation.
func subject(op *checker.Op) string {
	switch {
	case op.Publish != nil:
		return op.Publish.Topic
	case op.Fetch != nil:
		return op.Fetch.Topic
	case op.DescribeTopic != nil:
		return op.DescribeTopic.Topic
	case op.OpenProducer != nil:
		return op.OpenProducer.Topic
	case op.Pull != nil:
		return op.Pull.Subscription
	case op.Ack != nil:
		return op.Ack.Subscription
	case op.Nack != nil:
		return op.Nack.Subscription
	case op.Seek != nil:
		return op.Seek.Subscription
	case op.Describe != nil:
		return op.Describe.Subscription
	case op.Leave != nil:
		return op.Leave.Subscription
	case op.Drain != nil:
		return op.Drain.Subscription
	case op.Extend != nil:
		return op.Extend.Subscription
	case op.Create != nil:
		return cmp.Or(op.Create.Subscription, op.Create.Topic)
	case op.Delete != nil:
		return cmp.Or(op.Delete.Subscription, op.Delete.Topic)
	}
	return ""
}
