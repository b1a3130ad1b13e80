package schedule

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/model"
)

// Two topics share a node while any read, transfer, roll or trim can fail. Each message that is not canceled is
// released once, in order and not early. Once the faults end, it is released on time and the log is emptied.
func TestReleasersAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		onLog := func(action func(*modelLog)) func(*rapid.T) {
			return func(t *rapid.T) { action(w.logs[rapid.IntRange(0, len(w.logs)-1).Draw(t, "topic")]) }
		}
		for _, l := range w.logs {
			l.scheduleSome()
		}
		t.Repeat(map[string]func(*rapid.T){
			"schedule":      onLog((*modelLog).scheduleSome),
			"cancel":        onLog((*modelLog).cancelSome),
			"close":         onLog((*modelLog).closeSegment),
			"tier":          onLog((*modelLog).uploadAndEvict),
			"store":         onLog((*modelLog).changeStore),
			"disk":          onLog((*modelLog).changePressure),
			"change leader": onLog((*modelLog).changeLeader),
			"clock":         w.changeClock,
			"fail calls":    func(t *rapid.T) { w.faults = rapid.SliceOfN(anyFault, 1, 12).Draw(t, "faults") },
			"wait":          w.wait,
			"":              func(t *rapid.T) { w.pass(rapid.SampledFrom(shortPauses).Draw(t, "pause")) },
		})
		w.healAndFinish()
	})
}

// fault is what happens to one call.
type fault string

const (
	noFault   fault = "none"
	refused   fault = "refused" // a roll or trim is lost silently
	failsLate fault = "fails late"
	slow      fault = "slow"  // it takes longer than stallAfter
	short     fault = "short" // a read returns one batch
)

var (
	anyFault    = rapid.SampledFrom([]fault{noFault, refused, failsLate, slow, short})
	shortPauses = []time.Duration{0, time.Millisecond, 3 * time.Millisecond, 200 * time.Millisecond, 2 * time.Second}
)

func (f fault) latency() time.Duration {
	if f == slow || f == failsLate {
		return 2 * stallAfter
	}
	return time.Millisecond
}

type timer struct {
	at  model.Mono
	run func()
}

// world is a node whose calls fail, and whose clock jumps from one event to the next.
type world struct {
	*node
	t      *rapid.T
	config Limits
	logs   []*modelLog
	faults []fault // of the next calls
	timers []timer

	skew       model.Wall // of the cluster's time
	latestWall model.Wall // before a step back
	lastDue    model.Wall
}

func newWorld(t *rapid.T) *world {
	w := &world{t: t, config: Limits{WindowBytes: rapid.SampledFrom([]int{2 << 10, 16 << 10}).Draw(t, "window")}}
	w.node = newNode(t, 2, w.config)
	w.limits.Reads.Limit = rapid.IntRange(1, 2).Draw(t, "reads")
	if rapid.Bool().Draw(t, "object store") {
		w.catalog.tiering.FirstTopic = 1
	}
	for i, log := range w.topics {
		l := &modelLog{topic: log, w: w, group: model.GroupID(i), pending: map[model.Offset]*message{}}
		l.lead()
		w.logs = append(w.logs, l)
	}
	return w
}

func (w *world) wall() model.Wall                { return model.Wall(w.now) + w.skew }
func (w *world) ClusterTime() (model.Wall, bool) { return w.wall(), !w.timeUnknown }
func (w *world) hasStore() bool                  { return w.catalog.tiering.Enabled() }

func (w *world) after(d time.Duration, run func()) {
	w.timers = append(w.timers, timer{w.now.Add(d), run})
}

func (w *world) nextFault() fault {
	if len(w.faults) == 0 {
		return noFault
	}
	f := w.faults[0]
	w.faults = w.faults[1:]
	return f
}

