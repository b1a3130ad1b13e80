package apptest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxStories    = 3
	maxStoryLines = 40
	// afterAck is how long after its ack a consumer's crash still belongs to a message's story.
	afterAck = time.Second
)

// message identifies the messages of a topic that have the same key and payload.
type message struct {
	topic string
	hash  uint64 // of identity
}

// Explain names a message whose story is printed if the test fails: its publishes, deliveries and
// acks, and the crashes of its consumers. Only the first three messages are explained.
func (c *Cluster) Explain(topic, key, payload string) {
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	c.explain(message{topic, xxhash.Sum64(c.history.label([]byte(key), []byte(payload)))})
}

func (c *Cluster) explain(m message) {
	if len(c.explained) < maxStories && !slices.Contains(c.explained, m) {
		c.explained = append(c.explained, m)
	}
}

// messagesOf returns the messages that an operation has published or read.
func messagesOf(op *checker.Op) (all []message) {
	topic, _, _ := strings.Cut(subject(op), "/")
	var read []checker.Message
	switch {
	case op.Publish != nil:
		for _, m := range op.Publish.Messages {
			all = append(all, message{topic, m.Payload})
		}
	case op.Pull != nil:
		read = op.Pull.Messages
	case op.Fetch != nil:
		read = op.Fetch.Messages
	}
	for _, m := range read {
		all = append(all, message{topic, m.Payload})
	}
	return all
}

// story collects what happened to a message.
type story struct {
	message
	lines []event
	held  []*delivery
}

// delivery is the last delivery of one copy of the message to a subscription.
type delivery struct {
	subscription string
	partition    model.Partition
	offset       model.Offset
	acked        bool
	holder       int // index of the delivery's line
}

// tell returns a message's story.
func (c *Cluster) tell(m message) string {
	s := story{message: m}
	for i := range c.history.exchanges {
		s.add(&c.history.exchanges[i])
	}
	if len(s.lines) == 0 {
		return fmt.Sprintf("story of %s %s: no node has received it", m.topic, c.history.labels[m.hash])
	}
	lines := slices.Clone(s.lines)
	for _, e := range c.log.events {
		if e.mark == markAppCrash && s.involves(e.host, e.at) {
			lines = append(lines, e)
		}
	}
	slices.SortStableFunc(lines, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	return fmt.Sprintf("story of %s %s:\n%s", m.topic, c.history.labels[m.hash], formatEvents(lines, maxStoryLines))
}

// involves reports whether the message's last event before a time concerns the host, and is either
// recent or followed by another.
func (s *story) involves(host string, at time.Duration) bool {
	for i, line := range slices.Backward(s.lines) {
		if line.at <= at && line.host == host {
			pending := slices.ContainsFunc(s.held, func(d *delivery) bool { return d.holder == i && !d.acked })
			return at-line.at <= afterAck || pending || line.mark == markUnacked && i < len(s.lines)-1
		}
	}
	return false
}

func (s *story) note(x *exchange, mark, format string, args ...any) {
	at := x.end
	if x.dropped {
		at = x.start
	}
	s.lines = append(s.lines, event{at: at, mark: mark, host: x.client, text: fmt.Sprintf(format, args...)})
}

// markUnacked is on the lines of a story after which the client still holds the message.
const markUnacked = "unacked"

func (s *story) add(x *exchange) {
	for i, m := range messagesOf(&x.op) {
		if m == s.message && x.op.Publish != nil {
			s.published(x, i)
		} else if m == s.message && x.op.Pull != nil {
			s.delivered(x, x.op.Pull.Messages[i])
		}
	}
	for _, d := range s.held {
		ack, nack := x.op.Ack, x.op.Nack
		switch {
		case d.acked || d.subscription != subject(&x.op):
		case ack != nil && ack.Partition == d.partition && (ack.Next > d.offset || slices.Contains(ack.Offsets, d.offset)):
			if d.acked = x.op.Outcome == checker.OutcomeOK; d.acked {
				s.note(x, "", "acked by %s", x.client)
			} else {
				s.note(x, markUnacked, "ack from %s: %s", x.client, x.outcome())
			}
		case nack != nil && nack.Partition == d.partition && nack.Offset == d.offset:
			s.note(x, "", "nack from %s: %s", x.client, x.outcome())
		}
	}
}

func (s *story) published(x *exchange, index int) {
	p := x.op.Publish
	if x.op.Outcome != checker.OutcomeOK {
		s.note(x, "", "publish from %s to %s: %s", x.client, x.node, x.outcome())
		return
	}
	verb := "published"
	if p.Duplicate {
		verb = "published again, and deduplicated,"
	}
	s.note(x, "", "%s by %s: partition %d, offset %d", verb, x.client, p.Partition, p.Offset+model.Offset(index))
}

func (s *story) delivered(x *exchange, m checker.Message) {
	d := &delivery{x.op.Pull.Subscription, m.Partition, m.Offset, false, len(s.lines)}
	verb := "redelivered"
	if i := slices.IndexFunc(s.held, func(old *delivery) bool {
		return old.subscription == d.subscription && old.partition == d.partition && old.offset == d.offset
	}); i >= 0 {
		s.held[i] = d
	} else {
		verb, s.held = "delivered", append(s.held, d)
	}
	s.note(x, markUnacked, "%s to %s (%s)", verb, x.client, d.subscription)
}
