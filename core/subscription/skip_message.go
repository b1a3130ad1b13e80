package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// maxSkipErrorBytes bounds the error texts that one range adds to the state.
const maxSkipErrorBytes = 64 << 10

func (m *Machine) serveSkip(h group.Host, w *wait, st *state.Subscription, req *call.SkipDelivery) {
	if err := st.InRange(req.Partition); err != nil {
		m.confirm(h, w, nil, err)
		return
	}
	c := &state.SkipMessageCommand{ID: st.ID(), At: state.Place{Partition: req.Partition, Offset: req.Offset},
		Cause: state.CauseSkipped, Discard: req.Discard, By: req.By, IsCounted: req.Discard, End: req.End}
	c.IsRecorded = req.Discard && m.terms(h, st.ID()).statesVerdicts
	for _, r := range req.Messages.All() {
		c.Messages = append(c.Messages, state.Interval{From: r.From, To: r.To})
	}
	if err := c.CheckRange(); err != nil {
		m.finish(h, w, nil, err)
		return
	}
	part := m.noted(st, req.Partition)
	if c.End == 0 {
		c.LastError = part.lastError(req.Offset)
		w.held = []state.Place{c.At}
	} else {
		w.held = describeRange(c, st, part)
	}
	w.revoked = leasesRevokedWith(st, w.held)
	m.hold(w)
	m.proposeFor(h, c, w)
}

// describeRange sets a command's last errors, and returns its messages whose handlers may run, in ascending order.
func describeRange(v *state.SkipMessageCommand, st *state.Subscription, part notedPartition) (held []state.Place) {
	errorBytes := 0
	for _, o := range v.Remaining(part.Partition) {
		// An ordered member starts with the lowest offsets.
		mayRun := !st.Shared() || part.Leases().IsLeased(o)
		if mayRun && len(held) < maxRecentSkips {
			held = append(held, state.Place{Partition: v.At.Partition, Offset: o})
		}
		text := part.lastError(o)
		if text != "" && !v.Discard && errorBytes+len(text) <= maxSkipErrorBytes {
			v.LastErrors = append(v.LastErrors, state.HandlerError{Offset: o, Text: text})
			errorBytes += len(text)
		}
	}
	return held
}

// lastError returns the handler's last error for a message, if this leader knows it.
func (p notedPartition) lastError(o model.Offset) string {
	f := p.Failure(o)
	if f == nil {
		return ""
	}
	if report := p.notes.find(o).report; report != nil {
		return report.text
	}
	return f.Text()
}

func (m *Machine) skipMessageApplied(h group.Host, p *proposal, c *state.SkipMessageCommand, out state.Outcome) {
	w := p.waits[0]
	if out.Err == nil {
		m.lead.subscription(c.ID).skips.add(h.Now(), w.held, w.revoked)
		m.scope(m.state.Subscription(c.ID)).noteSkip(h)
	}
	m.finish(h, w, skipResponse(c, out), out.Err)
	m.advance(h, c.ID)
}

func skipResponse(v *state.SkipMessageCommand, out state.Outcome) call.Response {
	if v.End == 0 {
		return &call.Empty{}
	}
	resp := &call.MessagesSkipped{}
	for _, r := range out.Skipped {
		resp.Count += uint64(r.To - r.From)
	}
	return resp
}