func (w *world) AskThen(g model.GroupID, req call.Request, then func(call.Response, *model.Error)) {
	f := w.nextFault()
	read := *req.(*call.Read)
	if f == short {
		read.MaxMessages = 1
	}
	latency := f.latency()
	if log := w.logs[g]; read.Offset < log.evictedEnd && log.storeReads == 0 {
		latency = time.Second
	}
	w.after(latency, func() {
		switch {
		case f == refused || f == failsLate:
			then(nil, model.Errorf(model.Unavailable, "busy"))
		case read.Offset < w.logs[g].start:
			then(nil, model.Reasoned(model.OutOfRange, model.ReasonOffsetTooOld, 0, "trimmed"))
		default:
			w.node.AskThen(g, &read, then)
			respond := w.events[0]
			w.events = nil
			respond()
		}
	})
}

// pass runs the timers and the Releasers that are due within d.
func (w *world) pass(d time.Duration) {
	end := w.now.Add(d)
	for sameInstant := 0; ; sameInstant++ {
		if sameInstant > 1000 {
			w.t.Fatal("a Releaser wakes itself without end")
		}
		at, run := w.nextEvent()
		if at > end {
			w.now = end
			return
		}
		if at > w.now {
			w.now, sameInstant = at, 0
		}
		run()
		w.check()
	}
}

func (w *world) nextEvent() (at model.Mono, run func()) {
	at = model.Never
	for i, timer := range w.timers {
		if timer.at < at {
			at = timer.at
			run = func() {
				w.timers = slices.Delete(w.timers, i, i+1)
				timer.run()
			}
		}
	}
	for _, l := range w.logs {
		if l.wakeAt < at {
			at, run = l.wakeAt, l.advance
		}
	}
	return at, run
}

func (w *world) wait(t *rapid.T) {
	w.pass(rapid.SampledFrom([]time.Duration{5 * time.Second, storeRetryEvery, distant}).Draw(t, "wait"))
}

func (w *world) changeClock(t *rapid.T) {
	w.latestWall = max(w.latestWall, w.wall())
	step := rapid.SampledFrom([]time.Duration{0, -5 * time.Second, 5 * time.Second, distant}).Draw(t, "step")
	w.skew += model.Wall(step)
	w.timeUnknown = step == 0 && !w.timeUnknown
}

// healAndFinish ends all faults, and then demands progress.
func (w *world) healAndFinish() {
	const lateness = time.Second
	w.faults, w.timeUnknown = nil, false
	recovery := storeRetryEvery + 2*stallAfter
	var dueTimes []model.Wall
	for _, l := range w.logs {
		recovery += time.Duration(len(l.lost)) * gapRetryEvery
		l.lost, l.storeReads = nil, -1
		l.setPressure(diskspace.NoPressure)
		for _, m := range l.pending {
			dueTimes = append(dueTimes, m.due)
		}
	}
	w.pass(recovery)
	slices.Sort(dueTimes)
	for _, due := range dueTimes {
		w.pass(max(0, time.Duration(due-w.wall())+lateness))
		for _, l := range w.logs {
			for id, m := range l.pending {
				if m.due <= due {
					w.t.Fatalf("message %d of topic %d is late, with the problem %q", id, l.group, l.r.Problem())
				}
			}
		}
	}
	w.checkIdle()
}

// checkIdle requires that logs without messages are trimmed, and then take no memory and no timer.
func (w *world) checkIdle() {
	for _, l := range w.logs {
		l.roll()
		l.tieredEnd = l.closedEnd
	}
	w.pass(5 * pollEvery)
	for _, l := range w.logs {
		if l.start != l.Next() || l.r.PendingBytes() != 0 || l.r.Problem() != "" {
			w.t.Fatalf("without messages, the log is [%d, %d) with %d pending bytes and the problem %q",
				l.start, l.Next(), l.r.PendingBytes(), l.r.Problem())
		}
	}
	// A Releaser can keep polling until a canceled message would have been due.
	w.pass(max(0, time.Duration(w.lastDue-w.wall())) + 2*pollEvery)
	var report audit.Report
	w.limits.Audit(&report)
	for _, l := range w.logs {
		l.r.Audit(&report)
		report.Pending("a timer", audit.Count(l.wakeAt != model.Never))
	}
	if share := w.limits.Windows.Share(); len(report.InProgress) > 0 || share != testWindows {
		w.t.Fatalf("without messages, a window's share is %d, and this is in progress: %q", share, report.InProgress)
	}
}

