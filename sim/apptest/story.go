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
	// afterAck is how long after its ack a consumer's crash can belong to a message's story. The consumer may have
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
	lines     []event
	publishes []*exchange
	held      []*delivery // the last of each copy and reader
	copies    int         // that were stored

	// Set by explain:
	deaths []event
	causes []string
}

// delivery is a delivery of one copy of the message to a subscription or consumer group.
type delivery struct {
	receipt
	previous *delivery // of the same copy to the same reader, or nil
	count    int       // of deliveries so far
	acked    bool
	firstAck *exchange // the first that may have been stored, or else the first that was tried, or nil
	nacked   bool
	nackedAt time.Duration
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
	text := []string{c.storyTitle(m) + ":", formatEvents(s.withDeaths(), maxStoryLines)}
	return strings.Join(append(text, s.causes...), "\n")
}

func (c *Cluster) storyTitle(m message) string {
	return fmt.Sprintf("story of %s %s", m.topic, c.history.labels[m.hash])
}

func (c *Cluster) storyOf(m message) *story {
	s := &story{message: m}
	for i := range c.history.exchanges {
		s.add(&c.history.exchanges[i])
	}
	s.explain(c.log.events, firstAckTimes(c.history.exchanges))
	return s
}

// withDeaths returns the story's lines, and among them the deaths of its clients.
func (s *story) withDeaths() []event {
	lines := slices.Concat(s.lines, s.deaths)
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

func (s *story) note(x *exchange, format string, args ...any) {
	at := x.end
	if x.dropped {
		at = x.start
	}
	s.lines = append(s.lines, event{at: at, host: x.client, text: fmt.Sprintf(format, args...)})
}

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
	receipts := receiptsOf(x)
	for i, m := range messagesOf(&x.op) {
		switch {
		case m != s.message:
		case x.op.Publish != nil:
			s.published(x, i)
		default:
			s.delivered(x, receipts[i])
		}
	}
	for _, d := range s.held {
		ack, nack := x.op.Ack, x.op.Nack
		switch {
		case d.acked || !d.isReadBy(x):
		case ack != nil && d.isCoveredBy(ack):
			s.acknowledged(x, d)
		case nack != nil && nack.Partition == d.partition && nack.Offset == d.offset:
			d.nacked = true
			d.nackedAt = x.start
			s.note(x, "nack from %s: %s", x.client, x.outcome())
		}
	}
}

// acknowledged notes an ack or commit, which may have failed.
func (s *story) acknowledged(x *exchange, d *delivery) {
	noun, verb := "ack", "acked"
	if x.group != "" {
		noun, verb = "commit", "committed"
	}
	d.acked = x.hasSucceeded()
	if d.firstAck == nil || (!d.firstAck.mayHaveEffect() && x.mayHaveEffect()) {
		d.firstAck = x
	}
	if d.acked {
		s.note(x, "%s by %s", verb, x.client)
	} else {
		s.note(x, "%s from %s: %s", noun, x.client, x.outcome())
	}
}

func (s *story) published(x *exchange, index int) {
	p := x.op.Publish
	s.publishes = append(s.publishes, x)
	if !x.hasSucceeded() {
		s.note(x, "publish from %s to %s: %s", x.client, x.node, x.outcome())
		return
	}
	verb := "published"
	if p.Duplicate {
		verb = "published again, and deduplicated,"
	} else {
		s.copies++
	}
	s.note(x, "%s by %s: partition %d, offset %d", verb, x.client, p.Partition, p.Offset+model.Offset(index))
}

func (s *story) delivered(x *exchange, r receipt) {
	d := &delivery{receipt: r, count: 1}
	previous := slices.IndexFunc(s.held, func(old *delivery) bool {
		return old.reader == d.reader && old.position == d.position
	})
	if previous >= 0 {
		d.previous = s.held[previous]
		d.count += d.previous.count
		s.held[previous] = d
	} else {
		s.held = append(s.held, d)
	}
	switch {
	case d.reader == x.client:
		s.note(x, "fetched by %s", x.client)
	case previous >= 0:
		s.note(x, "redelivered to %s (%s)", x.client, d.reader)
	default:
		s.note(x, "delivered to %s (%s)", x.client, d.reader)
	}
}
