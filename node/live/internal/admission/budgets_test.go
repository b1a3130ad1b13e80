package admission

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

func TestBudgetsFitTheirLimits(t *testing.T) {
	for memory := int64(256 << 20); memory < 1<<40; memory += memory / 2 {
		b := NewBudgets(Resources{Memory: memory})
		sum := b.RequestBytes + b.ResponseBytes + b.PacketBytes + b.Core.SegmentQueueBytes +
			int64(b.Core.RecentBytes+b.Core.JournalQueueBytes)
		idle := New(b)
		fits := idle.Requests.Hold(engine.Client{}).Take(ReadMaxBytes + idle.maxOverhead())
		if sum > memory/2 || !fits || int64(idle.maxOverhead()) < b.RequestBytes/3 {
			t.Errorf("%d bytes of memory: %+v", memory, b)
		}
	}
	for files := 64; files < 1<<21; files += files / 2 {
		b := NewBudgets(Resources{OpenFiles: files, Peers: 3})
		if left := files - b.StorageFiles - b.ClientConns - b.reserveConns; left < 30 {
			t.Errorf("%d descriptors leave %d for the journal and the runtime", files, left)
		}
	}
	explicit := Resources{Memory: 256 << 20, Limits: core.Limits{RecentBytes: 100 << 20}}
	if got := NewBudgets(explicit).Core.RecentBytes; got != 100<<20 {
		t.Errorf("an explicit limit became %d", got)
	}
}

// slow is a connection that notes until when it may write, and takes so many pieces.
type slow struct {
	http.ResponseWriter
	takes, wrote int
	until        time.Time
}

func (s *slow) SetWriteDeadline(t time.Time) error { s.until = t; return nil }

func (s *slow) Write(p []byte) (int, error) {
	if s.takes == 0 && !s.until.IsZero() {
		return 0, context.DeadlineExceeded
	}
	s.takes, s.wrote = s.takes-1, s.wrote+len(p)
	return len(p), nil
}

// A reader that hangs would keep its answer in memory for good.
func TestEachPieceOfALargeAnswerHasItsTime(t *testing.T) {
	answer := make([]byte, 5*callnet.PieceBytes/2)
	s := &slow{takes: 1}
	if n, err := (patient{s}).Write(answer); err == nil || n != callnet.PieceBytes {
		t.Errorf("to a reader that takes one piece %d bytes are written: %v", n, err)
	}
	s = &slow{takes: 3}
	if n, err := (patient{s}).Write(answer); err != nil || n != len(answer) || s.wrote != n {
		t.Errorf("%d of %d bytes are written: %v", n, len(answer), err)
	}
	if !s.until.IsZero() {
		t.Error("the connection's next answer has this one's time")
	}
}

func TestResponsesCountWhileTheyWaitToBeBuilt(t *testing.T) {
	c := New(NewBudgets(Resources{Memory: 512 << 20}))
	c.Responses.Hold(engine.Client{}).Force(int(c.Budgets.ResponseBytes))
	v := batch.Encode([]batch.Message{{Payload: make([]byte, 2*LargeResponseBytes)}}, batch.Options{})
	ranges := []call.PulledRange{{Range: call.Range{To: 1000}, Batches: []batch.View{v}}} // enough messages to need a slot
	build := func() (*int, *model.Error) { return nil, nil }
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := WithSlot(ctx, c, Decoded, ranges, build); err == nil || err.Reason != model.ReasonThrottled {
		t.Errorf("got %v, want THROTTLED", err)
	}
}

func TestBackgroundWorkFollowsTheMemoryLimit(t *testing.T) {
	const coordinators, passes, slotBytes = 4, 2, 16
	for memory := int64(256 << 20); memory < 1<<40; memory += memory / 2 {
		b := NewBudgets(Resources{Memory: memory})
		l := b.Core
		keyTable := l.CompactionKeys / 3 * 4 * slotBytes
		parts := []int{l.NodeScheduleBytes, l.TransferBytes, coordinators * l.GroupBytes, passes * keyTable,
			l.BackgroundReads << 20, int(b.PushBytes)}
		sum := 0
		for _, bytes := range parts {
			sum += bytes
		}
		if slices.Contains(parts, 0) || int64(sum) > memory/3 || keyTable&(keyTable-1) != 0 {
			t.Errorf("%d bytes of memory: %v", memory, parts)
		}
	}
}

func TestSharesAddUpToAtMostTheLimit(t *testing.T) {
	for memory := int64(256 << 20); memory < 1<<40; memory += memory / 16 {
		cfg := Resources{Memory: memory, StoreFiles: 1, PushFiles: 1}
		b := NewBudgets(cfg)
		if total := b.total(cfg); total > memory {
			t.Errorf("the budgets of %d MiB add up to %d MiB", memory>>20, total>>20)
		}
	}
}

func TestEveryBudgetOfAControlIsInTheTotal(t *testing.T) {
	c := New(Budgets{RequestBytes: 1 << 10, ResponseBytes: 1 << 12, Streams: 1, loginBytes: 1 << 20})
	var sum int64
	for field, value := range reflect.ValueOf(c).Elem().Fields() {
		if field.Type == reflect.TypeFor[*Budget]() {
			sum += value.Interface().(*Budget).limit
		}
	}
	if total := c.Budgets.total(Resources{}); total != sum {
		t.Errorf("the total is %d, but the budgets have %d", total, sum)
	}
}
