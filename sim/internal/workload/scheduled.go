package workload

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The invariants of scheduled messages. The history's checks find those that are released twice.
const (
	scheduledKept     = "a scheduled message is released or pending"
	scheduledCanceled = "a canceled message is not released"
	scheduledOnTime   = "scheduled messages are released when due, in order"

	probeScheduledReleased = "scheduled message released"
	probeScheduledCanceled = "scheduled message canceled"
)

// distantDelay outlasts every run and every step of a clock.
const distantDelay = 20 * 24 * time.Hour

// scheduleLoad is clients that schedule, list and cancel messages of the first topic.
type scheduleLoad struct {
	run        *Runner
	topic      string
	schedulers []*scheduler
	messages   []*scheduledMessage // that were acknowledged
	byID       map[string]*scheduledMessage
}

// scheduledMessage is what its client knows of a message.
type scheduledMessage struct {
	id           string
	payload      uint64     // its name in the history
	due          model.Wall // 0: unknown, after a retry
	acknowledged model.Wall // in true time
	distant      bool
	replaceable  bool // compaction may remove it after its release
	// mayBeDueLater says that the response with its due time was lost, and that a node whose clock is ahead may have
	// taken the requested time for one in the past.
	mayBeDueLater bool

	cancelRequested bool
	canceled        bool // a response said so
}

// scheduler is an idempotent producer with one request at a time.
type scheduler struct {
	*Client
	load     *scheduleLoad
	producer *call.OpenProducerCallResult
	sequence model.Sequence
	busy     bool
}

func (r *Runner) startScheduling() {
	o := &r.World.Opts
	if o.Load.Schedulers == 0 {
		return
	}
	l := &scheduleLoad{run: r, topic: o.Topics[0].Name, byID: map[string]*scheduledMessage{}}
	r.scheduling = l
	for i := range o.Load.Schedulers {
		s := &scheduler{Client: r.NewClient(fmt.Sprint("scheduler", i+1)), load: l, busy: true}
		l.schedulers = append(l.schedulers, s)
		r.must(s.Client, &call.OpenProducerCall{Name: s.name}, func(result call.ClientResult) {
			s.producer, s.busy = result.(*call.OpenProducerCallResult), false
		})
		s.repeat(r.paced(1500*time.Millisecond), func() {
			random.Pick(s.rand, s.schedule, s.schedule, s.schedule, s.cancel, s.list)()
		})
	}
}

func (s *scheduler) schedule() {
	if s.busy {
		return
	}
	w := s.run.World
	q := &call.Schedule{Topic: s.load.topic, Producer: s.producer.ID, Epoch: s.producer.Epoch, Sequence: s.sequence}
	released := &call.Publish{Topic: q.Topic}
	var models []*scheduledMessage
	for range random.Pick(s.rand, 1, 3, 8) {
		s.sequence++
		delay := random.Pick(s.rand, 0, time.Second, s.rand.Between(0, time.Second), s.rand.Between(0, 4*time.Second),
			s.rand.Between(0, 4*time.Second), distantDelay)
		m := call.ScheduledMessage{Message: s.run.message(s.Client, q.Topic, int(s.sequence)), Delay: delay}
		if s.rand.IntN(2) == 0 {
			m.Due, m.Delay = w.TrueTime()+model.Wall(delay), 0
		}
		replaceable := w.Opts.Compacts(q.Topic)
		if replaceable && !m.IsTombstone() && s.rand.IntN(2) == 0 { // its loss will show
			m.Key, replaceable = fmt.Appendf(nil, "%s-%d", s.name, s.sequence), false
		}
		q.Messages, released.Messages = append(q.Messages, m), append(released.Messages, m.Message)
		models = append(models, &scheduledMessage{payload: world.MessageID(&m.Message), due: m.Due,
			distant: delay == distantDelay, replaceable: replaceable})
	}
	// To the history, a release is one publish whose response never arrives.
	s.run.Recorder.Invoke(s.id, released, s.run.partitions(q.Topic))
	s.busy = true
	s.run.must(s.Client, q, func(result call.ClientResult) {
		s.busy = false
		s.load.acknowledge(models, result.(*call.ScheduleResult))
	})
}

