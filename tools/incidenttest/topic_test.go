//go:build integration

package incidenttest

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

const (
	partitions = 4
	keys       = 32
)

func keyOf(number int) []byte { return fmt.Appendf(nil, "key-%d", number%keys) }

func partitionOf(number int) uint32 {
	return client.PartitionFor(keyOf(number), partitions, tapedeckv1.KeyHash_KEY_HASH_MURMUR2)
}

// offsetOf relies on the topic's one producer, which keeps the order and makes no duplicates.
func offsetOf(number int) (offset uint64) {
	for earlier := range number {
		if partitionOf(earlier) == partitionOf(number) {
			offset++
		}
	}
	return offset
}

// topic gets the numbers from 0 as messages.
type topic struct {
	t        *testing.T
	name     string
	producer *client.Producer

	mu   sync.Mutex
	next int
}

func (s *site) createTopic(t *testing.T, name string) *topic {
	must(s.admin.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: name, Partitions: partitions}))(t)
	return s.openTopic(t, name)
}

func (s *site) openTopic(t *testing.T, name string) *topic {
	p := &topic{t: t, name: name, producer: must(s.admin.NewProducer(t.Context(), name))(t)}
	t.Cleanup(func() {
		if err := p.producer.Close(context.Background()); err != nil {
			t.Errorf("publish to %s: %v", name, err)
		}
	})
	return p
}

// publish does not wait for the messages to be stored.
func (p *topic) publish(count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for range count {
		m := &client.Message{Key: keyOf(p.next), Payload: []byte(strconv.Itoa(p.next))}
		if err := p.producer.PublishAsync(context.Background(), m, nil); err != nil {
			p.t.Errorf("publish to %s: %v", p.name, err)
		}
		p.next++
	}
}

func (p *topic) published() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next
}

// publishEvery publishes one message at each interval.
func (p *topic) publishEvery(interval time.Duration) (stop func()) {
	return every(p.t, interval, func() { p.publish(1) })
}

// createDeadLetterTopic returns the flags that make a subscription use it.
func (s *site) createDeadLetterTopic(t *testing.T, name string) (flags string) {
	must(s.admin.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: name, Partitions: 1}))(t)
	return "--max-attempts 5 --dead-letter-topic " + name
}

// deadLetters returns the numbers in a dead-letter topic.
func (s *site) deadLetters(t *testing.T, name string) (numbers []int) {
	request := client.FetchRequest{Topic: name}
	for isAtEnd := false; !isAtEnd; {
		page := must(s.admin.Fetch(t.Context(), request))(t)
		for _, m := range page.Messages {
			numbers = append(numbers, must(strconv.Atoi(string(m.Payload)))(t))
		}
		request.Offset = page.Next
		isAtEnd = page.Next >= page.HighWatermark
	}
	return numbers
}
