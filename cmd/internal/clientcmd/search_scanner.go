package clientcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file scans a topic for messages. It reads like any other client, so the broker's
// permissions and quotas apply, and it changes nothing.

// fetchMessages is the most that one request reads.
const fetchMessages = 1000

// searchQuery selects messages. A message must satisfy every part that is set.
type searchQuery struct {
	Key        *string            // the whole key
	Text       string             // a part of the payload
	Attributes map[string]*string // a nil value matches any value
	// The event time, or the append time of a message without one, is in [Since, Until).
	Since, Until *time.Time
}

// Matches reports whether a message satisfies the query.
func (q *searchQuery) Matches(m *client.Message) bool {
	at := m.EventTime
	if at.IsZero() {
		at = m.AppendTime
	}
	tooEarly := q.Since != nil && at.Before(*q.Since)
	tooLate := q.Until != nil && !at.Before(*q.Until)
	if tooEarly || tooLate {
		return false
	}
	for name, want := range q.Attributes {
		if got, ok := m.Attributes[name]; !ok || want != nil && got != *want {
			return false
		}
	}
	return (q.Key == nil || string(m.Key) == *q.Key) && bytes.Contains(m.Payload, []byte(q.Text))
}

// searchRange is the offsets [From, To) of a partition.
type searchRange struct {
	Partition uint32
	From, To  uint64
	Gaps      call.Gaps
	reached   time.Time // append time of the last message read
}

// countBelow returns how many messages the range can have below an offset.
func (r *searchRange) countBelow(end uint64) uint64 {
	return r.Gaps.Count(model.Offset(r.From), model.Offset(end))
}

// searchFetch is client.Client.Fetch.
type searchFetch func(context.Context, client.FetchRequest) (*client.FetchResult, error)

// searchScanner reads ranges, always continuing with the one that is furthest back in time.
type searchScanner struct {
	Fetch  searchFetch
	Topic  string
	Ranges []searchRange // what is left

	Messages, Bytes uint64 // read so far
	Deleted         uint64 // messages that retention removed before they were read
	Gaps            uint64 // offsets that were passed: compacted messages, and copies for one subscription

	buffer []*client.Message // of Ranges[active]
	active int
	oldest time.Time // earliest append time read
}

// Left returns the number of messages that have not been read.
func (s *searchScanner) Left() (n uint64) {
	for _, r := range s.Ranges {
		n += r.countBelow(r.To)
	}
	return n
}

// Reached returns the append time before which every message was read. It is zero while a range
// has not been started.
func (s *searchScanner) Reached() time.Time {
	if i := s.earliest(); i >= 0 {
		return s.Ranges[i].reached
	}
	return time.Time{}
}

// Resume returns a time from which another scan finds everything that is left. It reports false if
// that scan would skip nothing, and so stop at the same place.
func (s *searchScanner) Resume() (time.Time, bool) {
	at := s.Reached()
	return at, at.After(s.oldest)
}

func (s *searchScanner) earliest() int {
	best := -1
	for i, r := range s.Ranges {
		if r.From < r.To && (best < 0 || r.reached.Before(s.Ranges[best].reached)) {
			best = i
		}
	}
	return best
}

// Next returns the next message, or nil at the end.
func (s *searchScanner) Next(ctx context.Context) (*client.Message, error) {
	for len(s.buffer) == 0 {
		if s.active = s.earliest(); s.active < 0 {
			return nil, nil
		}
		if err := s.fill(ctx, &s.Ranges[s.active]); err != nil {
			return nil, err
		}
	}
	m, r := s.buffer[0], &s.Ranges[s.active]
	s.Gaps += r.countBelow(m.Offset)
	s.buffer, r.From, r.reached = s.buffer[1:], m.Offset+1, m.AppendTime
	if s.Messages++; s.Messages == 1 || m.AppendTime.Before(s.oldest) {
		s.oldest = m.AppendTime
	}
	s.Bytes += uint64(len(m.Key) + len(m.Payload))
	for name, value := range m.Attributes {
		s.Bytes += uint64(len(name) + len(value))
	}
	return m, nil
}

func (s *searchScanner) fill(ctx context.Context, r *searchRange) error {
	result, err := s.Fetch(ctx, client.FetchRequest{Topic: s.Topic, Partition: r.Partition, Offset: r.From,
		MaxMessages: uint32(min(r.To-r.From, fetchMessages))})
	if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == client.ReasonOffsetTooOld && e.Start > r.From {
		start := min(e.Start, r.To)
		s.Deleted, r.From = s.Deleted+r.countBelow(start), start
		return nil
	} else if err != nil {
		return err
	}
	if len(result.Messages) == 0 && result.Next < r.To {
		return fmt.Errorf("partition %d has no message at offset %d; was the topic recreated?", r.Partition, r.From)
	}
	s.buffer = slices.DeleteFunc(result.Messages, func(m *client.Message) bool { return m.Offset >= r.To })
	if len(s.buffer) == 0 {
		s.Gaps, r.From = s.Gaps+r.countBelow(r.To), r.To
	}
	return nil
}