// scheduleAtLeader starts more requests, and returns the node whose clock could release their messages, or nil.
func (l *scheduleLoad) scheduleAtLeader(catalog call.Catalog) *world.Node {
	staging, exists := catalog.Topic(model.StagingName(l.topic))
	if !exists {
		return nil
	}
	for _, s := range l.schedulers {
		s.schedule()
	}
	return l.run.World.LeaderOf(staging.Partitions[0])
}

func (l *scheduleLoad) acknowledge(models []*scheduledMessage, result *call.ScheduleResult) {
	for i, m := range models {
		m.id, m.acknowledged = result.IDs[i], l.run.World.TrueTime()
		if !result.Duplicate {
			m.due = result.Times[i]
		}
		m.mayBeDueLater = result.Duplicate && l.run.World.HadWrongClock()
		if l.byID[m.id] != nil {
			l.run.World.Violate(scheduledKept, "two messages have the ID %s", m.id)
		}
		l.byID[m.id] = m
		l.messages = append(l.messages, m)
	}
}

// cancel cancels a few recent messages, whatever their state.
func (s *scheduler) cancel() {
	var ids []string
	for _, m := range s.load.messages[max(0, len(s.load.messages)-20):] {
		if s.rand.IntN(5) == 0 {
			ids = append(ids, m.id)
		}
	}
	if len(ids) > 0 {
		s.load.cancel(s.Client, ids)
	}
}

func (l *scheduleLoad) cancel(c *Client, ids []string) {
	for _, id := range ids {
		if l.byID[id] == nil { // its scheduler gave up without a response
			l.byID[id] = &scheduledMessage{id: id}
		}
		l.byID[id].cancelRequested = true
	}
	q := &call.CancelScheduled{Topic: l.topic, IDs: ids}
	l.run.owed = append(l.run.owed, l.run.must(c, q, func(result call.ClientResult) {
		for _, id := range result.(*call.CancelScheduledResult).Canceled {
			if m := l.byID[id]; m == nil || m.canceled {
				l.run.World.Violate(scheduledCanceled, "%s was canceled twice, or without a request", id)
				return
			}
			l.byID[id].canceled = true
			l.run.probe(probeScheduledCanceled)
		}
	}))
}

// list reads the first page, which must not have a message that was known to be canceled.
func (s *scheduler) list() {
	canceled := map[string]bool{}
	for _, m := range s.load.messages {
		canceled[m.id] = m.canceled
	}
	q := &call.ListScheduled{Topic: s.load.topic, MaxMessages: random.Pick[uint32](s.rand, 0, 3)}
	s.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
		if err != nil {
			return
		}
		for _, m := range result.(*call.ListScheduledResult).Messages {
			if canceled[m.ID] {
				s.run.World.Violate(scheduledCanceled, "%s is listed after its cancellation", m.ID)
			}
		}
	})
}

// listScheduled returns the IDs of a topic's pending messages, sorted, and the first page.
func (r *Runner) listScheduled(c *Client, topic string) (ids []string, first *call.ListScheduledResult, stuck string) {
	q := call.ListScheduled{Topic: topic}
	for {
		var page *call.ListScheduledResult
		done := r.must(c, new(q), func(result call.ClientResult) { page = result.(*call.ListScheduledResult) })
		if stuck := r.Until(done, "listing the scheduled messages"); page == nil {
			return nil, &call.ListScheduledResult{}, stuck
		}
		if first == nil {
			first = page
		}
		for _, m := range page.Messages {
			ids = append(ids, m.ID)
		}
		if q.From = page.Next; page.Next == 0 {
			slices.Sort(ids)
			return slices.Compact(ids), first, ""
		}
	}
}

