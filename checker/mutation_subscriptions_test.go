package checker_test

import (
	"fmt"
	"reflect"
	"slices"
)

// This is the part of the reference that replays subscriptions.

// life returns a subscription's creation and its other events, without the retries of pulls.
func (r *reference) life(name string) (creation event, events []event, exists bool) {
	pulls := map[int]event{}
	for _, e := range r.events {
		first, isRetry := pulls[e.PullSequence]
		switch {
		case e.Subscription != name:
		case e.kind == "create" && e.succeeded() && !exists:
			creation, exists = e, true
		case !exists || e.kind == "create":
			r.outside = "a subscription is not created first, or not once"
		case e.kind == "pull" && (e.PullSequence == 0 || !e.succeeded()):
			r.outside = "a pull without a sequence or a response"
		case e.kind == "pull" && isRetry:
			isImmediate := events[len(events)-1].at == first.at
			if !isImmediate || !reflect.DeepEqual(first.record, e.record) {
				r.outside = "a pull's sequence is used again later"
			}
		case e.outcome != "refused":
			if e.kind == "pull" {
				pulls[e.PullSequence] = e
			}
			events = append(events, e)
		}
	}
	return creation, events, exists
}

// starts checks and returns the cursors of a new subscription.
func (r *reference) starts(creation event) map[int]int {
	starts := map[int]int{}
	isDefault := creation.Start == "" && len(creation.Cursors) == 0
	if !isDefault && (creation.Start != "latest" || len(creation.Cursors) != r.partitions) {
		r.outside = "a start that the reference does not know"
	}
	for p, c := range creation.Cursors {
		starts[p] = c.Offset
		if c.Partition != p {
			r.outside = "a start that the reference does not know"
		}
		earlier := func(e event) bool {
			return e.at < creation.at &&
				slices.ContainsFunc(e.shown(), func(m record) bool { return m.Partition == p && m.Offset >= c.Offset })
		}
		log := r.log(p)
		if log != nil && (c.Offset > log.HighWatermark || slices.ContainsFunc(r.events, earlier)) {
			r.find(broken, "%s does not start at the end of partition %d", creation.Subscription, p)
		}
		r.checkExisted(creation, p, c.Offset)
		r.checkNotBehindFetches(creation, p, c.Offset)
	}
	return starts
}

// checkExisted requires that a subscription starts at the end by passing only messages that were published before.
func (r *reference) checkExisted(creation event, p, start int) {
	for at, m := range r.held {
		if at.partition == p && at.offset < start && r.firstCall[m.Payload] > creation.at && r.log(p) != nil {
			r.find(broken, "%s starts after %v, which was published later", creation.Subscription, at)
		}
	}
}

func (r *reference) checkNotBehindFetches(creation event, p, start int) {
	for _, e := range r.events {
		ends := decode[[]record](e.Partitions)
		if e.kind == "fetch" {
			ends = []record{e.record}
		}
		isAhead := func(end record) bool { return end.Partition == p && end.HighWatermark > start }
		if e.at < creation.at && e.succeeded() && r.log(p) != nil && slices.ContainsFunc(ends, isAhead) {
			r.find(broken, "%s starts below a high watermark", creation.Subscription)
		}
	}
}

// findAt notes a broken guarantee about an offset, unless retention may have moved a cursor there.
func (r *reference) findAt(at place, e event, what string) {
	j := broken
	if log := r.log(at.partition); log == nil || (log.LogStart > 0 && at.offset <= log.LogStart) {
		j = unspecified
	}
	r.find(j, "line %d: %s at %v", e.at+1, what, at)
}

// due returns the places that a drained subscription had to get.
func (r *reference) due(starts map[int]int) (places []place) {
	for p := 0; r.drained && p < r.partitions; p++ {
		log := r.log(p)
		if log == nil && !r.isCreated {
			r.find(unspecified, "partition %d may not exist", p)
		}
		if log == nil {
			r.find(incomplete, "partition %d has no log", p)
			continue
		}
		for offset := max(starts[p], log.LogStart); offset < log.HighWatermark; offset++ {
			places = append(places, place{p, offset})
		}
	}
	return places
}

// finalCursors returns the cursors of a final state, and checks them if it is drained.
func (r *reference) finalCursors(e event, isFiltered bool) []record {
	cursors := decode[[]record](e.Partitions)
	for _, c := range cursors {
		name := fmt.Sprint(e.Subscription, " ", c.Partition)
		if before, isTold := r.finals[name]; isTold && before != c.Offset {
			r.outside = "the final state has two values for a cursor"
		}
		r.finals[name] = c.Offset
		log := r.log(c.Partition)
		if !r.drained || log == nil {
			continue
		}
		if max(c.Offset, log.LogStart) < log.HighWatermark || (c.Offset > log.HighWatermark && !isFiltered) {
			r.find(broken, "%s is not drained", e.Subscription)
		}
	}
	return cursors
}

