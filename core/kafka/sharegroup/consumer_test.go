package sharegroup

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

const lock = 30 * time.Second

func newConsumer() *Consumer {
	c := NewConsumer("Ab+/")
	c.Bind(&call.ShareBinding{Subscription: model.Subscription{TopicName: "t", Name: "g",
		Settings: model.ShareSettings{}.Settings("g")}})
	return c
}

func delivered(delivery uint64, from, to model.Offset) *call.PullResult {
	return &call.PullResult{Delivery: delivery, Ranges: []call.PulledRange{{Range: call.Range{From: from, To: to}}}}
}

func named(c call.Client) (offsets []call.PartitionOffset, deliveries []uint64) {
	switch c := c.(type) {
	case *call.Ack:
		return c.Offsets, c.Deliveries
	case *call.Nack:
		return c.Offsets, c.Deliveries
	}
	return c.(*call.ExtendLease).Offsets, c.(*call.ExtendLease).Deliveries
}

// The model has one entry for each offset.
func TestAcknowledgementsNameTheLatestDeliveryOfHeldRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c, held, now, deliveries := newConsumer(), map[model.Offset]lease{}, model.Mono(1), uint64(0)
		span := func() (from, to model.Offset) {
			from = model.Offset(rapid.IntRange(0, 12).Draw(t, "from"))
			return from, from + model.Offset(rapid.IntRange(1, 6).Draw(t, "count"))
		}
		t.Repeat(map[string]func(*rapid.T){
			"wait": func(*rapid.T) { now = now.Add(lock / 3) },
			"acquire": func(*rapid.T) {
				from, to := span()
				deliveries++
				c.Acquire(delivered(deliveries, from, to), now)
				for o := from; o < to; o++ {
					held[o] = lease{delivery: deliveries, expires: now.Add(lock)}
				}
			},
			"acknowledge": func(t *rapid.T) {
				from, to := span()
				types := rapid.SliceOfN(rapid.Int8Range(Gap, Renew), int(to-from), int(to-from)).Draw(t, "types")
				a := c.Acknowledge([]PartitionAcks{{Batches: []Batch{{int64(from), int64(to) - 1, types}}}}, now)
				isHeld, count := true, 0
				for o := from; o < to; o++ {
					isHeld = isHeld && held[o].expires > now
				}
				for _, made := range a.Calls {
					offsets, ids := named(made)
					count += len(offsets)
					for i, o := range offsets {
						if ids[i] != held[o.Offset].delivery {
							t.Fatalf("offset %d is named with delivery %d", o.Offset, ids[i])
						}
					}
				}
				if isHeld != (a.Err(0) == nil) || isHeld != (count == len(types)) || (!isHeld && count > 0) {
					t.Fatalf("held: %t; got %v and calls for %d records", isHeld, a.Err(0), count)
				}
				a.Finish()
				for o := from; isHeld && o < to; o++ {
					if types[o-from] == Renew {
						held[o] = lease{delivery: held[o].delivery, expires: now.Add(lock)}
					} else {
						delete(held, o)
					}
				}
			},
		})
	})
}

func TestAnAcceptCanBeRepeatedOnlyWhileItsOutcomeIsOpen(t *testing.T) {
	c := newConsumer()
	c.Acquire(delivered(1, 0, 2), 1)
	accept := func(result call.ClientResult, err *model.Error) kafka.Code {
		a := c.Acknowledge([]PartitionAcks{{Batches: []Batch{{0, 1, []AckType{Accept}}}}}, 2)
		for i := range a.Calls {
			a.Record(i, result, err)
		}
		a.Finish()
		if a.Err(0) == nil {
			return kafka.None
		}
		return a.Err(0).Code
	}
	unknown := model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0, "no response")
	refused := &call.AckCallResult{Refused: []call.RefusedLease{{Why: call.RefusedEnded}}}
	got := [...]kafka.Code{accept(nil, unknown), accept(refused, nil), accept(&call.AckCallResult{}, nil)}
	if want := [...]kafka.Code{kafka.RequestTimedOut, kafka.InvalidRecordState, kafka.InvalidRecordState}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMalformedAcknowledgements(t *testing.T) {
	for name, batches := range map[string][]Batch{
		"negative":    {{-1, 0, []AckType{Accept}}},
		"reversed":    {{2, 1, []AckType{Accept}}},
		"overlapping": {{0, 2, []AckType{Accept}}, {2, 3, []AckType{Release}}},
		"no type":     {{0, 0, nil}},
		"few types":   {{0, 2, []AckType{Accept, Accept}}},
		"unknown":     {{0, 0, []AckType{5}}},
		"renewal":     {{0, 0, []AckType{Renew}}},
	} {
		if Validate(batches, false) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestOnlyTheClientEndsALockWithKeyOrder(t *testing.T) {
	for _, keyOrdered := range []bool{false, true} {
		for _, end := range []End{ClientLeft, NodeStopped, RequestRefused} {
			c := newConsumer()
			c.keyOrdered = keyOrdered
			c.Acquire(delivered(1, 0, 1), 1)
			releases := len(c.Close(2, end)) > 0
			if want := !keyOrdered || end == ClientLeft; releases != want {
				t.Errorf("key order %v, end %d: releases is %v", keyOrdered, end, releases)
			}
		}
	}
}

func TestAPullPrefetchesWhileTheClientCanStillAcknowledge(t *testing.T) {
	c := newConsumer()
	check := func(when string, p model.Partition, want bool) {
		if got := c.Pull([]model.Partition{p}, 1, 1, 0).Prefetches; got != want {
			t.Errorf("%s: Prefetches is %v", when, got)
		}
	}
	c.Acquire(delivered(1, 0, 1), 1)
	check("with a record", 0, true)
	check("after its partition has moved", 1, false)
	a := c.Acknowledge([]PartitionAcks{{Batches: []Batch{{Types: []AckType{Accept}}}}}, 2)
	a.Record(0, nil, model.Errorf(model.Unavailable, "no leader"))
	a.Finish()
	check("after a failed accept", 0, false)
	c.Acquire(delivered(2, 1, 2), 3)
	check("with another record", 0, true)
	c.Reopen()
	check("after a new session", 0, false)
}

func TestAConsumerIsQuickWhileItAcknowledgesSoon(t *testing.T) {
	c, now := newConsumer(), model.Mono(1)
	work := func(offset model.Offset, job time.Duration) (wasQuickAtTheEnd bool) {
		c.Acquire(delivered(uint64(offset)+1, offset, offset+1), now)
		now = now.Add(job)
		wasQuickAtTheEnd = c.IsQuick(now)
		accept := []Batch{{int64(offset), int64(offset), []AckType{Accept}}}
		c.Acknowledge([]PartitionAcks{{Batches: accept}}, now).Finish()
		return wasQuickAtTheEnd
	}
	if work(0, QuickHold/2) || !c.IsQuick(now.Add(time.Hour)) {
		t.Error("a consumer must be quick from its first short job on, and no earlier")
	}
	if work(1, QuickHold) || c.IsQuick(now) {
		t.Error("a consumer is quick during or after a long job")
	}
}
