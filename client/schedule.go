package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// ScheduledMessage is a message that the broker appends to its topic when it is due.
type ScheduledMessage struct {
	Message *Message
	// At is the due time, at most 366 days ahead. If it is zero, the message is due after Delay.
	At    time.Time
	Delay time.Duration
	// Partition overrides the partition that the key selects.
	Partition *uint32
	// ID is set on listed messages. Schedule ignores it, so a listed message can be scheduled again.
	ID string
}

// Schedule stores up to 10,000 messages, all or none, and returns their IDs. Its retries create no
// duplicates, but a new call after an Error with Maybe can, unless the messages have a Message.ID. The repeat of such a
// message is not stored, and gets the ID of the first.
func (c *Client) Schedule(ctx context.Context, topic string, messages ...ScheduledMessage) ([]string, error) {
	req := &tapedeckv1.ScheduleRequest{Topic: topic, Messages: make([]*tapedeckv1.ScheduledMessage, len(messages))}
	for i := range messages {
		var err error
		if req.Messages[i], err = messages[i].encode(fmt.Sprintf("messages[%d]", i)); err != nil {
			return nil, err
		}
	}
	if err := c.checkAcceptsIDs(ctx, req); err != nil {
		return nil, err
	}
	p, err := c.scheduleProducers.take(ctx, c)
	if err != nil {
		return nil, err
	}
	req.Producer = &tapedeckv1.Producer{Id: p.id, Epoch: p.epoch, Sequence: p.next[topic], Start: true}
	resp, err := repeat(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.ScheduleResponse, error) {
		return n.schedule.Schedule(ctx, req)
	})
	if e, failed := errors.AsType[*Error](err); failed {
		if !e.Maybe && (e.Code == connect.CodeResourceExhausted || e.Code == connect.CodeNotFound) {
			c.scheduleProducers.put(p)
		}
		return nil, e
	}
	p.next[topic] += uint64(len(messages))
	c.scheduleProducers.put(p)
	ids := make([]string, len(resp.GetResults()))
	for i, r := range resp.GetResults() {
		ids[i] = r.GetId()
	}
	return ids, nil
}

// checkAcceptsIDs refuses message IDs that a node might ignore.
func (c *Client) checkAcceptsIDs(ctx context.Context, req *tapedeckv1.ScheduleRequest) error {
	hasID := func(m *tapedeckv1.ScheduledMessage) bool { return m.GetMessage().GetId() != "" }
	if c.acceptsIDs.Load() || !slices.ContainsFunc(req.GetMessages(), hasID) {
		return nil
	}
	t, err := c.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: req.GetTopic()})
	if err != nil {
		return err
	}
	if !t.GetAcceptsIds() {
		return fromModel(session.IDsUnsupported(), false)
	}
	c.acceptsIDs.Store(true) // the cluster version never falls
	return nil
}

func (s *ScheduledMessage) encode(field string) (*tapedeckv1.ScheduledMessage, error) {
	m := s.Message
	if err := m.check(field); err != nil {
		return nil, err
	}
	out := &tapedeckv1.ScheduledMessage{Partition: s.Partition,
		Message: &tapedeckv1.Message{Key: m.Key, Payload: m.Payload, Attributes: m.Attributes}}
	if m.Tombstone {
		out.Message.Tombstone = new(true)
	}
	if m.isDeduplicated() {
		out.Message.Id = new(m.ID)
	} else if m.ID != "" {
		out.Message.Attributes = map[string]string{}
		maps.Copy(out.Message.Attributes, m.Attributes)
		out.Message.Attributes[batch.IDAttribute] = m.ID
	}
	if len(m.Attributes) > 0 || m.ID != "" { // protobuf cannot encode invalid text
		encoded := m.encode()
		if err := encoded.Check(field, model.MaxLargeMessageBytes); err != nil {
			return nil, fromModel(err, false)
		}
	}
	if !m.EventTime.IsZero() {
		out.Message.EventTime = timestamppb.New(m.EventTime)
	}
	switch {
	case s.At.IsZero():
		out.Due = &tapedeckv1.ScheduledMessage_Delay{Delay: durationpb.New(s.Delay)}
	case s.Delay != 0:
		return nil, fromModel(model.Invalid(field, "has both At and Delay; set one"), false)
	default:
		out.Due = &tapedeckv1.ScheduledMessage_DueTime{DueTime: timestamppb.New(s.At)}
	}
	return out, nil
}

