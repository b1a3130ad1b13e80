package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// Pulls apply a subscription's filter. While there are no consumers, the leader reads up to the first match itself, so
// that other messages count neither as waiting nor as lost. It acks them only when retention has deleted them, because
// a new filter may still want them.

const (
	scanInterval = call.RateWindow // it finds a match before that has waited for call.AlarmAfter
	scanBytes    = 256 << 10
)

// filterScan is a range of a partition in which no message matches a filter.
type filterScan struct {
	state.Interval
	filter       string
	ask          uint64 // the read that is under way; 0: none
	hasMatch     bool   // at To
	mayHaveMatch bool   // it has one, or the last read has failed
}

func (s scope) isFilteredAndUnused() bool {
	return s.ls.settings.Filter != "" && len(s.st.Members()) == 0
}

func (s scope) needsScan(p model.Partition) bool {
	return s.isFilteredAndUnused() && s.st.Partition(p).Leased() == 0
}

// scanOf returns a partition's scan, which starts again if the filter has changed or the cursor has left it.
func (s scope) scanOf(p model.Partition) *filterScan {
	scan, from := s.ls.scans[p], s.firstUntried(p)
	if scan == nil || scan.filter != s.ls.settings.Filter || from < scan.From || from > scan.To {
		scan = &filterScan{Interval: state.Interval{From: from, To: from}, filter: s.ls.settings.Filter}
		s.ls.scans[p] = scan
	}
	return scan
}

// scanIfDue continues the scans of all partitions.
func (s scope) scanIfDue(h group.Host) {
	if !s.isFilteredAndUnused() || h.Now() < s.ls.scanAt {
		return
	}
	isFirst := s.ls.scanAt == 0 // after a failover, the consumers are about to return
	s.ls.scanAt = h.Now().Add(scanInterval)
	if isFirst {
		return
	}
	for p := range model.Partition(len(s.st.Partitions())) {
		s.scan(h, p)
	}
}

func (s scope) scan(h group.Host, p model.Partition) {
	topic, exists := h.Catalog().TopicByID(s.st.Topic())
	if !exists || int(p) >= len(topic.Partitions) || !s.needsScan(p) {
		return
	}
	scan := s.scanOf(p)
	if scan.ask != 0 || scan.hasMatch {
		return
	}
	s.m.lastAsk++
	scan.ask = s.m.lastAsk
	s.m.lead.asked[scan.ask] = asked{id: s.st.ID(), source: p}
	h.Ask(scan.ask, topic.Partitions[p],
		&call.Read{Offset: scan.To, MaxBytes: scanBytes, Leader: true, Filter: scan.filter, Matches: 1})
}

// scanned takes the response to a scan's read, which is nil after an error.
func (s scope) scanned(h group.Host, p model.Partition, resp call.Response) {
	scan := s.ls.scans[p]
	scan.ask = 0
	read, isRead := resp.(*call.ReadResult)
	if !isRead {
		scan.mayHaveMatch = true
		return
	}
	from := scan.To
	for _, excluded := range read.Filtered {
		if excluded.From <= scan.To {
			scan.To = max(scan.To, excluded.To)
		}
	}
	scan.hasMatch = scan.To < read.Next
	scan.mayHaveMatch = scan.hasMatch
	if from < scan.To && scan.To < read.HighWatermark {
		s.scan(h, p)
	}
}

// passUnmatched acks the messages below a log start that a scan has excluded.
func (s scope) passUnmatched(h group.Host, start state.Place) {
	scan := s.ls.scans[start.Partition]
	if scan == nil || scan.filter != s.ls.settings.Filter {
		return
	}
	part := s.st.Partition(start.Partition)
	deleted := state.Interval{From: max(scan.From, part.Cursor()), To: min(scan.To, start.Offset)}
	if deleted.From < deleted.To {
		pass := state.Pass{Partition: start.Partition, Fence: part.Fence(), Interval: deleted}
		s.m.propose(h, &state.PassCommand{Skip: state.SkipCommand{ID: s.st.ID()}, Passes: []state.Pass{pass},
			Limit: s.m.aheadLimit(h)})
	}
}
