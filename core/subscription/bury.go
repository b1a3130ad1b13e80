package subscription

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/dlq"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// Attributes that a dead letter carries beside its own.
const (
	AttributeSubscription = "tapedeck.dead-letter.subscription"
	AttributeTopic        = "tapedeck.dead-letter.topic"
	AttributePartition    = "tapedeck.dead-letter.partition"
	AttributeOffset       = "tapedeck.dead-letter.offset"
	AttributeAttempts     = "tapedeck.dead-letter.attempts"
	attributeReason       = "tapedeck.dead-letter.reason"
	attributeAppendTime   = "tapedeck.dead-letter.append-time"
	AttributeAlias        = "tapedeck.dead-letter.subscription-alias" // only if it has one
	AttributeCause        = "tapedeck.dead-letter.cause"
	AttributeError        = "tapedeck.dead-letter.error" // only if the last nack had one
)

// burial is the leader's work on one partition's dead letters, step by step:
// a producer is opened, the messages read, their move replicated, their copies
// published, its end replicated.
type burial struct {
	ask      uint64 // under way; 0: none
	busy     bool   // an entry is under way
	retryAt  model.Mono
	producer model.ProducerID // opened here, not yet in the state
	epoch    model.Epoch
	start    bool // the copy may begin its producer's memory anew
	trouble  *model.Error
	offset   model.Offset // of the message it is about
	since    model.Mono   // works on that one
	size     int          // of its letter; 0: not known yet
	cause    state.Cause  // of its last attempt
	moving   bool         // the letter is part of the state

	ending [len(causeNames)]uint64 // the letters of the move whose end is proposed, by cause
}

// asked names what an ask is for: a partition's dead letters, or a subscription's end.
type asked struct {
	id     model.SubscriptionID
	source model.Partition
	ending bool
}

// bury takes every partition's dead letters one step further.
func (m *Machine) bury(h group.Host, st *state.Subscription, ls *leadSubscription) {
	t, room := m.terms(h, st.ID()), letterRoom{}
	if t.discards {
		m.discardExhausted(h, st, ls, &t)
	}
	for i := range st.Partitions() {
		p, part := model.Partition(i), &st.Partitions()[i]
		offset, condemned := firstCondemned(part, &t)
		if mv := part.Move(); mv != nil {
			offset = mv.Offset
		}
		b := ls.burials[p]
		if (!condemned || t.discards) && part.Move() == nil {
			if b != nil && b.ask == 0 && !b.busy {
				delete(ls.burials, p)
			}
			continue
		}
		if b == nil {
			b = &burial{offset: offset, since: h.Now()}
			ls.burials[p] = b
		}
		if offset != b.offset {
			b.offset, b.since, b.size = offset, h.Now(), 0
		}
		if f := part.Failure(offset); f != nil {
			b.cause = f.Cause()
		}
		if b.moving = part.Move() != nil; b.moving {
			b.size = len(part.Move().Batch)
		}
		if b.ask != 0 || b.busy || h.Now() < b.retryAt {
			continue
		}
		switch {
		case b.moving:
			m.publishLetter(h, st, p, b)
		case !room.takes(m, ls, b.size):
			b.retryAt = h.Now().Add(fullRetry)
		default:
			m.openLetter(h, st, p, b, offset)
		}
	}
	m.noteWaiting(h, st, ls)
}

// letterRoom bounds the letters on their way: they are part of the state, which has to
// pass in one message, and while their topic takes none they stay there. All together
// have half of StateBytes; one subscription has an eighth of that, or one letter, lest
// a topic without a leader stop the letters of all others. One may always go.
type letterRoom struct {
	known    bool
	all, own int // bytes on their way
}

// takes says whether there is room for one more letter, and counts it in then.
func (r *letterRoom) takes(m *Machine, ls *leadSubscription, size int) bool {
	if !r.known {
		*r = letterRoom{known: true, own: ls.lettersUnderWay()}
		for _, other := range m.lead.subscriptions { // order: it is a sum
			r.all += other.lettersUnderWay()
		}
	}
	most := m.config.StateBytes / 2
	if r.all > 0 && (r.all+size > most || r.own > 0 && r.own+size > most/8) {
		return false
	}
	r.all, r.own = r.all+size, r.own+size
	return true
}

// lettersUnderWay counts the bytes of letters that are part of the state or may become so.
func (ls *leadSubscription) lettersUnderWay() (n int) {
	for _, b := range ls.burials { // order: it is a sum
		if b.moving || b.busy || b.ask != 0 {
			n += b.size
		}
	}
	return n
}

