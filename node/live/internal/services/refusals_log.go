package services

import (
	"cmp"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/internal/errtext"
)

// The code in refusals*.go logs and remembers the errors that end Kafka and Pub/Sub clients, because their libraries
// often hide the message. Each node has its own RefusalLog. A description of a subscription or a group reads those of
// all nodes. The log also has the calls that a quota has throttled, of which the coordinators know nothing.
//
//	log.go     this node's refusals
//	peers.go   a short-lived copy of the other nodes' refusals
//	select.go  which refusals concern a resource, and what a caller may see of them
//
// Invariants:
//   - Memory and log lines are bounded, and a flood from one principal does not displace the refusals of others.
//   - Every stored text is short, valid UTF-8 and without control characters.
//   - Nothing is replicated, so a refused request writes nothing.

const (
	maxEntries   = 256
	maxTextBytes = 512 // it holds every valid name
	keepFor      = time.Hour

	// In each logInterval, an entry is logged once at most, and only within these limits.
	logInterval       = time.Minute
	maxLines          = 60
	maxLinesPerSource = 10
)

// RefusalCause is what repeated refusals have in common. The fields are those of tapedeckv1.ConsumerRefusal.
type RefusalCause struct {
	Reason                                 string
	Group, Topic, Subscription, PubSubName string
	AboutGroup, Throttled                  bool
}

type key struct {
	RefusalCause
	message string // of its log lines
	source  string // the principal, or without authentication the host
}

type entry struct {
	client         call.ClientInfo
	last, loggedAt time.Time
	count          uint64
}

// RefusalLog is safe for concurrent use.
type RefusalLog struct {
	node string
	out  *slog.Logger

	mu      sync.Mutex
	entries map[key]*entry

	intervalStart time.Time
	lines         int            // in this interval
	linesOf       map[string]int // the same by source
	unlogged      uint64         // refusals since the last line
}

// NewRefusalLog returns the log of a node.
func NewRefusalLog(node string, out *slog.Logger) *RefusalLog {
	return &RefusalLog{node: node, out: out, entries: map[key]*entry{}, linesOf: map[string]int{}}
}

// clean returns a copy, which does not keep a large request in memory.
func clean(text string) string {
	escaped := errtext.Escape(errtext.Shorten(text, maxTextBytes), "")
	return strings.Clone(errtext.Shorten(escaped, maxTextBytes))
}

// Record notes a refusal. The message is a constant that begins its log line.
func (l *RefusalLog) Record(message string, c RefusalCause, client call.ClientInfo) {
	// The refused caller may see resources that a reader may not.
	c.Reason, _, _ = strings.Cut(c.Reason, "; did you mean ")
	for _, text := range []*string{&c.Reason, &c.Group, &c.Topic, &c.Subscription, &c.PubSubName,
		&client.Address, &client.Principal, &client.Version} {
		*text = clean(*text)
	}
	host, _, _ := net.SplitHostPort(client.Address)
	isDue, unlogged := l.add(key{RefusalCause: c, message: message, source: cmp.Or(client.Principal, host)}, client)
	if !isDue {
		return
	}
	var args []any
	for _, field := range [][2]string{{"reason", c.Reason}, {"group", c.Group}, {"topic", c.Topic},
		{"subscription", c.Subscription}, {"pubsub_name", c.PubSubName},
		{"principal", client.Principal}, {"remote", client.Address}, {"client", client.Version}} {
		if field[1] != "" {
			args = append(args, field[0], field[1])
		}
	}
	if unlogged > 0 {
		args = append(args, "suppressed", unlogged)
	}
	l.out.Warn(message, args...)
}

// add reports whether to log the refusal, and if so how many were not logged before it.
func (l *RefusalLog) add(k key, client call.ClientInfo) (isDue bool, unlogged uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	e := l.entries[k]
	if e == nil || now.Sub(e.last) >= keepFor {
		l.makeRoom(now)
		e = &entry{}
		l.entries[k] = e
	}
	e.client, e.last = client, now
	e.count++

	if now.Sub(l.intervalStart) >= logInterval {
		l.intervalStart, l.lines = now, 0
		clear(l.linesOf)
	}
	if now.Sub(e.loggedAt) < logInterval || l.lines >= maxLines || l.linesOf[k.source] >= maxLinesPerSource {
		l.unlogged++
		return false, 0
	}
	e.loggedAt = now
	l.lines++
	l.linesOf[k.source]++
	unlogged, l.unlogged = l.unlogged, 0
	return true, unlogged
}

// makeRoom forgets the oldest entry of the source that has most.
func (l *RefusalLog) makeRoom(now time.Time) {
	l.expire(now)
	if len(l.entries) < maxEntries {
		return
	}
	entriesOf := map[string]int{}
	for k := range l.entries {
		entriesOf[k.source]++
	}
	var victim key
	var oldest *entry
	for k, e := range l.entries {
		surplus := entriesOf[k.source] - entriesOf[victim.source]
		if oldest == nil || surplus > 0 || (surplus == 0 && e.last.Before(oldest.last)) {
			victim, oldest = k, e
		}
	}
	delete(l.entries, victim)
}

func (l *RefusalLog) expire(now time.Time) {
	maps.DeleteFunc(l.entries, func(_ key, e *entry) bool { return now.Sub(e.last) >= keepFor })
}

// List returns this node's refusals in any order.
func (l *RefusalLog) List() (list []*tapedeckv1.ConsumerRefusal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.expire(now)
	for k, e := range l.entries {
		list = append(list, &tapedeckv1.ConsumerRefusal{
			Reason: k.Reason, AboutGroup: k.AboutGroup, Age: durationpb.New(now.Sub(e.last)), Count: e.count, Node: l.node,
			Address: e.client.Address, Principal: e.client.Principal, ClientVersion: e.client.Version,
			Group: k.Group, Topic: k.Topic, Subscription: k.Subscription, PubsubName: k.PubSubName,
			Throttled: k.Throttled,
		})
	}
	return list
}