// drainScheduled waits until exactly the distant messages that nobody canceled are pending.
func (r *Runner) drainScheduled(c *Client) string {
	l := r.scheduling
	if l == nil {
		return ""
	}
	// Wrong clocks may have been set back by more than the run can wait, or leave no node able to tell the time.
	const patienceWithWrongClocks = 5 * time.Second
	giveUpAt := r.World.Loop.Now + patienceWithWrongClocks
	givesUp := func() bool { return r.World.Loop.Now > giveUpAt && r.World.LacksGoodClocks() }
	stuck := r.Eventually(r.World.Opts.Liveness, func() string {
		if slices.ContainsFunc(l.schedulers, func(s *scheduler) bool { return s.busy }) && !givesUp() {
			return "scheduling: a request does not succeed"
		}
		return ""
	})
	l.stop()
	if stuck != "" {
		return stuck
	}
	if givesUp() {
		r.awaitPublishes()
	}
	return r.Eventually(r.World.Opts.Liveness, func() string {
		listed, page, stuck := r.listScheduled(c, l.topic)
		if stuck != "" {
			return stuck
		}
		distant := l.distant()
		for _, id := range distant {
			if _, ok := slices.BinarySearch(listed, id); !ok {
				r.World.Violate(scheduledKept, "%s is not due and was not canceled, but is not listed", id)
			}
		}
		waiting := slices.DeleteFunc(listed, func(id string) bool { return slices.Contains(distant, id) })
		if len(waiting) == 0 && int(page.Pending) == len(distant) {
			return r.releasesUnderWay()
		}
		if givesUp() && len(waiting) > 0 {
			l.cancel(c, waiting)
		}
		return fmt.Sprintf("scheduling: %d of %d pending messages are not released: %s",
			int(page.Pending)-len(distant), page.Pending, page.Problem)
	})
}

// releasesUnderWay names a topic whose last due messages are no longer pending, but have not reached their partitions.
func (r *Runner) releasesUnderWay() string {
	for _, n := range r.World.Nodes {
		if !n.Up {
			continue
		}
		for topic, status := range n.Host.Shard().Schedules {
			if status.Overdue > 0 {
				return fmt.Sprintf("scheduling: a release to %s is %v overdue at %s", topic, status.Overdue, n.ID)
			}
		}
	}
	return ""
}

func (l *scheduleLoad) stop() {
	for _, s := range l.schedulers {
		s.dead = true
	}
}

// distant returns the IDs of the messages that must stay pending.
func (l *scheduleLoad) distant() (ids []string) {
	for _, m := range l.messages {
		if m.distant && !m.cancelRequested {
			ids = append(ids, m.id)
		}
	}
	return ids
}

// checkScheduled compares the final logs with what the schedulers know.
func (r *Runner) checkScheduled() {
	l := r.scheduling
	if l == nil {
		return
	}
	byPayload := map[uint64]*scheduledMessage{}
	for _, m := range l.messages {
		byPayload[m.payload] = m
	}
	released, trimmed := map[uint64]bool{}, false
	for _, log := range r.finalLogs(l.topic) {
		trimmed = trimmed || log.LogStart > 0
		var previous *scheduledMessage
		for _, stored := range log.Messages {
			m := byPayload[stored.Payload]
			released[stored.Payload] = true // a redriven copy may have replaced the original
			if m != nil && !r.redriving.isCopy(stored.Producer) {
				l.checkRelease(m, previous, stored.Offset, r.releaseTime(log, stored))
				previous = m
			}
		}
	}
	for _, m := range l.messages {
		mayBeAbsent := m.distant || m.cancelRequested || m.replaceable || trimmed
		if !released[m.payload] && !mayBeAbsent {
			r.World.Violate(scheduledKept, "%s is neither pending nor in the topic", m.id)
		}
	}
}

// releaseTime returns when a message of a final log was appended. It prefers the true time, because the append time
// is behind if the leader's clock is wrong, or if the leader has just started and cannot compare its clock yet.
func (r *Runner) releaseTime(log checker.FinalLog, stored checker.LogMessage) model.Wall {
	catalog, why := r.World.Catalog()
	if why != "" {
		return stored.AppendTime
	}
	t, _ := catalog.Topic(log.Topic)
	if at, observed := r.World.FirstApplied(t.Partitions[log.Partition], stored.Offset); observed {
		return at
	}
	return stored.AppendTime
}

