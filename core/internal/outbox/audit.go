package outbox

import (
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// Audit checks the state of a log that ends at end.
func (s *State) Audit(a *audit.Report, end model.Offset) {
	s.Open.audit(a, end)
	a.Require("each batch in the outbox has an epoch", uint64(len(s.Batches)) <= uint64(s.Epoch))
	s.Letters.Redriven.audit(a, end)
	s.Letters.Dismissed.audit(a, end)
	a.Require("a dead letter is being sent only while the outbox has batches", len(s.Letters.Sending) == 0 || s.Sending())
}

func (s *Set) audit(a *audit.Report, end model.Offset) {
	var previous uint64
	for _, r := range s.runs {
		a.Require("runs of open offsets ascend", previous <= r.from && r.from < r.to && r.to <= s.tail)
		oneWord := r.to == r.from+1
		a.Require("only a run of one word has closed offsets", r.bits == allOpen || (oneWord && r.bits != 0))
		previous = r.to
	}
	// The counter also disagrees if an offset beyond the log is closed.
	a.Equal("closed offsets in the log", int(s.closed), int(uint64(end)-s.Count(0, end)))
}

// Audit checks that the sender works on the state's transfer, and sends each partition's batches in order.
func (s *Sender) Audit(a *audit.Report, state *State) {
	a.Require("the outbox holds one transfer until it is sent",
		s.state.Epoch == state.Epoch && len(s.state.Batches) == len(state.Batches))
	unfinished, sending := map[Destination]bool{}, 0
	for i, p := range s.progress {
		to := Destination{Topic: s.state.Batches[i].Topic, Partition: s.state.Batches[i].Partition}
		a.Require("a batch is sent after the earlier ones to its partition are stored", p == unsent || !unfinished[to])
		if p != finished {
			unfinished[to] = true
		}
		sending += audit.Count(p == inFlight)
	}
	a.AtMost("appends of a transfer", sending, maxInFlight)
}