// publishLetter sends the copy. Only a catalog at least as new as the one that
// named the topic may say that it is gone.
func (m *Machine) publishLetter(h group.Host, st *state.Subscription, p model.Partition, b *burial) {
	mv := st.Partition(p).Move()
	switch target, status := outbox.Resolve(h.Catalog(), mv.Topic, mv.Partition, mv.Born); status {
	case outbox.TargetFound:
		// The leader there stamps the bytes it is given: it gets its own.
		m.ask(h, st.ID(), p, b, target, &call.Append{Batch: slices.Clone(mv.Batch), Start: b.start})
	case outbox.TargetDeleted:
		m.endLetter(h, st, p, b, true)
	default:
		b.retryAt = h.Now().Add(refusedRetry)
	}
}

// openLetter gets the producer, then the message.
func (m *Machine) openLetter(h group.Host, st *state.Subscription, p model.Partition, b *burial, offset model.Offset) {
	source, ok := h.Catalog().TopicByID(st.Topic())
	if _, to := m.letterTopic(h, st); !ok || !to || int(p) >= len(source.Partitions) {
		b.retryAt = h.Now().Add(refusedRetry)
		return
	}
	if st.Partition(p).Letters().Producer == 0 && b.producer == 0 {
		m.ask(h, st.ID(), p, b, model.MetaGroup,
			&call.OpenProducer{Name: fmt.Sprintf("dead-letters.%d.%d", st.ID(), p)})
		return
	}
	t := m.terms(h, st.ID())
	m.ask(h, st.ID(), p, b, source.Partitions[p], readForMove(st.Partition(p), &t, offset))
}

func (m *Machine) letterTopic(h group.Host, st *state.Subscription) (*model.Topic, bool) {
	def, ok := h.Catalog().SubscriptionByID(st.ID())
	if !ok {
		return nil, false
	}
	t, ok := h.Catalog().Topic(def.Settings.DeadLetterTopic)
	return t, ok && len(t.Partitions) > 0
}

func (m *Machine) ask(h group.Host, id model.SubscriptionID, p model.Partition, b *burial,
	g model.GroupID, req call.Request) {
	m.lastAsk++
	b.ask = m.lastAsk
	m.lead.asked[b.ask] = asked{id: id, source: p}
	h.Ask(b.ask, g, req)
}

// AskDone implements group.Asker.
func (m *Machine) AskDone(h group.Host, ask uint64, resp call.Response, err *model.Error) {
	if m.lead == nil {
		return
	}
	a, ok := m.lead.asked[ask]
	delete(m.lead.asked, ask)
	st, ls := m.state.Subscription(a.id), m.lead.subscriptions[a.id]
	if ls != nil && a.ending && ls.ending == ask {
		m.endAsked(h, a.id, ls)
		return
	}
	if !ok || st == nil || ls == nil {
		return
	}
	if scan := ls.scans[a.source]; scan != nil && scan.ask == ask {
		m.scope(st).scanned(h, a.source, resp)
		return
	}
	if ls.burials[a.source] == nil || ls.burials[a.source].ask != ask {
		return
	}
	b := ls.burials[a.source]
	if res, ok := resp.(*call.ReadResult); ok && startsWithGapAt(res, b.offset) { // compaction has removed the message
		b.ask, b.trouble, b.retryAt = 0, nil, h.Now().Add(refusedRetry)
		m.passDeletedLetter(h, st, a.source, state.Interval{From: b.offset, To: res.Filtered[0].To})
		m.advance(h, a.id)
		return
	} else if ok {
		t := m.terms(h, a.id)
		m.extract(h, ask, a, moveCandidates(st.Partition(a.source), &t, b.offset), res)
		return
	}
	b.ask, b.trouble = 0, err
	switch resp := resp.(type) {
	case *call.ProducerOpened:
		b.producer, b.epoch = resp.ID, resp.Epoch
	case *extracted:
		b.trouble = m.beginLetter(h, st, a.source, b, resp)
	case *call.Appended:
		if st.Partition(a.source).Move() != nil {
			m.endLetter(h, st, a.source, b, false)
		}
	}
	switch {
	case b.trouble == nil:
	case b.trouble.Reason == model.ReasonSequenceUnknown && !b.start:
		b.start = true
	case b.trouble.Reason == model.ReasonOffsetTooOld:
		// Retention took the message before its move began: like any other.
		b.retryAt = h.Now().Add(refusedRetry)
		if !m.scope(st).recordLoss(h, state.Place{Partition: a.source, Offset: b.trouble.Start}) {
			break
		}
		if st.Shared() { // a pull passes the other messages, so that a member learns of them
			m.passDeletedLetters(h, st, a.source, b.trouble.Start)
		} else {
			m.propose(h, &state.SkipCommand{ID: st.ID(), To: []state.Place{{Partition: a.source, Offset: b.trouble.Start}}})
		}
	default:
		b.retryAt = h.Now().Add(refusedRetry)
	}
	m.advance(h, a.id)
}

