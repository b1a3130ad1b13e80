package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// franzShareMember acknowledges as share.go describes.
type franzShareMember struct {
	role   string
	client *kgo.Client

	mu sync.Mutex
	// confirmed has the partitions with an outcome since the last flush, and whether all their outcomes were successes.
	confirmed map[int32]bool
}

func consumeShared(role string) (err error) {
	m := &franzShareMember{role: role, confirmed: map[int32]bool{}}
	options := []kgo.Opt{kgo.ShareGroup(own.groupID(role)), kgo.ConsumeTopics(own.topicsOf(role)...),
		kgo.ShareAckCallback(m.noteOutcomes),
		kgo.FetchMaxWait(retryPause)} // acknowledgments wait behind a pending fetch
	if role != dynamicMember {
		options = append(options, kgo.ShareMaxRecordsStrict())
	}
	m.client, err = connectFranz(options...)
	if err != nil {
		return err
	}
	defer m.client.Close()
	for {
		fetches := m.client.PollFetches(context.Background())
		for _, failure := range fetches.Errors() {
			_, lostSession := errors.AsType[*kgo.ErrGroupSession](failure.Err)
			if !lostSession && !kerr.IsRetriable(failure.Err) {
				return failure.Err
			}
			fmt.Fprintln(os.Stderr, role, failure.Err)
		}
		if err := m.handle(fetches.Records()); err != nil {
			return err
		}
	}
}

func (m *franzShareMember) noteOutcomes(_ *kgo.Client, results kgo.ShareAckResults) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range results {
		if r.Err != nil {
			fmt.Fprintln(os.Stderr, m.role, r.Topic, r.Partition, r.Err)
		}
		succeeded, hasOutcome := m.confirmed[r.Partition]
		if r.Topic == own.topic() {
			m.confirmed[r.Partition] = r.Err == nil && (succeeded || !hasOutcome)
		}
	}
}

func (m *franzShareMember) handle(records []*kgo.Record) error {
	var ended, renewed []*kgo.Record
	for _, r := range records {
		choice := r.Offset % choices
		if choice == releases && r.DeliveryCount() == 1 {
			fmt.Println("held", groupOf(m.role), r.Partition, r.Offset)
			r.Ack(kgo.AckRelease)
			continue
		}
		printRead(m.role, r.Topic, r.Partition, r.Offset, r.Value)
		switch choice {
		case rejects:
			r.Ack(kgo.AckReject)
		case renews:
			r.Ack(kgo.AckRenew)
			renewed = append(renewed, r)
			continue
		default:
			r.Ack(kgo.AckAccept)
		}
		ended = append(ended, r)
	}
	if err := m.flush(ended); err != nil {
		return err
	}
	for _, r := range renewed {
		r.Ack(kgo.AckAccept)
	}
	return m.flush(renewed)
}

// flush waits for the outcomes of all acknowledgments, and prints those of the records that were confirmed.
func (m *franzShareMember) flush(records []*kgo.Record) error {
	if err := m.client.FlushAcks(context.Background()); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range records {
		if r.Topic == own.topic() && m.confirmed[r.Partition] {
			fmt.Println("settled", groupOf(m.role), r.Partition, r.Offset)
		}
	}
	clear(m.confirmed)
	return nil
}
