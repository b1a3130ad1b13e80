package checker

import (
	"cmp"
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/model"
)

// begun is where a log began, or above that, as told by an answer.
type begun struct {
	start    model.Offset
	call, by Moment
	op       int32
	fresh    bool // it is where the log began during the call
}

// readKept learns how long a topic keeps its messages: of several creations and
// changes the shortest time.
func (j *judge) readKept(op *Op) {
	c := op.Create
	_, t := j.topic(c.Topic)
	if op.done() {
		t.certain = max(t.certain, c.Partitions)
	}
	t.compacted = t.compacted || c.Compacted
	t.readIDWindow(c)
	if !t.created || c.Kept < t.kept {
		t.kept = c.Kept
	}
	t.created, t.made = true, max(t.made, c.Partitions)
}

// beginnings lists what an answer says of where logs begin. Who is refused an offset as
// too old is told that the log begins above it.
func (j *judge) beginnings(i int32, op *Op) {
	note := func(topic string, number model.Partition, start model.Offset, fresh bool) {
		if start > 0 || fresh {
			p := j.part(topic, number)
			p.begun = append(p.begun, begun{start, op.Call, op.Return, i, fresh})
		}
	}
	switch {
	case op.Fetch != nil && op.Outcome == OutcomeRefused && op.Reason == model.ReasonOffsetTooOld:
		note(op.Fetch.Topic, op.Fetch.Partition, op.Fetch.Offset+1, false)
	case !op.done():
	case op.Fetch != nil:
		note(op.Fetch.Topic, op.Fetch.Partition, op.Fetch.LogStart, false)
	case op.DescribeTopic != nil:
		for _, s := range op.DescribeTopic.Partitions {
			note(op.DescribeTopic.Topic, s.Partition, s.LogStart, true)
		}
	case op.Describe != nil:
		for _, s := range op.Describe.Partitions {
			note(topicOf(op.Describe.Subscription), s.Partition, s.LogStart, op.Describe.Snapshot == "")
		}
	case op.Pull != nil:
		for _, r := range op.Pull.Skipped {
			note(topicOf(op.Pull.Subscription), r.Partition, r.To, false)
		}
	}
}

// lastStart returns the final log start or, without a final log, the highest one that a response has reported.
func (p *part) lastStart() model.Offset {
	if p.final != nil {
		return p.final.LogStart
	}
	start := model.Offset(0)
	for _, b := range p.begun {
		start = max(start, b.start)
	}
	return start
}

// judgeStarts: what an answer called gone is not there later. A consumer that is told
// so passes over it.
func (j *judge) judgeStarts(p *part) {
	told := slices.Clone(p.begun)
	slices.SortStableFunc(told, func(a, b begun) int { return cmp.Compare(a.by, b.by) })
	next, high, op := 0, model.Offset(0), noOp
	for _, b := range p.begun { // in order of calls
		for ; next < len(told) && told[next].by < b.call; next++ {
			if told[next].start > high {
				high, op = told[next].start, told[next].op
			}
		}
		if !b.fresh {
			continue
		}
		if j.checked(LogStartBack); b.start < high {
			j.fail(LogStartBack, []int32{op, b.op}, "%s: the log start was reported as at least %d, and later as %d",
				p.name, high, b.start)
		}
	}
}

// judgeRetention: no log begins above a message that is younger than its topic
// keeps them. A message is as old as its first call at most. Going up the offsets,
// the youngest message below each is all that is needed.
func (j *judge) judgeRetention() {
	for _, p := range j.parts {
		j.judgeStarts(p)
		if p.topic.kept == 0 || p.topic.deleted || len(p.begun) == 0 {
			continue
		}
		youngest := make([]int32, len(p.list)) // places in list
		last := int32(-1)
		for i := range p.list {
			if last < 0 || j.firstCall(p, int32(i)) > j.firstCall(p, last) {
				last = int32(i)
			}
			youngest[i] = last
		}
		for _, b := range p.begun {
			if b.start == 0 {
				continue
			}
			j.checked(RetentionEarly)
			n := sort.Search(len(p.list), func(i int) bool { return p.list[i].offset >= b.start })
			if n == 0 {
				continue
			}
			y := youngest[n-1]
			if called := j.firstCall(p, y); called >= 0 && b.by < called+p.topic.kept {
				j.fail(RetentionEarly, []int32{p.list[y].op, b.op}, "%s: the log starts at %d, "+
					"but offset %d was published only %d ms earlier; retention is %d ms",
					p.name, b.start, p.list[y].offset, (b.by-called)/1_000_000,
					p.topic.kept/1_000_000)
			}
		}
	}
}

// firstCall is when the message at a place of a partition's list was first called;
// -1: that is not known.
func (j *judge) firstCall(p *part, at int32) Moment {
	m := j.lookup(p.topicID, p.list[at].payload)
	if m == nil || m.firstCall == Open {
		return -1
	}
	return m.firstCall
}
