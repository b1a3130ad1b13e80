package workload

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
)

// fakeBroker keeps one topic in memory and can have one fault. It calls timeOut once the
// runner has been shown the fault, because the runner retries until its context ends.
type fakeBroker struct {
	fault    string
	timeOut  func()
	messages []Message
	deleted  bool
}

func (b *fakeBroker) PIDs() []int                                                  { return nil }
func (b *fakeBroker) CreateTopic(context.Context, string, *Request) (Topic, error) { return b, nil }
func (b *fakeBroker) Subscribe(context.Context, string) (Subscription, error)      { return b, nil }
func (b *fakeBroker) Close(context.Context) error                                  { return nil }
func (b *fakeBroker) Delete(context.Context) error                                 { b.deleted = true; return nil }

func (b *fakeBroker) Publish(_ context.Context, m *Message) error {
	b.messages = append(b.messages, Message{Payload: slices.Clone(m.Payload), Sequence: m.Sequence})
	if b.fault == "rejects" {
		m.Done(errors.New("disk full"))
	} else {
		m.Done(nil)
	}
	return nil
}

// miscount returns 1 if the broker has the fault.
func (b *fakeBroker) miscount(fault string) int64 {
	if b.fault != fault {
		return 0
	}
	b.timeOut()
	return 1
}

func (b *fakeBroker) Stored(context.Context) (int64, error) {
	return int64(len(b.messages)) - b.miscount("loses a publish"), nil
}

func (b *fakeBroker) Unacked(context.Context) (int64, error) { return b.miscount("loses an ack"), nil }

// Consume delivers each message twice.
func (b *fakeBroker) Consume(_, _ context.Context, _ int, handle func([]byte)) error {
	for _, m := range b.messages[:int64(len(b.messages))-b.miscount("skips a message")] {
		if b.fault == "truncates" {
			m.Payload = m.Payload[:4]
		}
		if Matches(m.Sequence) || b.fault == "ignores the filter" {
			handle(m.Payload)
			handle(m.Payload)
		}
	}
	return nil
}

func TestOnlyVerifiedWorkCounts(t *testing.T) {
	for fault, want := range map[string]string{
		"none":               "",
		"rejects":            "disk full",
		"loses a publish":    "stores 99 messages",
		"skips a message":    "received 9 of 10",
		"truncates":          "received 4 bytes",
		"ignores the filter": "unexpected message 0",
		"loses an ack":       "no ack for 1",
	} {
		t.Run(fault, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			b, s := &fakeBroker{fault: fault, timeOut: cancel}, Find("filter")
			s.Backlog, s.Window, s.Subscriptions, s.Workers = 100, 4, 3, 2
			r := Runner{Broker: b}
			result, err := r.Run(ctx, &Request{Spec: &s})
			if want == "" && (err != nil || result.Median.Messages != 30) {
				t.Errorf("got %+v, %v; want 10 messages for each of 3 subscriptions", result, err)
			}
			if want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
				t.Errorf("got error %v, want %q", err, want)
			}
			if err := r.DeleteBacklogs(ctx); err != nil || !b.deleted {
				t.Errorf("the topic was not deleted: %v", err)
			}
		})
	}
}
