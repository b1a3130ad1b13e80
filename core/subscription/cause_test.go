package subscription

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (b *bench) nackWith(d *call.Delivered, detail *call.NackDetail, offsets ...model.Offset) {
	b.Helper()
	req := &call.NackCursors{Target: target(), Member: "a", Generation: d.Generation, Offsets: at(0, offsets...),
		Detail: detail}
	for range offsets {
		req.Deliveries = append(req.Deliveries, d.Delivery)
	}
	if err := must[*call.Acked](b, req).Results[0].Err; err != nil {
		b.Fatal(err)
	}
}

func TestDeadLetterNamesItsCause(t *testing.T) {
	const short, long = time.Second, time.Minute
	for _, tc := range []struct {
		attempts     uint32
		ack, session time.Duration
		detail       *call.NackDetail
		want         string
	}{
		{1, long, long, &call.NackDetail{Error: "no user"}, "nacked|nacked on attempt 1 of 1|no user"},
		{5, long, long, &call.NackDetail{Error: "bad", Reject: true}, "rejected|rejected on attempt 1 of 5|bad"},
		{1, short, long, nil, "timed-out|ack deadline passed on attempt 1 of 1|"},
		{1, long, short, nil, "member-lost|member's session expired on attempt 1 of 1|"},
	} {
		for _, mode := range []model.Mode{model.ModeOrdered, model.ModeShared} {
			t.Run(fmt.Sprint(mode, tc.want), func(t *testing.T) {
				c := newCemetery(t, tc.attempts)
				c.settings.Mode, c.settings.AckDeadline, c.settings.SessionTimeout = mode, tc.ack, tc.session
				c.create()
				if d := c.pull("a", 0, 1); tc.detail != nil {
					c.nackWith(d, tc.detail, 0)
				}
				c.Advance(2 * short)
				c.Settle()
				c.failover()
				c.serve()
				c.wantLetters(1)
				got := map[string]string{}
				for _, a := range c.letters[0].Attributes {
					got[a.Name] = a.Value
				}
				if all := got[AttributeCause] + "|" + got[attributeReason] + "|" + got[AttributeError]; all != tc.want {
					t.Errorf("the letter says %q", all)
				}
				var counts DeadLetterCounts
				c.machine().CountDeadLetters(&counts)
				counts.Each(func(cause string, n uint64) {
					if counted := cause == got[AttributeCause]; counted != (n == 1) {
						t.Errorf("%d letters are counted as %s", n, cause)
					}
				})
			})
		}
	}
}

func TestSnapshotHoldsEachErrorTextOnce(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{MaxAttempts: 2, DeadLetterTopic: "missing"})
	d, long := b.draw("a", 0, 5, 5), strings.Repeat("x", 2*call.MaxNackErrorBytes)
	b.nackWith(d, &call.NackDetail{Error: long, Reject: true}, 0, 2)
	b.nackWith(d, &call.NackDetail{Error: "other", Reject: true}, 1)
	b.nackWith(d, &call.NackDetail{Error: "has an attempt left"}, 3)
	saved, restored := b.machine().Snapshot(), New(b.config)
	if err := restored.Restore(saved); err != nil {
		t.Fatal(err)
	}
	if len(saved) > call.MaxNackErrorBytes+300 || !bytes.Equal(restored.Snapshot(), saved) {
		t.Errorf("the snapshot has %d bytes, or changes when it is restored", len(saved))
	}
	for o, want := range []string{call.NackError(long), "other", call.NackError(long), ""} {
		if f := restored.state.Subscription(b.nextID).Partition(0).Failure(model.Offset(o)); f.Text() != want {
			t.Errorf("offset %d has the text %.20q", o, f.Text())
		}
	}
}