// orderedPartition is the state of one partition of the ordered subscription.
type orderedPartition struct {
	cursor, position int
	unanswered       []int // where acks without a response may yet move the cursor
	owner            string
	generation       int            // of the owner's last delivery
	fence            int            // acks of lower generations must be refused
	delivered        map[int]string // since the last seek: the member that got an offset last
}

type orderedReplay struct {
	*reference
	state      []orderedPartition
	starts     map[int]int
	generation int
}

func (r *reference) checkOrdered() {
	creation, events, exists := r.life("t/a")
	if !exists {
		return
	}
	if creation.Shared {
		r.outside = "t/a is shared"
	}
	o := &orderedReplay{reference: r, starts: r.starts(creation), generation: 1}
	for p := range r.partitions {
		o.state = append(o.state, orderedPartition{cursor: o.starts[p], position: o.starts[p], delivered: map[int]string{}})
	}
	for _, e := range events {
		switch {
		case e.kind == "pull":
			o.pull(e)
		case e.kind == "ack" && e.Offsets == nil:
			o.ack(e)
		case e.kind == "seek":
			o.seek(e)
		case e.kind == "describe" && e.succeeded():
			for _, s := range decode[[]record](e.Partitions) {
				o.observe(e, s.Partition, s.Cursor)
			}
		case e.kind == "cursors":
			for _, c := range r.finalCursors(e, false) {
				o.observe(e, c.Partition, c.Offset)
			}
		case e.kind != "describe":
			r.outside = "an operation of a shared subscription"
		}
	}
	for _, at := range r.due(o.starts) {
		if o.state[at.partition].delivered[at.offset] == "" {
			r.find(broken, "t/a never got %v", at)
		}
	}
}

func (o *orderedReplay) pull(e event) {
	if len(e.Messages) > 0 && e.Generation < o.generation {
		o.outside = "generations fall"
	}
	for i, m := range e.Messages {
		o.generation = e.Generation
		s := &o.state[m.Partition]
		if s.owner != e.Member && s.owner != "" && s.generation == e.Generation {
			o.find(broken, "line %d: two owners", e.at+1)
		}
		if s.owner != e.Member && s.owner != "" {
			s.fence = e.Generation
		}
		isNext := m.Offset == s.position && s.owner == e.Member
		isFirst := !slices.ContainsFunc(e.Messages[:i], func(other record) bool { return other.Partition == m.Partition })
		mayBeAtCursor := m.Offset == s.cursor || (m.Offset > s.cursor && slices.Contains(s.unanswered, m.Offset))
		switch at := (place{m.Partition, m.Offset}); {
		case isNext && m.Offset >= s.cursor, isFirst && mayBeAtCursor:
		case len(s.unanswered) > 0 || m.Attempt > 1:
			o.find(unspecified, "line %d: a delivery after an unanswered ack, or after a lease", e.at+1)
		default:
			o.findAt(at, e, "a delivery neither at the cursor nor after the last one")
		}
		s.owner, s.generation, s.position = e.Member, e.Generation, m.Offset+1
		s.delivered[m.Offset] = e.Member
	}
}

func (o *orderedReplay) ack(e event) {
	s := &o.state[e.Partition]
	isOwn := e.Member == s.owner && e.Generation == s.generation && e.Generation >= s.fence
	wasOwner := e.Member != s.owner && s.delivered[e.Next-1] == e.Member
	if e.succeeded() && wasOwner && e.Generation > 0 && e.Generation < s.fence {
		o.find(broken, "line %d: a stale ack", e.at+1)
	} else if !isOwn && s.owner != "" { // an ack without any delivery is judged below
		o.outside = "an ack that does not belong to a delivery"
	}
	if e.Next > s.position || !isOwn {
		o.find(unspecified, "line %d: an ack of messages that were not delivered", e.at+1)
	}
	if !e.succeeded() {
		s.unanswered = append(s.unanswered, e.Next)
		return
	}
	s.cursor = max(s.cursor, e.Next)
	o.observe(e, e.Partition, e.Cursor)
}

// observe takes in a cursor that a response shows.
func (o *orderedReplay) observe(e event, p, cursor int) {
	s := &o.state[p]
	if cursor < s.cursor || (cursor > s.cursor && !slices.Contains(s.unanswered, cursor)) {
		o.findAt(place{p, cursor}, e, "a cursor that no ack explains")
	}
	s.cursor = max(s.cursor, cursor)
}

func (o *orderedReplay) seek(e event) {
	asked := decode[[]record](e.Offsets)
	if !e.succeeded() || e.To != "offsets" || e.Generation <= o.generation || len(asked) != 1 || len(e.Cursors) != 1 {
		o.outside = "a seek that the reference does not know"
		return
	}
	o.generation = e.Generation
	to, log := e.Cursors[0], o.log(asked[0].Partition)
	switch {
	case asked[0].Partition != to.Partition:
		o.find(broken, "line %d: the seek moved another partition", e.at+1)
	case asked[0].Offset != to.Offset:
		o.findAt(place{to.Partition, asked[0].Offset}, e, "a seek that went elsewhere")
	case log != nil && to.Offset > log.HighWatermark:
		o.find(broken, "line %d: a seek beyond the log", e.at+1)
	}
	o.starts[to.Partition] = to.Offset
	o.state[to.Partition] = orderedPartition{cursor: to.Offset, position: to.Offset, fence: e.Generation,
		delivered: map[int]string{}}
}

