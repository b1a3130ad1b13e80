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
	// afterAck is how long after its ack a consumer's crash still belongs to a message's story. The consumer may have
	// waited that long for the response.
	afterAck = 5 * time.Second
)

// message identifies the messages of a topic that have the same key and payload.
type message struct {
	topic string
	hash  uint64 // of identity
}

// Explain names a message whose story is printed if the test fails: its publishes, deliveries and
// acks or commits, and the crashes of its consumers. Only the first three messages are explained.
// The topic can have its Pub/Sub name, projects/PROJECT/topics/NAME.
func (c *Cluster) Explain(topic, key, payload string) {
	if native, err := nativeTopic(topic); err == nil { // the story reports a wrong name
		topic = native
	}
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
	topic := topicOf(op)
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
	lines  []event
	held   []*delivery
	copies int // that were stored
}

// delivery is the last delivery of one copy of the message to a subscription or consumer group.
type delivery struct {
	reader    string // see exchange.reader
	partition model.Partition
	offset    model.Offset
	acked     bool
	holder    int // index of the delivery's line
	count     int // of deliveries so far
	// firstAckAt is the time of the first ack that reached a node, or 0.
	firstAckAt time.Duration
}

// tell returns a message's story.
func (c *Cluster) tell(m message) string {
	if !c.history.hasSeenTopic(m.topic) {
		return fmt.Sprintf("story of %s: there is no topic %.300q", c.history.labels[m.hash], m.topic)
	}
	s := c.storyOf(m)
	if len(s.lines) == 0 {
		return c.storyTitle(m) + ": no node has received a message with this key and payload"
	}
	text := []string{c.storyTitle(m) + ":", formatEvents(s.withCrashes(c.log.events), maxStoryLines)}
	return strings.Join(append(text, s.possibleCauses(c.log.events)...), "\n")
}

func (c *Cluster) storyTitle(m message) string {
	return fmt.Sprintf("story of %s %s", m.topic, c.history.labels[m.hash])
}

func (c *Cluster) storyOf(m message) *story {
	s := &story{message: m}
	for i := range c.history.exchanges {
		s.add(&c.history.exchanges[i])
	}
	return s
}

// withCrashes returns the story's lines, and the crashes of its clients among the events.
func (s *story) withCrashes(events []event) []event {
	lines := slices.Clone(s.lines)
	for _, e := range events {
		if e.mark == markAppCrash && s.involves(e.host, e.at) {
			lines = append(lines, e)
		}
	}
	slices.SortStableFunc(lines, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	return collapseRepeats(lines)
}

// collapseRepeats replaces consecutive lines that have the same text, such as retries, with the first and a count.
func collapseRepeats(lines []event) (collapsed []event) {
	for len(lines) > 0 {
		line := lines[0]
		count := 1
		for count < len(lines) && lines[count].text == line.text {
			count++
		}
		if count > 1 {
			line.text += fmt.Sprintf(" (%d times)", count)
		}
		collapsed = append(collapsed, line)
		lines = lines[count:]
	}
	return collapsed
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

// reader names the subscription or consumer group of an exchange. For a fetch without a known group, it is the host.
func (x *exchange) reader() string {
	switch {
	case x.group != "":
		return groupLabel(x.group)
	case x.op.Fetch != nil:
		return x.client
	}
	return subject(&x.op)
}

func (s *story) add(x *exchange) {
	if topicOf(&x.op) != s.topic {
		return
	}
	for i, m := range messagesOf(&x.op) {
		switch {
		case m != s.message:
		case x.op.Publish != nil:
			s.published(x, i)
		case x.op.Pull != nil:
			s.delivered(x, x.op.Pull.Messages[i].Partition, x.op.Pull.Messages[i].Offset)
		case x.op.Fetch != nil:
			s.delivered(x, x.op.Fetch.Partition, x.op.Fetch.Messages[i].Offset)
		}
	}
	for _, d := range s.held {
		// A client that assigns partitions to itself reveals its group only when it commits.
		commitsOwnFetch := x.group != "" && d.reader == x.client
		sameReader := d.reader == x.reader() || commitsOwnFetch
		ack, nack := x.op.Ack, x.op.Nack
		switch {
		case d.acked || !sameReader:
		case ack != nil && d.coveredBy(ack):
			s.acknowledged(x, d)
		case nack != nil && nack.Partition == d.partition && nack.Offset == d.offset:
			s.note(x, "", "nack from %s: %s", x.client, x.outcome())
		}
	}
}

func (d *delivery) coveredBy(ack *checker.Ack) bool {
	return ack.Partition == d.partition && (ack.Next > d.offset || slices.Contains(ack.Offsets, d.offset))
}

// acknowledged notes an ack or commit, which may have failed.
func (s *story) acknowledged(x *exchange, d *delivery) {
	noun, verb := "ack", "acked"
	if x.group != "" {
		noun, verb = "commit", "committed"
	}
	d.acked = x.op.Outcome == checker.OutcomeOK
	if !x.dropped && x.op.Outcome != checker.OutcomeRefused {
		d.firstAckAt = cmp.Or(d.firstAckAt, x.end)
	}
	if d.acked {
		s.note(x, "", "%s by %s", verb, x.client)
	} else {
		s.note(x, markUnacked, "%s from %s: %s", noun, x.client, x.outcome())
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
	} else {
		s.copies++
	}
	s.note(x, "", "%s by %s: partition %d, offset %d", verb, x.client, p.Partition, p.Offset+model.Offset(index))
}

func (s *story) delivered(x *exchange, partition model.Partition, offset model.Offset) {
	d := &delivery{reader: x.reader(), partition: partition, offset: offset, holder: len(s.lines), count: 1}
	previous := slices.IndexFunc(s.held, func(old *delivery) bool {
		return old.reader == d.reader && old.partition == d.partition && old.offset == d.offset
	})
	if previous >= 0 {
		d.count += s.held[previous].count
		s.held[previous] = d
	} else {
		s.held = append(s.held, d)
	}
	switch {
	case d.reader == x.client:
		s.note(x, markUnacked, "fetched by %s", x.client)
	case previous >= 0:
		s.note(x, markUnacked, "redelivered to %s (%s)", x.client, d.reader)
	default:
		s.note(x, markUnacked, "delivered to %s (%s)", x.client, d.reader)
	}
}