// message is the model of a pending message.
type message struct {
	due, storedAt model.Wall
	payload       []byte
	records       []model.Offset // the original and its copies
	wasLost       bool           // it is exempt from the order
}

// modelLog is a staging log that checks what its Releaser does against the pending messages.
type modelLog struct {
	*topic
	w        *world
	group    model.GroupID
	pending  map[model.Offset]*message
	pressure diskspace.Pressure
}

func (l *modelLog) lead() {
	l.r = NewReleaser(l, &model.Topic{Partitions: []model.GroupID{l.group}}, l.w.config, &l.w.limits)
	l.r.SetDiskPressure(l.pressure)
	l.Wake()
}

func (l *modelLog) changeLeader() {
	l.r.Stop()
	l.lead()
}

func (l *modelLog) advance() {
	l.wakeAt = model.Never
	next := l.r.Advance(l.w)
	l.wakeAt = min(l.wakeAt, next)
	if len(l.r.chunks) > 0 && l.r.chunks[0].from != l.start && !l.w.timeUnknown {
		l.w.t.Fatalf("the log starts at %d, but its chunks at %d", l.start, l.r.chunks[0].from)
	}
	if got := l.r.Pending(); got != uint64(len(l.pending)) {
		l.w.t.Fatalf("%d messages are pending, want %d", got, len(l.pending))
	}
}

func (l *modelLog) scheduleSome() {
	t := l.w.t
	delays := []time.Duration{-time.Second, time.Second, 3 * time.Second, time.Minute, distant, distant + time.Second}
	for range rapid.IntRange(1, 6).Draw(t, "messages") {
		id := l.Next()
		m := call.ScheduledMessage{Due: l.w.wall() + model.Wall(rapid.SampledFrom(delays).Draw(t, "delay"))}
		// The last size exceeds every window's share and the node's budget for transfers.
		padding := rapid.SampledFrom([]int{0, 100, 900, 9000}).Draw(t, "bytes")
		m.Payload = append(fmt.Append(nil, id), make([]byte, padding)...)
		if err := l.add(m); err != nil {
			t.Fatal(err)
		}
		l.w.lastDue = max(l.w.lastDue, m.Due)
		l.pending[id] = &message{due: m.Due, storedAt: max(l.w.latestWall, l.w.wall()), payload: m.Payload,
			records: []model.Offset{id}}
	}
}

func (l *modelLog) cancelSome() {
	for id := range l.Next() {
		if l.pending[id] != nil && rapid.Bool().Draw(l.w.t, "cancel") {
			l.cancel(id)
			delete(l.pending, id)
		}
	}
}

func (l *modelLog) roll() {
	l.topic.Roll()
	l.Wake()
}

func (l *modelLog) closeSegment() {
	l.roll()
	if l.w.hasStore() && rapid.Bool().Draw(l.w.t, "evict") {
		l.tieredEnd, l.evictedEnd = l.closedEnd, l.closedEnd
	}
}

func (l *modelLog) uploadAndEvict() {
	if l.w.hasStore() && l.storeReads != 0 {
		l.evictedEnd, l.tieredEnd = l.tieredEnd, l.closedEnd
	}
}

func (l *modelLog) changeStore() {
	switch change := rapid.SampledFrom([]string{"lose", "fail", "repair"}).Draw(l.w.t, "change"); {
	case change == "repair":
		l.lost, l.storeReads = nil, -1
	case change == "fail":
		l.storeReads = rapid.IntRange(0, 3).Draw(l.w.t, "reads until the outage")
	case l.start < l.evictedEnd:
		lost := model.Offset(rapid.Uint64Range(uint64(l.start), uint64(l.evictedEnd-1)).Draw(l.w.t, "offset"))
		l.lost = append(l.lost, lost)
		for _, m := range l.pending {
			m.wasLost = m.wasLost || slices.Contains(m.records, lost)
		}
	}
}

