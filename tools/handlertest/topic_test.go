//go:build integration

package handlertest

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// defaultPartitions and defaultKeys are those of a case that chooses none.
const (
	defaultPartitions = 4
	defaultKeys       = 32
)

// The kinds of messages.
const (
	good    = "good"    // takes the worker's job time
	bad     = "bad"     // fails its call at once
	instant = "instant" // succeeds at once
	limited = "limited" // gets HTTP 429 from a push endpoint
)

// message is one that the test has published. Its payload is KEY:NUMBER:KIND, and the numbers count from 0.
type message struct {
	payload, kind string
	publishedAt   time.Time
}

// numberOf returns -1 for the payload of a publishing worker.
func numberOf(payload string) int {
	_, rest, _ := strings.Cut(payload, ":")
	text, _, _ := strings.Cut(rest, ":")
	number, err := strconv.Atoi(text)
	if err != nil {
		return -1
	}
	return number
}

// topic publishes a case's messages, and remembers them.
type topic struct {
	*site
	t          *testing.T
	name       string
	seed       uint64
	partitions uint32
	isTimed    bool // its workers share no process with those of other cases
	// began and createdAt are Unix times in milliseconds. What a worker did before createdAt may concern an earlier topic.
	began, createdAt int64
	subscriptions    []*subscription

	keyFormat  string
	attributes func() map[string]string // nil: none
	producers  []*client.Producer       // they take turns
	// stopPublishing ends publishEvery.
	stopPublishing func()

	publishing sync.Mutex // keeps the order of the numbers
	mu         sync.Mutex
	messages   []message
}

func newTopic(t *testing.T, s *site, name string) *topic {
	return &topic{site: s, t: t, name: name, began: time.Now().UnixMilli(), keyFormat: "key-%d",
		stopPublishing: func() {}}
}

func (p *topic) create(partitions uint32) {
	p.partitions = cmp.Or(partitions, defaultPartitions)
	p.createTopic(p.name, p.partitions)
	p.producers = nil
	p.addProducer(p.admin)
}

func (p *topic) createTopic(name string, partitions uint32) {
	must(p.admin.CreateTopic(p.t.Context(), &tapedeckv1.CreateTopicRequest{Name: name, Partitions: partitions}))(p.t)
	p.t.Cleanup(func() {
		// A topic that stays only takes CPU time from later cases.
		_, _ = p.admin.DeleteTopic(context.Background(), &tapedeckv1.DeleteTopicRequest{Topic: name, Force: true})
	})
}

func (p *topic) addProducer(c *client.Client) {
	producer := must(c.NewProducer(p.t.Context(), p.name))(p.t)
	p.producers = append(p.producers, producer)
	p.t.Cleanup(func() {
		if err := producer.Close(context.Background()); err != nil {
			p.t.Errorf("publish to %s: %v", p.name, err)
		}
	})
}

func (p *topic) key(number int) string { return fmt.Sprintf(p.keyFormat, number) }

func (p *topic) partitionOf(key string) uint32 {
	return client.PartitionFor([]byte(key), p.partitions, tapedeckv1.KeyHash_KEY_HASH_MURMUR2)
}

// publish returns the message's number, without waiting until it is stored. By default, the number chooses the key.
func (p *topic) publish(kind, key string) int {
	p.publishing.Lock()
	defer p.publishing.Unlock()
	p.mu.Lock()
	number := len(p.messages)
	key = cmp.Or(key, p.key(number%defaultKeys))
	payload := fmt.Sprintf("%s:%d:%s", key, number, kind)
	p.messages = append(p.messages, message{payload, kind, time.Now()})
	p.mu.Unlock()

	m := &client.Message{Key: []byte(key), Payload: []byte(payload)}
	if p.attributes != nil {
		m.Attributes = p.attributes()
	}
	if err := p.producers[number%len(p.producers)].PublishAsync(context.Background(), m, nil); err != nil {
		p.t.Errorf("publish to %s: %v", p.name, err)
	}
	return number
}

// publishNext publishes good messages with their default keys.
func (p *topic) publishNext(count int) {
	for range count {
		p.publish(good, "")
	}
}

// publishBacklog stores messages that cycle through some keys.
func (p *topic) publishBacklog(kind string, count, keys int) {
	for i := range count {
		p.publish(kind, p.key(i%keys))
	}
	p.flush()
}

// publishEvery publishes good messages that cycle through some keys, until stopPublishing is called.
func (p *topic) publishEvery(interval time.Duration, keys int) {
	p.stopPublishing = every(p.t, interval, func() { p.publish(good, p.key(p.published()%keys)) })
}

func (p *topic) flush() {
	for _, producer := range p.producers {
		check(p.t, producer.Flush(p.t.Context()))
	}
}

func (p *topic) published() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.messages)
}

func (p *topic) message(number int) message {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.messages[number]
}

// positionOf assumes default keys and one producer, which keeps the order and makes no duplicates.
func (p *topic) positionOf(number int) (partition uint32, offset uint64) {
	partition = p.partitionOf(p.key(number % defaultKeys))
	for earlier := range number {
		if p.partitionOf(p.key(earlier%defaultKeys)) == partition {
			offset++
		}
	}
	return partition, offset
}

// readLog returns the messages of any topic.
func (p *topic) readLog(name string) (log []*client.Message) {
	info := must(p.admin.GetTopic(p.t.Context(), &tapedeckv1.GetTopicRequest{Topic: name}))(p.t)
	for partition := range info.GetPartitions() {
		request := client.FetchRequest{Topic: name, Partition: uint32(partition)}
		for isAtEnd := false; !isAtEnd; {
			page := must(p.admin.Fetch(p.t.Context(), request))(p.t)
			log = append(log, page.Messages...)
			request.Offset = page.Next
			isAtEnd = page.Next >= page.HighWatermark
		}
	}
	return log
}

// holdsBy reports whether a condition has come true by a deadline. It ends the case if a worker fails meanwhile.
func (p *topic) holdsBy(deadline time.Time, holds func() bool) bool {
	p.t.Helper()
	return holdsWithin(time.Until(deadline), 100*time.Millisecond, func() bool {
		p.checkExits()
		return holds()
	})
}

// eventually polls until try succeeds, and ends the case with its error otherwise.
func (p *topic) eventually(within time.Duration, try func() error) {
	p.t.Helper()
	var err error
	succeeds := func() bool {
		p.checkExits()
		err = try()
		return err == nil
	}
	if !holdsWithin(within, 500*time.Millisecond, succeeds) {
		p.t.Fatalf("after %v: %v", within, err)
	}
}