// startsWithGapAt reports whether a read's first gap includes an offset. A read also reports the gaps after its first
// message, and the offset can change while the read is under way.
func startsWithGapAt(res *call.ReadResult, offset model.Offset) bool {
	return len(res.Filtered) > 0 && res.Filtered[0].From <= offset && offset < res.Filtered[0].To
}

// beginLetter makes the copies of messages that were read and replicates their move.
func (m *Machine) beginLetter(h group.Host, st *state.Subscription, p model.Partition, b *burial,
	res *extracted) *model.Error {
	part, t := st.Partition(p), m.terms(h, st.ID())
	offset, condemned := firstCondemned(part, &t)
	to, ok := m.letterTopic(h, st)
	if !condemned || !ok || part.Move() != nil || offset != res.messages[0].offset {
		return nil
	}
	letters := m.collectLetters(h, st, p, to, res.messages)
	target := letters.target
	l := part.Letters()
	if l.Producer == 0 {
		l = state.Letters{Producer: b.producer, Epoch: b.epoch}
	}
	sequence := l.Sequence(to.ID, target)
	c := &state.LetterCommand{ID: st.ID(), Source: p, Fence: part.Fence(), Producer: l.Producer, Epoch: l.Epoch,
		Move: state.Move{Offset: offset, Topic: to.ID, Born: h.Catalog().Version(), Partition: target, Sequence: sequence,
			More: letters.more,
			Batch: batch.Encode(letters.letters,
				batch.Options{Producer: l.Producer, Epoch: l.Epoch, Sequence: sequence})}}
	b.size = len(c.Move.Batch)
	if room := (letterRoom{}); !room.takes(m, m.lead.subscription(st.ID()), b.size) {
		return model.Errorf(model.ResourceExhausted, "other dead letters are still being published")
	}
	b.start = false
	b.busy = m.propose(h, c)
	if !b.busy {
		b.retryAt = h.Now().Add(commitTime)
	}
	return nil
}

