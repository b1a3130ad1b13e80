package checker_test

import (
	"testing"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/internal/testkit/drawn"
)

// TestDrawnHistories plants one change in drawn histories and wants it noticed.
func TestDrawnHistories(t *testing.T) {
	changes := map[string]func(h *checker.History, f *checker.Final) bool{
		checker.LostWrite: func(_ *checker.History, f *checker.Final) bool {
			l := &f.Logs[1]
			l.HighWatermark--
			l.Messages = l.Messages[:len(l.Messages)-1]
			return true
		},
		checker.Inconsistent: func(h *checker.History, _ *checker.Final) bool {
			for i := range h.Ops {
				if p := h.Ops[i].Pull; p != nil && i > len(h.Ops)/2 && len(p.Messages) > 0 {
					p.Messages[0].Payload++
					return true
				}
			}
			return false
		},
		checker.AckAfterSeek: func(h *checker.History, _ *checker.Final) bool {
			for i, sought := 0, (*checker.Seek)(nil); i < len(h.Ops); i++ {
				if s := h.Ops[i].Seek; s != nil {
					sought = s
				}
				if a := h.Ops[i].Ack; a != nil && sought != nil && h.Ops[i].Outcome == checker.OutcomeOK &&
					a.Subscription == sought.Subscription && a.Partition == sought.Partitions[0] {
					a.Generation = sought.Generation - 1
					return true
				}
			}
			return false
		},
		checker.CursorBack: func(_ *checker.History, f *checker.Final) bool {
			f.Subscriptions[0].Partitions[2].Offset--
			return true
		},
	}
	for seed := range uint64(6) {
		for name, change := range changes {
			h, final := drawn.History(seed, 5000, 4)
			if report := checker.Check(h, final); report.Result() != checker.OK {
				t.Fatalf("seed %d: %s", seed, report)
			}
			changed := change(h, &final)
			if v, _ := checker.Check(h, final).Get(name); changed && v.Result != checker.Failed {
				t.Errorf("seed %d: %s was not noticed", seed, name)
			}
		}
	}
}

func BenchmarkCheck(b *testing.B) {
	h, final := drawn.History(7, 100_000, 16)
	b.ReportAllocs()
	for b.Loop() {
		if checker.Check(h, final).Result() != checker.OK {
			b.Fatal("not ok")
		}
	}
	b.ReportMetric(float64(len(h.Ops))*float64(b.N)/b.Elapsed().Seconds(), "ops/s")
}
