package world

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// The invariants of losses.
const (
	EveryLossReported = "every loss is reported"
	onlyTrueLosses    = "only true losses are reported"
)

const probeLossReported = "loss reported"

// lossChecks compares the losses that subscriptions and consumer groups report with the true state, which is the
// newest that any replica has applied. A coordinator learns of a deletion a moment later, when some of the messages may
// have been acknowledged, so the truth is two bounds:
//
//	at most    the messages that were ever deleted and unacknowledged at the same time
//	at least   those that were unacknowledged when they were deleted, and that no consumer can have handled since
type lossChecks struct {
	w            *World
	logs         map[logName]*trueLog
	logOfGroup   map[model.GroupID]logName
	coordinators map[model.GroupID]*trueCoordinator
	// delivered has the end of what pulls have returned, by subscription and partition.
	delivered map[deliveredKey]model.Offset
	// mayPass has the subscriptions and topics in which pulls pass offsets that have no message for them.
	mayPassSubscriptions map[model.SubscriptionID]bool
	mayPassTopics        map[model.TopicID]bool
	isOff                bool // a history was lost
}

type logName struct {
	topic     model.TopicID
	partition model.Partition
}

type deliveredKey struct {
	ref       string
	partition model.Partition
}

type trueLog struct{ start model.Offset }

type trueCoordinator struct {
	applied uint64
	machine *subscription.Machine
	readers map[readerName]*trueReader
}

// readerName has a subscription's ID or a consumer group's name.
type readerName struct {
	id    model.SubscriptionID
	group string
}

type trueReader struct {
	name     string
	reported uint64
	returned uint64 // deliveries that have failed; such a message can end without an ack
	slack    uint64 // losses of deleted offsets, and those reported in the step of a seek, whose start was never seen
	places   map[logName]*truePlace
}

// truePlace is a reader's position in one partition.
type truePlace struct {
	cursor  model.Offset
	fence   model.Generation
	unacked offsetSet // below the log start, as last seen
	atMost  offsetSet
	atLeast offsetSet
}

func newLossChecks(w *World) *lossChecks {
	return &lossChecks{w: w, logs: map[logName]*trueLog{}, logOfGroup: map[model.GroupID]logName{},
		coordinators: map[model.GroupID]*trueCoordinator{}, delivered: map[deliveredKey]model.Offset{},
		mayPassSubscriptions: map[model.SubscriptionID]bool{}, mayPassTopics: map[model.TopicID]bool{}}
}

func (c *lossChecks) observeCatalog(catalog call.Catalog) {
	for _, t := range catalog.Topics() {
		c.mayPassTopics[t.ID] = c.mayPassTopics[t.ID] || t.Cleanup.Compacts()
		for p, g := range t.Partitions {
			if name := (logName{t.ID, model.Partition(p)}); c.logs[name] == nil && !t.IsHidden() {
				c.logs[name], c.logOfGroup[g] = &trueLog{}, name
			}
		}
	}
	for _, s := range catalog.Subscriptions() {
		if s.Settings.Filter != "" {
			c.mayPassSubscriptions[s.ID] = true
		}
	}
}

func (c *lossChecks) observeResponse(q call.Client, result call.ClientResult) {
	if authenticated, ok := q.(*call.Authenticated); ok {
		q = authenticated.Call
	}
	pull, _ := q.(*call.Pull)
	if pulled, ok := result.(*call.PullResult); ok && pull != nil {
		for _, r := range pulled.Ranges {
			key := deliveredKey{pull.Subscription, r.Partition}
			c.delivered[key] = max(c.delivered[key], r.To)
		}
	}
}

func (c *lossChecks) isChecked() bool {
	return !c.isOff && !c.w.Objects.RolledBack && !c.w.Objects.Restored
}