// checkRelease checks a message of the final log. The previous one of its partition may be nil.
func (l *scheduleLoad) checkRelease(m, previous *scheduledMessage, offset model.Offset, at model.Wall) {
	w := l.run.World
	l.run.probe(probeScheduledReleased)
	switch {
	case m.canceled:
		w.Violate(scheduledCanceled, "%s was canceled, but is at offset %d", m.id, offset)
	case m.distant:
		w.Violate(scheduledOnTime, "%s is due in weeks, but is at offset %d", m.id, offset)
	case m.due == 0 || w.LacksGoodClocks():
	case at+clockError(w) < m.due:
		w.Violate(scheduledOnTime, "%s was appended %v early", m.id, time.Duration(m.due-at))
	case previous == nil:
	case m.due < previous.due && m.acknowledged+clockError(w) < previous.due:
		if !w.Excused(world.PastTimeMeansNow, m.mayBeDueLater) {
			w.Violate(scheduledOnTime, "%s was released after %s, which was due later", m.id, previous.id)
		}
	}
}

// clockError bounds the difference of two good clocks.
func clockError(w *world.World) model.Wall {
	const readingAge = 5 * time.Millisecond
	drift := w.Loop.Now / 1_000_000 * time.Duration(w.Opts.Clock.MaxDrift)
	return model.Wall(2*(w.Opts.Clock.MaxOffset+drift) + readingAge)
}

// checkScheduledRestored requires that the messages in the backup that were pending to the end are pending again,
// under their IDs. The backup of an idle cluster also has all cancellations.
func (d *drill) checkScheduledRestored() string {
	l := d.source.scheduling
	if l == nil {
		return ""
	}
	saved := d.recovered(model.StagingName(l.topic), 0).End
	if saved == 0 {
		return ""
	}
	listed, _, stuck := d.listScheduled(d.c, l.topic)
	if stuck != "" {
		return stuck
	}
	for _, m := range l.messages {
		_, pending := slices.BinarySearch(listed, m.id)
		offset, _ := strconv.ParseUint(m.id[strings.LastIndex(m.id, "-")+1:], 10, 64)
		switch {
		case !pending && m.distant && !m.cancelRequested && model.Offset(offset) < saved:
			d.World.Violate(scheduledKept, "%s is in the backup, but is not pending after the restore", m.id)
		case pending && m.canceled && d.exact:
			d.World.Violate(scheduledCanceled, "%s is pending again after the restore of an idle cluster", m.id)
		}
	}
	return ""
}

// scheduleAfterRestore requires that a restored topic releases a new message to each partition. Their backups
// are of different moments, so a partition may remember releases that the scheduled messages' backup does not.
// Objects that the backup lacks must not stop it either.
func (d *drill) scheduleAfterRestore() string {
	o := &d.World.Opts
	topic := o.Topics[0].Name
	if d.recovered(model.StagingName(topic), 0).End == 0 || d.retains() || d.source.World.LacksGoodClocks() {
		return ""
	}
	if _, _, stuck := d.listScheduled(d.c, topic); stuck != "" {
		return stuck
	}
	for p := range model.Partition(o.Topics[0].Partitions) {
		if d.recovered(topic, p).Topic == "" { // it was added after the backup
			continue
		}
		payload := fmt.Appendf(nil, "scheduled-%d", o.Seed) // each restored cluster has its own seed
		m := call.ScheduledMessage{Message: batch.Message{Key: payload, Payload: payload}, HasPartition: true, Partition: p}
		if result, stuck := d.call(&call.Schedule{Topic: topic, Messages: []call.ScheduledMessage{m}}); result == nil {
			return stuck
		}
		d.require(scheduledKept, func() string {
			log, stuck := d.readLogFrom(d.c, topic, p, d.recovered(topic, p).End)
			id := world.MessageID(&m.Message)
			isReleased := func(stored checker.LogMessage) bool { return stored.Payload == id }
			if stuck == "" && !slices.ContainsFunc(log.Messages, isReleased) {
				return fmt.Sprintf("a message that was scheduled after the restore is not in %s/%d", topic, p)
			}
			return stuck
		})
	}
	return ""
}