// sharedMessage is the state of one message of the shared subscription.
type sharedMessage struct {
	deliveries, attempt            int
	mayBeNacked, mayBeAcked, acked bool
}

func (r *reference) checkShared() {
	creation, events, exists := r.life("t/b")
	if !exists {
		return
	}
	isKnown := creation.Shared && creation.DeadLetters == "dead" && creation.Lease > 100_000 && creation.Attempts > 0
	if !isKnown || creation.Filtered != (creation.Tag != "") {
		r.outside = "settings that the reference does not know"
		return
	}
	isWanted := func(at place) bool { return creation.Tag == "" || r.sent[r.held[at].Payload].tag == creation.Tag }
	starts, state, delivery := r.starts(creation), map[place]sharedMessage{}, 0
	for _, e := range events {
		if e.kind == "pull" && e.Delivery <= delivery {
			r.outside = "deliveries are not numbered in order"
		}
		delivery = max(delivery, e.Delivery)
		for _, m := range e.Messages {
			at := place{m.Partition, m.Offset}
			if !isWanted(at) {
				r.find(broken, "line %d: an unwanted message", e.at+1)
			}
			if at.offset < starts[at.partition] {
				r.find(unspecified, "line %d: a delivery from before the start", e.at+1)
			}
			state[at] = r.deliverShared(e, state[at], m.Attempt, creation.Attempts)
		}
		r.settleShared(e, state, creation.Filtered)
	}
	dead := r.checkDeadLetters(state, creation.Attempts)
	for _, at := range r.due(starts) {
		s := state[at]
		switch {
		case !isWanted(at), s.deliveries > 0 && s.mayBeAcked, dead[r.held[at].Payload] > 0:
		case dead == nil && s.deliveries > 0:
			r.find(incomplete, "the dead letters are missing")
		default:
			r.find(broken, "t/b lost %v", at)
		}
	}
}

func (r *reference) deliverShared(e event, s sharedMessage, attempt, limit int) sharedMessage {
	isCounted := attempt == 0 || s.attempt == 0 || attempt == s.attempt+1
	if s.acked || (s.deliveries > 0 && !s.mayBeNacked) || !isCounted || attempt > limit {
		r.find(broken, "line %d: a delivery that is acked, leased, miscounted or one too many", e.at+1)
	}
	if s.deliveries >= limit {
		r.find(unspecified, "line %d: more deliveries than attempts, which are not told", e.at+1)
	}
	return sharedMessage{deliveries: s.deliveries + 1, attempt: attempt, mayBeAcked: s.mayBeAcked}
}

func (r *reference) settleShared(e event, state map[place]sharedMessage, isFiltered bool) {
	offsets := decode[[]int](e.Offsets)
	switch {
	case e.kind == "cursors":
		r.finalCursors(e, isFiltered)
		return
	case e.kind == "nack":
		offsets = []int{e.Offset}
	case e.kind != "pull" && (e.kind != "ack" || len(offsets) == 0):
		r.outside = "an operation of an ordered subscription"
	}
	for _, offset := range offsets {
		s := state[place{e.Partition, offset}]
		if s.deliveries == 0 && r.isDeliveredLater(e, offset) {
			r.outside = "an ack or a nack before the delivery"
		}
		s.mayBeNacked = s.mayBeNacked || e.kind == "nack"
		s.mayBeAcked = s.mayBeAcked || e.kind == "ack"
		s.acked = s.acked || (e.kind == "ack" && e.succeeded())
		state[place{e.Partition, offset}] = s
	}
}

func (r *reference) isDeliveredLater(ack event, offset int) bool {
	return slices.ContainsFunc(r.events, func(e event) bool {
		isIt := func(m record) bool { return m.Partition == ack.Partition && m.Offset == offset }
		return e.at > ack.at && e.Subscription == ack.Subscription && slices.ContainsFunc(e.Messages, isIt)
	})
}

// checkDeadLetters requires a message that has used its attempts for each letter. It counts the letters by payload.
func (r *reference) checkDeadLetters(state map[place]sharedMessage, limit int) map[int]int {
	log := r.logs["dead/0"]
	if log == nil {
		return nil
	}
	exhausted, dead := map[int]int{}, map[int]int{}
	for at, s := range state {
		if s.deliveries >= limit {
			exhausted[r.held[at].Payload]++
		}
	}
	for _, m := range log.Messages {
		dead[m.Payload]++
		if dead[m.Payload] > exhausted[m.Payload] {
			r.find(broken, "payload %d is a dead letter too early or too often", m.Payload)
		}
	}
	return dead
}
