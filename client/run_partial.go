package client

import (
	"context"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/session"
)

// runPartial is RunBatch for sqlstore, whose transaction may end before the batch does; see clientinfo.PartialHandler.
func (s *Subscriber) runPartial(ctx context.Context, maxMessages int, f clientinfo.PartialHandler) error {
	if err := s.cfg.refuseBatchWait(); err != nil {
		return err
	}
	// The subscriber is unused. Its session counts the parked partitions as one more handler.
	s.cfg.session.Parked = map[model.Partition]bool{}
	s.cfg.session.Concurrency = max(s.cfg.session.Concurrency, 2)
	s.s = session.NewConsumer(s.cfg.session)
	r := &run{s: s, batch: &batching{maxMessages: maxMessages, isPartial: true}}
	r.call = func(ctx context.Context, out []handedOut) error {
		messages := make([]*Message, len(out))
		for i := range out {
			messages[i] = &out[i].m
		}
		delay, err := f(ctx, messages)
		r.putBack(out, delay)
		return err
	}
	return r.start(ctx)
}

// putBack takes the unsettled messages out of a call that is about to end, and queues them again.
func (r *run) putBack(out []handedOut, delay time.Duration) {
	s := r.s
	var rest []session.Delivery
	s.mu.Lock()
	now := s.c.now()
	for i := range out {
		receipt := &out[i].r
		if receipt.told || receipt.handler.abandoned {
			continue
		}
		receipt.noteSettled(false)
		s.s.Interrupt(now, receipt.d)
		rest = append(rest, *receipt.d)
	}
	// Under the lock, because a call that is abandoned loses its key.
	if len(rest) > 0 {
		r.jobs.putBack(job{key: s.cfg.orderKey(&rest[0], r.batch), ds: rest}, delay)
	}
	if partition := out[0].r.d.Partition; delay > 0 {
		s.cfg.session.Parked[partition] = true
		s.nudge()
	} else {
		delete(s.cfg.session.Parked, partition)
	}
	s.settle()
}