func letterAttributes(h group.Host, st *state.Subscription, p model.Partition, res *sourceMessage, f *state.Failure,
	t *terms) []batch.Attribute {
	ref, topic, offset, own := st.Ref(), "", res.offset, res.message.Attributes
	isPlacedByPublisher := false
	if source, ok := h.Catalog().TopicByID(st.Topic()); ok {
		topic = source.Name
		isPlacedByPublisher = dlq.IsPlacedByPublisher(res.source, res.message.Key, source, p)
	}
	added := map[string]string{
		AttributeSubscription: ref, AttributeTopic: topic,
		AttributePartition: strconv.FormatUint(uint64(p), 10), AttributeOffset: strconv.FormatUint(uint64(offset), 10),
		AttributeAttempts:   strconv.FormatUint(uint64(f.Attempts()), 10),
		attributeReason:     describeFailure(f, t.attempts),
		attributeAppendTime: time.Unix(0, int64(res.source.AppendTime())).UTC().Format(time.RFC3339Nano),
	}
	if def, ok := h.Catalog().SubscriptionByID(st.ID()); ok && def.Alias != "" {
		added[AttributeAlias] = def.Alias
	}
	if isPlacedByPublisher {
		added[dlq.AttributePlacedBy] = dlq.Publisher
	}
	if f.Cause() != state.CauseUnknown {
		added[AttributeCause] = causeNames[f.Cause()]
	}
	if f.Text() != "" {
		added[AttributeError] = f.Text()
	}
	// The publisher's values would pass for the broker's.
	out := slices.DeleteFunc(slices.Clone(own), deadletter.IsOrigin)
	if def, ok := h.Catalog().SubscriptionByID(st.ID()); ok && def.Settings.ShareGroup != "" {
		out = slices.DeleteFunc(out, deadletter.IsKafkaOrigin)
		deadletter.AddKafkaOrigin(added, def.Settings.ShareGroup)
	}
	if res.decodeError != "" {
		added[AttributeDecodeError] = res.decodeError
	}
	for _, name := range slices.Sorted(maps.Keys(added)) {
		out = append(out, batch.Attribute{Name: name, Value: added[name]})
	}
	slices.SortFunc(out, func(a, b batch.Attribute) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// endLetter replicates the end of a move.
func (m *Machine) endLetter(h group.Host, st *state.Subscription, p model.Partition, b *burial, lost bool) {
	mv := st.Partition(p).Move()
	b.ending = countCauses(st.Partition(p), b.cause)
	b.busy = m.propose(h, &state.LetteredCommand{ID: st.ID(), Source: p, Topic: mv.Topic, Target: mv.Partition,
		Sequence: mv.Sequence, Lost: lost, IsRecorded: m.terms(h, st.ID()).statesVerdicts})
	if !b.busy {
		b.retryAt = h.Now().Add(commitTime)
	}
}

// letterApplied goes on after a move's beginning or end. written: the letter is in its topic.
func (m *Machine) letterApplied(h group.Host, id model.SubscriptionID, p model.Partition, written bool) {
	if ls := m.lead.subscriptions[id]; ls != nil {
		if b := ls.burials[p]; b != nil {
			if b.busy = false; written {
				for cause, count := range b.ending {
					m.deadLetters[cause] += count
				}
			}
		}
	}
	m.advance(h, id)
}

// A dead letter whose topic is gone, or takes nothing, holds its partition's
// cursor for as long as that lasts. Nothing is dropped, and nothing is silent:
// Describe says it, the operator is told once, and a gauge counts the messages.

// waits says why a dead letter is not in its topic; empty: it is not for long.
func (m *Machine) waits(h group.Host, st *state.Subscription, b *burial) string {
	def, ok := h.Catalog().SubscriptionByID(st.ID())
	if b == nil || !ok || def.Settings.DeadLetterTopic == "" {
		return ""
	}
	name := def.Settings.DeadLetterTopic
	if _, there := h.Catalog().Topic(name); !there {
		return fmt.Sprintf("blocked: dead-letter topic %s does not exist, and offset %d is out of attempts; "+
			"recreate the topic, or set another on the subscription", name, b.offset)
	}
	since := h.Now().Sub(b.since)
	if since < waitsAfter {
		return ""
	}
	why := "no response"
	if b.trouble != nil {
		why = b.trouble.Message
	}
	return fmt.Sprintf("blocked: offset %d is out of attempts, and dead-letter topic %s has not accepted it for %v: %s",
		b.offset, name, since.Round(time.Second), why)
}

// noteWaiting tells the operator when a subscription's dead letters begin to
// wait, of the first of them, and when none does any more.
func (m *Machine) noteWaiting(h group.Host, st *state.Subscription, ls *leadSubscription) {
	if len(ls.burials) == 0 && !ls.notedWaiting {
		return
	}
	for i := range st.Partitions() {
		why := m.waits(h, st, ls.burials[model.Partition(i)])
		if why == "" {
			continue
		}
		if !ls.notedWaiting {
			ls.notedWaiting = true
			h.Note(fmt.Sprintf("subscription %s, partition %d %s", st.Ref(), i, why))
		}
		return
	}
	if ls.notedWaiting {
		ls.notedWaiting = false
		h.Info(fmt.Sprintf("subscription %s: dead letters are no longer blocked", st.Ref()))
	}
}

// DeadLettersWaiting counts messages out of attempts in the partitions whose
// dead letters wait, as long as this replica leads.
func (m *Machine) DeadLettersWaiting(h group.Host) int {
	if m.lead == nil {
		return 0
	}
	n := 0
	for _, id := range m.state.IDs() {
		st, ls := m.state.Subscription(id), m.lead.subscriptions[id]
		if ls == nil || !ls.notedWaiting {
			continue
		}
		t := m.terms(h, id)
		for i := range st.Partitions() {
			if m.waits(h, st, ls.burials[model.Partition(i)]) == "" {
				continue
			}
			for _, f := range st.Partitions()[i].Failed() {
				if f.Exhausted(t.attempts) {
					n++
				}
			}
		}
	}
	return n
}

// firstCondemned is the first message whose attempts are used up, or that is being moved.
func firstCondemned(p *state.Partition, t *terms) (model.Offset, bool) {
	if mv := p.Move(); mv != nil && !mv.Void {
		return mv.Offset, true
	}
	for _, f := range p.Failed() {
		if f.Exhausted(t.attempts) {
			return f.Offset(), true
		}
	}
	return 0, false
}
