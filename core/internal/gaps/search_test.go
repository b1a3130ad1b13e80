package gaps

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// partition answers reads as a leader does. Every offset outside its gaps has a message.
type partition struct {
	Log
	gaps         call.Gaps // one for each batch, so they can touch
	compactedEnd model.Offset
	reads        int
}

func (p *partition) read(req *call.Read) (call.Response, *model.Error) {
	p.reads++
	if req.Offset < p.Start || (req.Stored && req.Offset < p.compactedEnd) {
		return nil, &model.Error{Code: model.OutOfRange, Reason: model.ReasonOffsetTooOld, Start: p.Start}
	}
	next := req.Offset
	for _, gap := range p.gaps {
		if next < gap.From || next >= gap.To {
			continue
		}
		if req.Stored {
			return &call.ReadResult{Run: batch.NewGap(gap.From, gap.To, 0, 0)}, nil
		}
		next = gap.To
	}
	message := batch.Encode([]batch.Message{{}}, batch.Options{})
	message.StampWith(next, 0, batch.Stamped)
	result := &call.ReadResult{Run: message}
	if next > req.Offset {
		result.Filtered = []call.Range{{From: req.Offset, To: next}}
	}
	return result, nil
}

func (p *partition) search(t *testing.T, s *Search, from model.Offset) call.Gaps {
	t.Helper()
	for req := s.NextRead(p.Log, from); req != nil; req = s.NextRead(p.Log, from) {
		resp, err := p.read(req)
		for range 2 { // a concurrent request gets the same response
			if err := s.Take(req, resp, err); err != nil {
				t.Fatal(err)
			}
		}
	}
	return s.Found(p.Log)
}

func TestSearch(t *testing.T) {
	first, second := call.Range{From: 50, To: 2 * Unit}, call.Range{From: 2*Unit + 7, To: 4 * Unit}
	adjacent, joined := call.Range{From: 2 * Unit, To: 4 * Unit}, call.Range{From: 50, To: 4 * Unit}
	for _, c := range []struct {
		name      string
		p         partition
		last, all call.Gaps
		maxReads  int
	}{
		{"no recovery", partition{Log: Log{0, 50}}, nil, nil, 0},
		{"a long log", partition{Log: Log{0, 2 * Unit}}, nil, nil, 2},
		{"quiet", partition{Log: Log{0, 2 * Unit}, gaps: call.Gaps{first}}, call.Gaps{first}, call.Gaps{first}, 1},
		{"a message follows", partition{Log: Log{0, 2*Unit + 1}, gaps: call.Gaps{first}}, nil, call.Gaps{first}, 1},
		{"two recoveries", partition{Log: Log{0, 4 * Unit}, gaps: call.Gaps{first, second}},
			call.Gaps{second}, call.Gaps{first, second}, 2},
		{"two quiet recoveries", partition{Log: Log{0, 4 * Unit}, gaps: call.Gaps{first, adjacent}},
			call.Gaps{joined}, call.Gaps{joined}, 2},
		{"deleted", partition{Log: Log{2 * Unit, 2*Unit + 1}, gaps: call.Gaps{first}}, nil, nil, 0},
		{"compacted", partition{Log: Log{0, 4*Unit + 1}, gaps: call.Gaps{first, second}, compactedEnd: 4*Unit + 1},
			nil, call.Gaps{first, second}, 82},
		{"a long compacted log", partition{Log: Log{0, Unit + 1}, compactedEnd: Unit + 1}, nil, nil, 40},
	} {
		t.Run(c.name, func(t *testing.T) {
			var cache Cache
			if got := c.p.search(t, cache.Search(nil, 1, c.p.Log), c.p.Next); !slices.Equal(got, c.last) {
				t.Errorf("the search for the end found %v, want %v", got, c.last)
			}
			for range 2 {
				if got := c.p.search(t, cache.Search(nil, 1, c.p.Log), 0); !slices.Equal(got, c.all) {
					t.Errorf("found %v, want %v", got, c.all)
				}
			}
			if c.p.reads > c.maxReads {
				t.Errorf("%d reads, want at most %d", c.p.reads, c.maxReads)
			}
		})
	}
}

func TestAFailedReadIsRepeated(t *testing.T) {
	p := partition{Log: Log{0, 2 * Unit}, gaps: call.Gaps{{From: 50, To: 2 * Unit}}}
	s := new(Cache).Search(nil, 1, p.Log)
	if s.Take(s.NextRead(p.Log, 0), nil, model.Errorf(model.Unavailable, "no leader")) == nil {
		t.Error("the failure is not reported")
	}
	if got := p.search(t, s, 0); !slices.Equal(got, p.gaps) {
		t.Errorf("found %v, want %v", got, p.gaps)
	}
}
