package refmodel

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// This file follows docs/guides/failing-consumers.md. Dead letters can arrive during a call.

// letterState returns the state of a dead letter that exists.
func (t *topic) letterState(o model.Offset) call.LetterState {
	switch {
	case slices.Contains(t.redriven, o):
		return call.LetterRedriven
	case slices.Contains(t.dismissed, o):
		return call.LetterDismissed
	}
	return call.LetterWaiting
}

// waiting returns the offsets below end that were neither redriven nor dismissed, and how many of them the call
// must see.
func (s *step) waiting(t *topic, end model.Offset) (offsets []model.Offset, certain int) {
	for o := range min(cmp.Or(end, model.Offset(len(s.Letters))), model.Offset(len(s.Letters))) {
		if t.letterState(o) == call.LetterWaiting {
			if offsets = append(offsets, o); int(o) < s.EarlierLetters {
				certain++
			}
		}
	}
	return offsets, certain
}

func (s *step) getRedrive(q *call.GetRedrive) {
	var named []model.Partition
	for _, at := range q.Positions {
		named = append(named, at.Partition)
	}
	t := s.needTopic(q.Topic, named...)
	if s.refused() {
		return
	}
	got := s.Result.(*call.GetRedriveResult)
	offsets, certain := s.waiting(t, 0)
	expect(certain <= int(got.Waiting) && int(got.Waiting) <= len(offsets), "%d are waiting, not %v", got.Waiting, offsets)
	for i, at := range q.Positions {
		waits := slices.Contains(offsets[:got.Waiting], at.Offset)
		expectEqual("waiting", got.States[i] == call.LetterWaiting, waits)
		if got.States[i] != call.LetterHandled { // the cluster may have had an older version
			expectEqual("state", got.States[i], t.letterState(at.Offset))
		}
	}
}

func (s *step) redrive(q *call.Redrive) {
	t := s.needTopic(q.Topic, q.Partition)
	if s.refusedEarly() {
		return
	}
	offsets, certain := s.waiting(t, q.End)
	if q.Only != nil {
		late := int(*q.Only) >= s.EarlierLetters && s.Err != nil && s.Err.Code == model.NotFound
		if s.refuseIf(int(*q.Only) >= len(s.Letters) || late, model.NotFound); s.refusedEarly() {
			return
		}
		offsets, certain = []model.Offset{*q.Only}, 1
	}
	if len(offsets) > 0 && (certain > 0 || s.Err != nil) {
		s.route(q, s.Letters[offsets[0]])
	}
	if s.refused() {
		return
	}
	got := s.Result.(*call.RedriveResult)
	n := int(got.Redriven) + len(got.Skipped)
	seen := n + int(got.Remaining)
	expect(min(1, seen) <= n && n <= int(cmp.Or(q.MaxMessages, 1000)) && certain <= seen && seen <= len(offsets),
		"%d were passed and %d remain of %v", n, got.Remaining, offsets)
	for _, o := range offsets[:n] {
		to, p := s.route(q, s.Letters[o])
		skipped := slices.ContainsFunc(got.Skipped, func(l call.SkippedLetter) bool { return l.Offset == o })
		expect(!s.refused() && skipped == (to == nil), "offset %d was skipped: %v", o, got.Skipped)
		if q.DryRun {
			continue
		}
		if to != nil {
			to.pending = append(slices.Clip(to.pending), p)
			t.redriven = append(slices.Clip(t.redriven), o)
		}
	}
}

func (s *step) dismiss(q *call.DismissDeadLetters) {
	t := s.needTopic(q.Topic, q.Partition)
	if s.refusedEarly() {
		return
	}
	offsets, certain := s.waiting(t, q.End)
	if q.Only != nil {
		late := int(*q.Only) >= s.EarlierLetters && s.Err != nil && s.Err.Code == model.NotFound
		s.refuseIf(int(*q.Only) >= len(s.Letters) || late, model.NotFound)
		offsets = nil
		if t.letterState(*q.Only) == call.LetterWaiting {
			offsets = []model.Offset{*q.Only}
		}
		certain = len(offsets)
	}
	if s.refused() {
		return
	}
	got := s.Result.(*call.DeadLettersDismissed)
	n := int(got.Dismissed)
	expect(certain <= n && n <= len(offsets) && got.Remaining == 0, "%+v were dismissed of %v", got, offsets)
	t.dismissed = slices.Concat(t.dismissed, offsets[:n])
}

// route returns a dead letter's target, or nil if it is skipped. It adds a refusal if the redrive must stop.
func (s *step) route(q *call.Redrive, letter batch.Message) (*topic, pending) {
	p, added := pending{due: s.From}, map[string]string{}
	p.Message = letter
	p.Attributes = slices.DeleteFunc(slices.Clone(letter.Attributes), func(a batch.Attribute) bool {
		added[a.Name] = a.Value
		return strings.HasPrefix(a.Name, "tapedeck.dead-letter.")
	})
	name, rs := cmp.Or(q.To, added[subscription.AttributeTopic]), s.rulesOf(s.caller())
	t := s.topicNamed(name)
	isSource := t != nil && find(s.subscriptions, func(d *sub) bool {
		return d.topic == t.id && d.settings.DeadLetterTopic == q.Topic
	}) != nil
	if q.To == "" && !isSource && rs.show(name) {
		return nil, p
	}
	s.refuseIf(!rs.allow(auth.Publish, name), model.PermissionDenied)
	if s.refuseIf(t == nil, model.NotFound); t == nil || p.Size()-batch.Overhead > int(t.settings.MaxMessageBytes) {
		return nil, p
	}
	if name == added[subscription.AttributeTopic] {
		p.returnTo(t, added)
	}
	if q.To == "" {
		p.audience = added[subscription.AttributeSubscription]
		if d := s.subNamed(p.audience); d == nil || d.topic != t.id || !s.passesFilter(d, p.Attributes) {
			return nil, p
		}
	}
	return t, p
}

// returnTo chooses the partition of a dead letter with a key in its original topic.
func (p *pending) returnTo(t *topic, added map[string]string) {
	origin, _ := strconv.Atoi(added[subscription.AttributePartition])
	hashed, hasKey := p.partition(t)
	switch {
	case !hasKey || origin == int(hashed) || origin >= len(t.logs):
	case added["tapedeck.dead-letter.placed-by"] == "publisher":
		p.HasPartition, p.Partition = true, model.Partition(origin)
	default:
		p.anyPartition = true // the topic has grown, or the letter comes from a copy
	}
}
