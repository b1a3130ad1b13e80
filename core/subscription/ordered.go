package subscription

import (
	"cmp"
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// orderedDelivery assigns each partition to one member and delivers its messages in order.
// Leases are not replicated: a new leader starts again at the cursors.
type orderedDelivery struct {
	scope
	runs       bySession[orderedSession]
	partitions []partitionMemory
	owned      map[model.MemberID][]model.Partition // ascending; as of ownedAt
	ownedAt    model.Generation
	active     activePartitions
	responses  uint64 // numbers the calls of continuations

	revoking   bool       // some partition is being taken from its owner
	inheriting bool       // some partition may not be reassigned yet
	hasSkipped bool       // some partition has had a skip to tell under this leader
	shifts     []shift    // by partition
	settleAt   model.Mono // when the passing of time may next allow an assignment
}

type orderedSession struct {
	next model.Partition // the next grant begins at or after it
	run  run
	flow call.FlowControl // of its latest pull

	grantID         call.GrantID // of its latest grant; 0: that was not incremental
	grantGeneration model.Generation
}

// run is a member's pulls that name a sequence. At most one pull is open: the
// last one. What it was given is remembered until the next confirms it.
type run struct {
	sequence uint64 // of the open pull; 0: none
	recorded bool   // its answer is
	ranges   []recordedRange
	// confirmed has the ranges of the pull before it.
	confirmed []recordedRange
}

// recordedRange is valid while the partition's fence is the same.
type recordedRange struct {
	call.Range
	fence model.Generation
}

// partitionMemory is void when the partition's fence is another than its own.
type partitionMemory struct {
	fence     model.Generation
	owner     model.MemberID
	delivered model.Offset   // end of what was ever handed out, never below the cursor
	leased    model.Offset   // end of what is out: what came back lies above it
	backFrom  model.Offset   // of what an earlier leader gave, this and all above it came back; state.NoEnd: nothing did
	leases    []orderedLease // of what is out, by end
	lapsing   bool           // the end of one is under way
	position  model.Offset   // where pulls with a sequence go on; below the cursor: at it
	handover  handover       // while there is one, the partition gets no more grants
	inherited bool           // an earlier leader delivered who knows what of it
	// inheritedOwner: an earlier leader gave it to its owner. Unlike inherited, that outlasts a seek.
	inheritedOwner bool

	// unaccounted says that the owner may be handling messages that delivered does not cover, because a seek or a
	// failover came after them. Its next report tells.
	unaccounted bool
	// skippedOut says that retention has moved the cursor past messages that the owner held. No ack shows when their
	// handlers end, so only a release does.
	skippedOut  bool
	seenCursor  model.Offset // the cursor when this memory was last used
	reportedEnd model.Offset // of what the owner held at its last report

	grantedCursor model.Offset // at the last grant that found it active

	deliveredAt model.Mono // of the latest delivery
	listedIn    uint64     // the last response that has a continuation for it

	skipped bool       // skip is to be told
	skip    call.Range // [From, To) lay below the log's start
	told    bool       // in an answer, to the pull with this sequence
	toldIn  uint64
}

func (d *orderedDelivery) session(id model.MemberID) *orderedSession {
	return d.runs.of(d.ls.sessions[id])
}

func (d *orderedDelivery) resume(group.Host, *terms) {
	for i := range d.st.Partitions() {
		part := &d.st.Partitions()[i]
		mem := d.at(model.Partition(i))
		mem.inherited = part.Owner() != ""
		mem.inheritedOwner = mem.inherited
		mem.unaccounted = mem.inherited
		notes := d.noted(model.Partition(i)).notes
		notes.suspectTo, notes.isolateTo = 0, 0
	}
}

func (*orderedDelivery) restartTimers(group.Host, *terms) {} // its deadlines are computed from the current terms

func (d *orderedDelivery) check(_ group.Host, req call.Request) *model.Error {
	if g, ok := req.(*call.Grant); ok && g.Detached != nil {
		return model.Errorf(model.FailedPrecondition, "%s is in ordered mode; this pull requires shared mode", d.st.Ref())
	}
	return nil
}

func (*orderedDelivery) seeked(group.Host, []state.DeliveredMessage, *terms) {} // see at
func (d *orderedDelivery) forgetSessions()                                   { d.runs.prune(d.st) }
func (d *orderedDelivery) processChanged(id model.MemberID)                  { d.session(id).run = run{} }

// at is the memory of a partition, made valid.
func (d *orderedDelivery) at(p model.Partition) *partitionMemory {
	for int(p) >= len(d.partitions) {
		d.partitions = append(d.partitions, partitionMemory{})
	}
	mem, part := &d.partitions[p], d.st.Partition(p)
	if mem.fence != part.Fence() {
		fresh := partitionMemory{fence: part.Fence(), owner: part.Owner(), backFrom: state.NoEnd}
		if mem.owner != part.Owner() {
			// A skip not yet confirmed goes to the next owner; a seek is a new beginning.
			fresh.skipped, fresh.skip = mem.skipped, mem.skip
		} else {
			// The owner's handlers and its time for the handover outlast a seek.
			fresh.unaccounted = mem.unaccounted || mem.delivered > mem.seenCursor
			fresh.handover = mem.handover
			fresh.skippedOut = mem.skippedOut
			// A new leader may not know yet that the owner takes part in handovers.
			fresh.inheritedOwner = mem.inheritedOwner
		}
		*mem = fresh
	}
	mem.seenCursor = part.Cursor()
	mem.delivered, mem.leased = max(mem.delivered, part.Cursor()), max(mem.leased, part.Cursor())
	return mem
}

// ownedBy lists a member's partitions, ascending.
func (d *orderedDelivery) ownedBy(m model.MemberID) []model.Partition {
	if d.ownedAt != d.st.Generation() {
		d.ownedAt = d.st.Generation()
		d.owned = make(map[model.MemberID][]model.Partition, len(d.st.Members()))
		for i := range d.st.Partitions() {
			if o := d.st.Partitions()[i].Owner(); o != "" {
				d.owned[o] = append(d.owned[o], model.Partition(i))
			}
		}
	}
	return d.owned[m]
}

// grant says what a member may read now.
func (d *orderedDelivery) grant(h group.Host, _ *wait, req *call.Grant, t *terms) (*call.Granted, *model.Error) {
	if len(d.ownedBy(req.Member)) == 0 && d.ls.busy == state.KindAssign {
		return nil, nil
	}
	s := d.session(req.Member)
	replay, err := d.turnRun(s, req)
	if err != nil {
		return nil, err
	}
	s.flow = req.FlowControl
	skipping := d.mayHaveSkips(req.Member)
	d.confirmSkips(skipping, req.PullSequence)
	resp := &call.Granted{Member: req.Member, Generation: d.st.Generation(), Replay: replay,
		Skipped: d.skips(skipping)}
	if replay {
		resp.Ranges, _ = between(s.run.replay(d.st, req.Member))
		for _, r := range resp.Ranges {
			resp.Acked, _ = tellAcked(d.st.Partition(r.Partition), resp.Acked, r, math.MaxInt)
		}
		return resp, nil
	}
	d.grantNew(h, req, resp, t)
	return resp, nil
}

// grantNew fills a grant that repeats no earlier one.
func (d *orderedDelivery) grantNew(h group.Host, req *call.Grant, resp *call.Granted, t *terms) {
	s, allowed := d.session(req.Member), d.allowance(req.Member, t)
	resp.Idle = d.beginIdleGrant(h, req, &allowed, t)
	listed := d.ownedBy(req.Member)
	if resp.Idle != nil && resp.Idle.Base != 0 {
		listed = d.activeByOwner()[req.Member]
	}
	if resp.Idle == nil && allowed.member > 0 {
		resp.Ranges = slices.Grow(resp.Ranges, len(listed))
	}
	first, _ := slices.BinarySearch(listed, s.next)
	for i := range listed {
		p := listed[(first+i)%len(listed)]
		r, isGranted := d.grantPartition(h, p, req, resp, &allowed, t)
		if resp.Idle != nil && d.at(p).isIdle(d.noted(p)) {
			resp.Idle.Idle = append(resp.Idle.Idle, r)
			continue
		}
		if resp.Idle != nil {
			resp.Idle.Busy = append(resp.Idle.Busy, p)
		}
		if isGranted {
			resp.Ranges = append(resp.Ranges, r)
		}
	}
	d.deactivateIdle(req.Member)

	switch {
	case resp.Idle != nil:
		owned := d.ownedBy(req.Member)
		turn, _ := slices.BinarySearch(owned, s.next)
		s.next = owned[turn%len(owned)] + 1
	case len(resp.Ranges) > 0:
		s.next = resp.Ranges[0].Partition + 1
	}
}

// grantPartition returns a partition's range, if it has one, and adds to the grant what a gateway needs to read it.
func (d *orderedDelivery) grantPartition(
	h group.Host, p model.Partition, req *call.Grant, resp *call.Granted, allowed *allowance, t *terms,
) (r call.Range, isGranted bool) {
	mem, part := d.at(p), d.st.Partition(p)
	if !mem.mayDeliver(t) {
		return r, false
	}
	from := part.Cursor()
	if req.PullSequence != 0 {
		from = max(from, mem.position)
	}
	r = call.Range{Partition: p, From: part.Acked().Free(from), Attempt: 1}
	room := allowed.of(mem.out(part))
	to := mem.bound(d.noted(p), r.From, room, h.Now(), t)
	if to <= r.From {
		resp.Withheld = resp.Withheld || (room == 0 && allowed.member > 0)
		return r, false
	}
	if uint64(to-r.From) < uint64(cmp.Or(req.MaxMessages, manyMessages)) {
		r.To = to // else it is far: the delivery sees to it
	}
	if part.FailedAt(r.From) < len(part.Failed()) {
		resp.Room = math.MaxUint32 // no limit; it tells the gateway that the delivery may split ranges
	}
	resp.Acked, r.To = tellAcked(part, resp.Acked, r, maxTold)
	return r, true
}

// manyMessages is what a pull brings at most that names no number.
const manyMessages = 1000

// turnRun moves a member's run on to the sequence asked for: the open pull's
// again (true: its answer is recorded and comes again), or the next one, which
// confirms the open one. 1 begins anew, and so does any number when no run is
// known, as after a failover: from the cursors.
func (d *orderedDelivery) turnRun(s *orderedSession, req *call.Grant) (replay bool, err *model.Error) {
	sequence, r := req.PullSequence, &s.run
	var confirmed []recordedRange
	switch {
	case sequence == 0:
		return false, nil
	case r.sequence == sequence:
		r.recorded = r.recorded && len(r.ranges) > 0 // an empty answer that was lost need not come again
		return r.recorded, nil
	case req.Follows && (r.sequence == 0 || sequence != r.sequence+1):
		return false, endedStream(d.st, req, r.sequence == 0)
	case r.sequence == 0 || sequence == 1:
		for _, p := range d.ownedBy(req.Member) {
			d.at(p).position = 0
		}
	case sequence == r.sequence+1:
		confirmed = r.ranges
		for _, rec := range r.ranges {
			if rec.valid(d.st, req.Member) {
				mem := d.at(rec.Partition)
				mem.position = max(mem.position, rec.To)
			}
		}
	default:
		return false, model.Invalid("pull_sequence",
			"is %d; expected %d (the last one, again), %d (the next) or 1 (begin anew at the cursor)",
			sequence, r.sequence, r.sequence+1)
	}
	*r = run{sequence: sequence, confirmed: confirmed}
	return false, nil
}

// valid says whether the member still owns the partition, and no seek moved it since.
func (r *recordedRange) valid(st *state.Subscription, m model.MemberID) bool {
	part := st.Partition(r.Partition)
	return part.Owner() == m && part.Fence() == r.fence
}

// replay is what is left of the recorded answer: without partitions lost or
// moved since, and without what is acked.
func (r *run) replay(st *state.Subscription, m model.MemberID) (out []call.Range) {
	for _, rec := range r.ranges {
		if rec.valid(st, m) {
			out = append(out, st.Partition(rec.Partition).Open(rec.Range)...)
		}
	}
	return out
}

// mayHaveSkips returns a member's partitions, or none if no pull needs to search them for skips.
func (d *orderedDelivery) mayHaveSkips(m model.MemberID) []model.Partition {
	if !d.hasSkipped {
		return nil
	}
	return d.ownedBy(m)
}

// skips lists what the owner of these partitions is still to be told.
func (d *orderedDelivery) skips(owned []model.Partition) (out []call.Range) {
	for _, p := range owned {
		if mem := d.at(p); mem.skipped {
			out = append(out, mem.skip)
		}
	}
	return out
}

// confirmSkips forgets those told in an answer that, as this pull shows, arrived.
func (d *orderedDelivery) confirmSkips(owned []model.Partition, sequence uint64) {
	for _, p := range owned {
		mem := d.at(p)
		if mem.skipped && mem.told && (sequence == 0 || sequence != mem.toldIn) {
			mem.skipped, mem.told, mem.skip = false, false, call.Range{}
		}
	}
}

func (d *orderedDelivery) hasUngranted(h group.Host, mb *state.Member, granted grantedFrom, t *terms) bool {
	allowed := d.allowance(mb.ID(), t)
	for _, p := range d.changedSince(mb.ID(), granted.idle) {
		part, mem := d.st.Partition(p), d.at(p)
		from := part.Acked().Free(max(part.Cursor(), mem.position))
		room := allowed.of(mem.out(part))
		if granted.misses(p, from) && mem.mayDeliver(t) && mem.bound(d.noted(p), from, room, h.Now(), t) > from {
			return true
		}
	}
	return false
}

// deliver first moves cursors over what the log has lost, then makes sure
// that this replica still leads: a deposed leader would hand out again what the
// new one saw acked. A committed skip shows it, a ReadIndex does otherwise.
func (d *orderedDelivery) deliver(h group.Host, w *wait, req *call.Deliver) {
	c := &state.SkipCommand{ID: d.st.ID()}
	for _, skip := range req.Skips {
		part := d.st.Partition(skip.Partition)
		if skip.To > part.Cursor() && d.st.Accepts(req.Member, req.Generation, skip.Partition) {
			c.To = append(c.To, state.Place{Partition: skip.Partition, Offset: skip.To})
		}
	}
	d.m.hold(w)
	var cmd state.Command = c
	if passes := passesOf(d.st, req); len(passes) > 0 {
		cmd = &state.PassCommand{Skip: *c, Passes: passes, Limit: d.m.aheadLimit(h)}
	} else if len(c.To) == 0 {
		h.ReadIndex(w.ref)
		return
	}
	d.m.proposeFor(h, cmd, w)
}

func (d *orderedDelivery) skipped(ranges []call.Range) {
	for _, r := range ranges {
		// Afterwards, at raises delivered to the new cursor.
		wasOut := int(r.Partition) < len(d.partitions) && d.partitions[r.Partition].delivered > r.From
		mem := d.at(r.Partition)
		mem.skippedOut = mem.skippedOut || wasOut
		if mem.skipped {
			r.From = min(r.From, mem.skip.From)
		}
		mem.skipped, mem.told, mem.skip = true, false, r
		d.hasSkipped = true
	}
}

// finishDeliver records what goes out, and says so.
func (d *orderedDelivery) finishDeliver(h group.Host, w *wait, req *call.Deliver) {
	s := d.session(req.Member)
	resp := &call.Delivered{Generation: d.st.Generation()}
	if s == nil || d.ls.leavingNow(req.Member) {
		d.m.finish(h, w, resp, nil) // its session ended: nothing may go out
		return
	}
	var err *model.Error
	switch {
	case req.PullSequence != 0 && req.PullSequence != s.run.sequence:
		err = outOfTurn()
	case req.PullSequence != 0 && s.run.recorded:
		resp.Ranges = s.run.replay(d.st, req.Member)
		err = checkCarried(req, resp.Ranges)
	default:
		t := d.memberTerms(h, d.st.Member(req.Member), limitsOfDelivery(req))
		resp.Ranges = d.record(s, req, h.Now(), &t)
		d.m.noteLeases(h, d.ls, &t)
	}
	if err != nil {
		d.m.finish(h, w, nil, err)
		return
	}
	resp.Continuations = d.continuations(req.Member, resp.Ranges)
	skipping := d.mayHaveSkips(req.Member)
	resp.Skipped = d.skips(skipping)
	for _, p := range skipping {
		if mem := d.at(p); mem.skipped {
			mem.told, mem.toldIn = true, req.PullSequence
		}
	}
	d.m.finish(h, w, resp, nil)
}

// record takes the ranges that may go out into memory.
func (d *orderedDelivery) record(s *orderedSession, req *call.Deliver, now model.Mono, t *terms) (out []call.Range) {
	allowed := d.allowance(req.Member, t)
	retried, hasRetry := model.Partition(0), false
	if t.credit.retries == 1 {
		retried, hasRetry = d.nextToRetry(req.Ranges)
	}
	others := *t
	if hasRetry {
		others = t.withoutRetries()
	}
	reach := make(map[model.Partition]model.Offset, len(req.Ranges))
	for _, r := range req.Ranges {
		part, mem := d.st.Partition(r.Partition), d.at(r.Partition)
		// What is acked meanwhile need not go out. What begins above the place
		// where this run stands was granted to an earlier one, and leaves a gap.
		from, on := reach[r.Partition]
		if from = max(from, part.Cursor()); !on && req.PullSequence != 0 {
			from = max(from, mem.position)
		}
		leavesGap := r.From > part.Acked().Free(from)
		if leavesGap || !mem.mayDeliver(t) || !d.st.Accepts(req.Member, req.Generation, r.Partition) {
			continue
		}
		r.From = part.Acked().Free(max(r.From, from)) // a deposed leader may have granted an earlier position
		wasOut := mem.out(part)
		isPacedRetry := hasRetry && r.Partition == retried
		own := &others
		if isPacedRetry {
			own = t
		}
		r.To = min(r.To, mem.bound(d.noted(r.Partition), r.From, allowed.of(wasOut), now, own))
		reach[r.Partition] = max(from, r.To)
		if r.From >= r.To {
			continue
		}
		mem.delivered, mem.deliveredAt = max(mem.delivered, r.To), now
		if isPacedRetry {
			d.ls.breaker.retried(now, &d.ls.sessions[req.Member].record)
		}
		mem.hold(r.To, now, t.ack, d.ls.breaker.failedAt)
		d.activate(r.Partition)
		allowed.take(wasOut, mem.out(part)-wasOut)
		for _, open := range part.Open(r) {
			out = part.Tries(out, open)
		}
		s.next = r.Partition + 1
	}
	// One that only skips is not an answer yet: its pull goes on from there.
	if req.PullSequence != 0 && (len(out) > 0 || len(req.Skips) == 0 && len(req.Filtered) == 0) {
		s.run.recorded = true
		for _, r := range out {
			s.run.ranges = append(s.run.ranges, recordedRange{r, d.st.Partition(r.Partition).Fence()})
		}
	}
	return out
}

// mayDeliver reports whether a partition takes part in a pull.
func (mem *partitionMemory) mayDeliver(t *terms) bool {
	return !mem.isMoving() && !t.credit.isSuspended
}

func (d *orderedDelivery) memberStatus(_ group.Host, mb *state.Member) memberStatus {
	status := memberStatus{partitions: d.ownedBy(mb.ID())}
	for _, p := range d.activeByOwner()[mb.ID()] {
		status.leased += d.at(p).out(d.st.Partition(p))
	}
	return status
}

func (d *orderedDelivery) partitionStatus(p model.Partition, limited memberLimits, t *terms) partitionStatus {
	part, mem := d.st.Partition(p), d.at(p)
	status := partitionStatus{mem.out(part), mem.deliveredAt, noLimit}
	if l, ok := limited[part.Owner()]; ok {
		status.limit = l
	} else if mem.leased >= d.noted(p).isolationEnd(t) {
		status.limit = limitIsolation
	}
	return status
}

func (d *orderedDelivery) audit(a *audit.Report) {
	a.AtMost("sessions of a delivery mode", len(d.runs), len(d.st.Members()))
	d.auditLeases(a)
	d.auditActive(a)
}
