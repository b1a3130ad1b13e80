package session

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// oldestCall finds the handler call that has been running longest. The coordinator cannot tell its messages from
// those that only wait in the buffer.
type oldestCall struct {
	now        model.Mono
	hasBatches bool
	report     call.Handlers
}

func (o *oldestCall) consider(at place, messages int, startedAt model.Mono) {
	runningFor := o.now.Sub(startedAt)
	switch {
	case o.report.Messages == 0 || runningFor > o.report.For:
		o.report.First = call.PartitionOffset{Partition: at.partition, Offset: at.offset}
		o.report.Messages = uint32(messages)
		o.report.For = max(0, runningFor)
	case o.hasBatches && runningFor == o.report.For: // the messages of a batch start together
		o.report.Messages += uint32(messages)
	}
}

func (c *Consumer) reportHandlers(now model.Mono) call.Handlers {
	oldest := oldestCall{now: now, hasBatches: c.batches.isOn(), report: call.Handlers{Reported: true}}
	c.ordered.reportRunning(&oldest)
	c.shared.reportRunning(&oldest)
	return oldest.report
}

func (m *orderedMessages) reportRunning(oldest *oldestCall) {
	for _, t := range m.order {
		o := m.handlers.of(t.partition)
		first := slices.IndexFunc(t.handed, func(h handed) bool { return !h.processed })
		// After a seek or a skip, a running handler has none of the messages that are held now.
		if first >= 0 && len(o.running) > 0 && !o.hasStaleHandler() {
			oldest.consider(place{t.partition, t.handed[first].offset}, o.countRunning(), t.startedAt)
		}
	}
}

func (m *sharedMessages) reportRunning(oldest *oldestCall) {
	for at, h := range m.held.all {
		if h.startedAt != 0 && !h.void {
			oldest.consider(at, 1, h.startedAt)
		}
	}
}