func (l *modelLog) changePressure() {
	levels := []diskspace.Pressure{diskspace.NoPressure, diskspace.LowPressure, diskspace.HighPressure}
	l.setPressure(rapid.SampledFrom(levels).Draw(l.w.t, "pressure"))
}

func (l *modelLog) setPressure(pressure diskspace.Pressure) {
	l.pressure = pressure
	l.r.SetDiskPressure(pressure)
}

// propose applies an entry later, unless it fails or its leader has changed. done may be nil.
func (l *modelLog) propose(apply func() bool, done func(*model.Error)) {
	f, leader := l.w.nextFault(), l.r
	if f == refused && done != nil {
		done(errRefused)
		return
	}
	l.w.after(f.latency(), func() {
		if leader != l.r {
			return
		}
		err := errRefused
		if f != refused && f != failsLate && apply() {
			err = nil
		}
		if done != nil {
			done(err)
		}
		l.Wake()
	})
}

func (l *modelLog) Roll() {
	l.propose(func() bool {
		l.roll()
		return true
	}, nil)
}

func (l *modelLog) Trim(before model.Offset) {
	for id, m := range l.pending {
		isTrimmed := func(o model.Offset) bool { return l.start <= o && o < before }
		isKept := func(o model.Offset) bool { return o >= before && (!l.w.hasStore() || o < l.tieredEnd) }
		if slices.ContainsFunc(m.records, isTrimmed) && !slices.ContainsFunc(m.records, isKept) {
			l.w.t.Fatalf("a trim to %d loses message %d, whose records are %v", before, id, m.records)
		}
	}
	l.propose(func() bool {
		l.start = max(l.start, before)
		return true
	}, nil)
}

func (l *modelLog) Transfer(t *call.Transfer, done func(*model.Error)) {
	if len(t.Offsets) == 0 {
		l.propose(func() bool {
			l.storeCopies(t.Batches[0].Batch)
			return true
		}, done)
		return
	}
	l.checkRelease(t)
	l.propose(func() bool {
		if !l.outbox.Accepts(t, l.Next()) { // a message was canceled meanwhile
			return false
		}
		l.outbox.Open.Close(t.Offsets)
		for _, id := range t.Offsets {
			delete(l.pending, id)
		}
		return true
	}, done)
}

func (l *modelLog) storeCopies(v batch.View) {
	first := l.Next()
	l.appendCopies(v)
	records, err := RecordsFrom(slices.Concat(l.batches[first:]...), first)
	if err != nil {
		l.w.t.Fatal(err)
	}
	for _, r := range records {
		if m := l.pending[r.ID]; m != nil {
			m.records = append(m.records, r.Offset)
		}
	}
}

func (l *modelLog) checkRelease(transfer *call.Transfer) {
	t := l.w.t
	sent, err := batch.View(transfer.Batches[0].Batch).Messages(nil)
	if err != nil || len(sent) != len(transfer.Offsets) {
		t.Fatalf("a release of %v has %d messages: %v", transfer.Offsets, len(sent), err)
	}
	if l.w.timeUnknown || l.pressure == diskspace.HighPressure {
		t.Fatal("a release starts without the cluster's time, or without disk space")
	}
	for i, id := range transfer.Offsets {
		m := l.pending[id]
		if m == nil || m.due > l.w.wall() || !bytes.Equal(sent[i].Payload, m.payload) {
			t.Fatalf("message %d is released although it is finished, not due or changed", id)
		}
		for otherID, other := range l.pending {
			sortsBefore := key{due: other.due, id: otherID}.before(key{due: m.due, id: id})
			wasPendingInTime := other.storedAt < m.due && !other.wasLost
			if sortsBefore && wasPendingInTime && !slices.Contains(transfer.Offsets[:i], otherID) {
				t.Fatalf("message %d overtakes %d", id, otherID)
			}
		}
	}
}