// observeStart runs after a partition's replica has applied entries.
func (c *lossChecks) observeStart(g model.GroupID, start model.Offset) {
	name := c.logOfGroup[g]
	log := c.logs[name]
	if log == nil || start <= log.start || !c.isChecked() {
		return
	}
	deleted := call.Range{From: log.start, To: start}
	log.start = start
	for _, id := range slices.Sorted(maps.Keys(c.coordinators)) {
		coordinator := c.coordinators[id]
		c.look(coordinator)
		for _, r := range coordinator.readers { // order: they are independent
			if at := r.places[name]; at != nil {
				at.atLeast = at.atLeast.union(at.unacked.intersect(offsetSet{deleted}))
			}
		}
	}
}

// observeCoordinator runs after a coordinator's replica has applied entries.
func (c *lossChecks) observeCoordinator(g model.GroupID, applied uint64, m *subscription.Machine) {
	if c.coordinators[g] == nil {
		c.coordinators[g] = &trueCoordinator{}
	}
	if coordinator := c.coordinators[g]; applied > coordinator.applied && c.isChecked() {
		coordinator.applied, coordinator.machine = applied, m
		c.look(coordinator)
	}
}

// look updates a coordinator's readers, and checks the upper bounds.
func (c *lossChecks) look(coordinator *trueCoordinator) {
	m, before := coordinator.machine, coordinator.readers
	if m == nil {
		return
	}
	coordinator.readers = map[readerName]*trueReader{}
	reader := func(key readerName, name string, reported uint64) *trueReader {
		r := before[key]
		if wasRecreated := key.group != "" && r != nil && reported < r.reported; r == nil || wasRecreated {
			r = &trueReader{name: name, places: map[logName]*truePlace{}}
		}
		coordinator.readers[key] = r
		return r
	}
	m.Each(func(id model.SubscriptionID, s subscription.View) {
		r := reader(readerName{id: id}, s.Ref, s.Lost)
		r.returned = s.Returned
		for i, p := range s.Partitions {
			name := logName{s.Topic, model.Partition(i)}
			at := r.place(name)
			if mayHaveSeeked := p.Fence != at.fence && p.Cursor != at.cursor; mayHaveSeeked {
				at.atLeast = nil
				r.slack += s.Lost - min(r.reported, s.Lost)
			}
			at.cursor, at.fence = p.Cursor, p.Fence
			at.see(m.Unacked(id, name.partition, c.start(name)))
		}
		c.checkAtMost(r, s.Lost)
	})
	for _, summary := range m.Groups().List() {
		d, _ := m.Groups().Describe(&call.GetGroup{GroupRef: call.GroupRef{Group: summary.Name}, Offsets: true})
		lost := m.Groups().Lost(summary.Name)
		r := reader(readerName{group: summary.Name}, "group "+summary.Name, lost)
		for _, at := range r.places { // order: they are independent
			at.unacked = nil
		}
		r.forgetDeletedOffsets(d.Offsets)
		for _, o := range d.Offsets {
			name := logName{o.TopicID, o.Partition}
			if o.Offset >= 0 && model.Offset(o.Offset) < c.start(name) {
				r.place(name).see(offsetSet{{From: model.Offset(o.Offset), To: c.start(name)}})
			}
		}
		for _, at := range r.places { // order: they are independent
			at.atLeast = at.atLeast.intersect(at.unacked) // a commit may cover messages that were fetched in time
		}
		c.checkAtMost(r, lost)
	}
}

func (c *lossChecks) start(name logName) model.Offset {
	if log := c.logs[name]; log != nil {
		return log.start
	}
	return 0
}

func (r *trueReader) place(name logName) *truePlace {
	if r.places[name] == nil {
		r.places[name] = &truePlace{}
	}
	return r.places[name]
}

// forgetDeletedOffsets lets a group lose the same messages again if it commits anew in such a partition.
func (r *trueReader) forgetDeletedOffsets(offsets []call.GroupOffset) {
	for name, at := range r.places { // order: it is a sum
		isOfPlace := func(o call.GroupOffset) bool { return name == logName{o.TopicID, o.Partition} }
		if !slices.ContainsFunc(offsets, isOfPlace) {
			r.slack += at.atMost.count()
			delete(r.places, name)
		}
	}
}

func (p *truePlace) see(unacked offsetSet) {
	p.unacked = unacked
	p.atMost = p.atMost.union(unacked)
}