// ListScheduled returns one page of a topic's pending messages, and their number.
func (c *Client) ListScheduled(ctx context.Context, r *tapedeckv1.ListScheduledRequest,
) (*tapedeckv1.ListScheduledResponse, error) {
	return query(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.ListScheduledResponse, error) {
			return n.schedule.ListScheduled(ctx, r)
		})
}

// Scheduled iterates over a topic's pending messages in storage order. A message that the broker
// moves meanwhile appears twice. An error ends the iteration.
func (c *Client) Scheduled(ctx context.Context, topic string) iter.Seq2[ScheduledMessage, error] {
	return func(yield func(ScheduledMessage, error) bool) {
		for token, more := "", true; more; more = token != "" {
			page, err := c.ListScheduled(ctx, &tapedeckv1.ListScheduledRequest{Topic: topic, PageToken: token, PageSize: 10_000})
			if err != nil {
				yield(ScheduledMessage{}, err)
				return
			}
			for _, s := range page.GetMessages() {
				wire := s.GetMessage()
				m := &Message{Topic: topic, Key: wire.GetKey(), Payload: wire.GetPayload(), Attributes: wire.GetAttributes(),
					Tombstone: wire.GetTombstone()}
				m.setReceivedID(wire.GetId())
				if wire.GetEventTime() != nil {
					m.EventTime = wire.GetEventTime().AsTime()
				}
				if !yield(ScheduledMessage{Message: m, At: s.GetDueTime().AsTime(), Partition: s.Partition, ID: s.GetId()}, nil) {
					return
				}
			}
			token = page.GetNextPageToken()
		}
	}
}

// CancelScheduled deletes pending messages, and returns the IDs of those that it canceled. The
// others were released or canceled before. After an Error with Maybe, a repeated call cannot tell which.
func (c *Client) CancelScheduled(ctx context.Context, topic string, ids ...string) ([]string, error) {
	resp, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.CancelScheduledResponse, error) {
			return n.schedule.CancelScheduled(ctx, &tapedeckv1.CancelScheduledRequest{Topic: topic, Ids: ids})
		})
	return resp.GetCanceledIds(), err
}

// maxIdleProducers bounds a producerPool.
const maxIdleProducers = 256

// producerPool lends idempotent producers to calls, so that concurrent calls need no common sequence.
type producerPool struct {
	mu   sync.Mutex
	idle []*pooledProducer
}

type pooledProducer struct {
	id, epoch uint64
	next      map[string]uint64 // sequences by topic
}

func (pool *producerPool) take(ctx context.Context, c *Client) (*pooledProducer, error) {
	pool.mu.Lock()
	if n := len(pool.idle); n > 0 {
		defer pool.mu.Unlock()
		p := pool.idle[n-1]
		pool.idle = pool.idle[:n-1]
		return p, nil
	}
	pool.mu.Unlock()
	opened, err := repeat(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.OpenProducerResponse, error) {
			return n.pubsub.OpenProducer(ctx, &tapedeckv1.OpenProducerRequest{Name: randomName("go"), Anonymous: true})
		})
	if e, failed := errors.AsType[*Error](err); failed {
		e.Maybe = false // no message was sent
		return nil, e
	}
	return &pooledProducer{opened.GetId(), opened.GetEpoch(), map[string]uint64{}}, nil
}

func (pool *producerPool) put(p *pooledProducer) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if len(pool.idle) < maxIdleProducers {
		pool.idle = append(pool.idle, p)
	}
}