func (c *lossChecks) checkAtMost(r *trueReader, reported uint64) {
	if reported < r.reported {
		c.w.Violate(EveryLossReported, "the losses of %s fell from %d to %d", r.name, r.reported, reported)
	}
	if reported <= r.reported {
		return
	}
	r.reported = reported
	c.w.Probe(probeLossReported)
	atMost := r.slack
	for _, at := range r.places { // order: it is a sum
		atMost += at.atMost.count()
	}
	if reported > atMost {
		c.w.Violate(onlyTrueLosses, "%s reports %d lost messages, but only %d were deleted while unacknowledged",
			r.name, reported, atMost)
	}
}

// UnreportedLoss returns a reader that has lost more messages than it reports, or "". A healthy cluster reaches "".
func (w *World) UnreportedLoss() string {
	c := w.Invariants.losses
	catalog, _ := w.Catalog()
	if catalog == nil || !c.isChecked() {
		return ""
	}
	var problems []string
	for _, coordinator := range c.coordinators { // order: sorted below
		for key, r := range coordinator.readers { // order: sorted below
			if atLeast := c.atLeast(catalog, key, r); r.reported < atLeast {
				problems = append(problems,
					fmt.Sprintf("%s has lost at least %d messages, but reports %d", r.name, atLeast, r.reported))
			}
		}
	}
	for _, s := range catalog.Subscriptions() {
		if c.isUnknownLoser(s) {
			problems = append(problems, s.Ref()+" was never used, and its coordinator has not noticed its losses")
		}
	}
	slices.Sort(problems)
	return cmp.Or(problems...)
}

// isUnknownLoser reports whether a subscription starts at a deleted message, and has no state at its coordinator.
func (c *lossChecks) isUnknownLoser(s *model.Subscription) bool {
	coordinator := c.coordinators[s.Coordinator]
	if coordinator == nil || coordinator.readers[readerName{id: s.ID}] != nil {
		return false
	}
	for p, first := range s.StartsAt {
		if first < c.start(logName{s.Topic, model.Partition(p)}) {
			return true
		}
	}
	return false
}

func (c *lossChecks) atLeast(catalog call.Catalog, key readerName, r *trueReader) uint64 {
	var stillUnacked, neverDelivered uint64
	for name, at := range r.places { // order: they are sums
		if _, exists := catalog.TopicByID(name.topic); !exists {
			continue // its announcements have ended with it
		}
		stillUnacked += at.atLeast.intersect(at.unacked).count()
		if key.group == "" && !c.mayPassSubscriptions[key.id] && !c.mayPassTopics[name.topic] {
			beyond := call.Range{From: c.delivered[deliveredKey{r.name, name.partition}], To: c.start(name)}
			neverDelivered += at.atLeast.intersect(offsetSet{beyond}).count()
		}
	}
	// A delivery whose response never arrived can make its message a dead letter.
	return max(stillUnacked, neverDelivered-min(r.returned, neverDelivered))
}

// offsetSet has ascending ranges that do not overlap. Their partitions have no meaning.
type offsetSet []call.Range

func (s offsetSet) count() (n uint64) {
	for _, r := range s {
		n += uint64(r.To - r.From)
	}
	return n
}

func (s offsetSet) union(other offsetSet) (out offsetSet) {
	if len(other) == 0 {
		return s
	}
	all := slices.Concat(s, other)
	slices.SortFunc(all, func(a, b call.Range) int { return cmp.Compare(a.From, b.From) })
	for _, r := range all {
		if last := len(out) - 1; last >= 0 && r.From <= out[last].To {
			out[last].To = max(out[last].To, r.To)
		} else {
			out = append(out, r)
		}
	}
	return out
}

func (s offsetSet) intersect(other offsetSet) (out offsetSet) {
	for len(s) > 0 && len(other) > 0 {
		if from, to := max(s[0].From, other[0].From), min(s[0].To, other[0].To); from < to {
			out = append(out, call.Range{From: from, To: to})
		}
		if s[0].To < other[0].To {
			s = s[1:]
		} else {
			other = other[1:]
		}
	}
	return out
}
