package gateway

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/model"
)

// Limits of package pull.
const (
	maxAnew              = 3
	maxPullPartitions    = 64
	maxPullReads         = 16
	oneRound             = 20 * time.Millisecond
	refreshFollowerAfter = time.Second
)

func pullOf(sequence uint64, wait time.Duration) *call.Pull {
	return &call.Pull{Subscription: "orders/audit", Member: "m", PullSequence: sequence, Wait: wait}
}

// grant answers the grant that is asked for.
func (f *fake) grant(replay bool, ranges ...call.Range) {
	f.t.Helper()
	a := f.next()
	if _, ok := a.req.(*call.Grant); !ok || a.group != coordinator {
		f.t.Fatalf("asked %T of group %d", a.req, a.group)
	}
	f.answer(a, &call.Granted{Member: "m", Generation: 4, Replay: replay, Ranges: ranges})
}

// reads takes the reads under way, by partition.
func (f *fake) reads(want int) map[model.Partition]try {
	f.t.Helper()
	out := map[model.Partition]try{}
	for range want {
		a := f.next()
		if _, ok := a.req.(*call.Read); !ok {
			f.t.Fatalf("asked %T", a.req)
		}
		out[model.Partition(a.group-model.FirstPartitionGroup)] = a
	}
	return out
}

// delivery takes the delivery that is asked for and allows all of it.
func (f *fake) delivery() *call.Deliver {
	f.t.Helper()
	a := f.next()
	d, ok := a.req.(*call.Deliver)
	if !ok {
		f.t.Fatalf("asked %T", a.req)
	}
	f.answer(a, &call.Delivered{Generation: 4, Ranges: d.Ranges})
	return d
}

func run(from, to model.Offset) *call.ReadResult {
	return &call.ReadResult{Run: stored(from, to), Next: to}
}

// wholeLog is a read that reaches the end of its log.
func wholeLog(end model.Offset) *call.ReadResult {
	return &call.ReadResult{Run: stored(0, end), Next: end, HighWatermark: end}
}

func TestPullIsGrantReadDeliver(t *testing.T) {
	f := newFake(t)
	f.request(1, pullOf(1, 0))
	f.grant(false, call.Range{Partition: 1, From: 5}, call.Range{Partition: 2, From: 0})
	rs := f.reads(2)
	f.answer(rs[1], run(4, 9)) // begins below what was asked for
	f.refuse(rs[2], model.Errorf(model.DataLoss, "broken"))
	if len(f.replies) != 0 {
		t.Fatal("handed out before the coordinator recorded it")
	}
	d := f.delivery()
	if len(d.Ranges) != 1 || d.Ranges[0].From != 5 || d.Ranges[0].To != 9 || d.PullSequence != 1 {
		t.Fatalf("%+v", d)
	}
	r := f.result(1).(*call.PullResult)
	if len(r.Ranges) != 1 || r.Ranges[0].From != 5 || r.Ranges[0].Batches[0].Base() != 5 || r.Generation != 4 {
		t.Fatalf("%+v", r)
	}
	f.idle()
}

// Who has no name gets one here: a grant whose answer is lost and that is asked for again
// must not make a second member, which would keep its partitions until its session ends.
func TestAPullWithoutANameJoinsOnce(t *testing.T) {
	f := newFake(t)
	f.request(1, &call.Pull{Subscription: "orders/audit"})
	first := f.next()
	f.g.PeerDown(first.to)
	f.pass(50 * time.Millisecond)
	name, again := first.req.(*call.Grant).Member, f.next().req.(*call.Grant).Member
	if name == "" || again != name {
		t.Fatalf("joins as %q, then as %q", name, again)
	}
}

// The first partition that has something ends the wait of all.
func TestPullEndsWithTheFirst(t *testing.T) {
	f := newFake(t)
	f.request(1, pullOf(1, 5*time.Second))
	f.grant(false, call.Range{Partition: 0}, call.Range{Partition: 1})
	for _, a := range f.reads(2) {
		f.answer(a, run(0, 0))
	}
	if len(f.asks) > 0 {
		t.Fatalf("%T is sent during the wait", f.asks[0].req)
	}
	f.table.SetReplica(model.FirstPartitionGroup+1, watch.Bounds{End: 2})
	f.table.Wake()
	f.answer(f.reads(1)[1], run(0, 2))
	f.delivery()
	if r := f.result(1).(*call.PullResult); len(r.Ranges) != 1 || r.Ranges[0].Partition != 1 {
		t.Fatalf("%+v", r)
	}
}

// What the replica here has is read from it, and says nothing of who leads; when it
// fails after all, the leader is asked at once.
func TestPullReadsNearby(t *testing.T) {
	f := newFake(t)
	for i, g := range f.topics[0].Partitions {
		f.leaders[g], f.held[g] = "b", model.Offset(10*i)
	}
	f.request(1, pullOf(1, 0))
	f.grant(false, call.Range{Partition: 0}, call.Range{Partition: 1}, call.Range{Partition: 2})
	rs := f.reads(2)
	f.answer(rs[0], wholeLog(2))
	f.answer(rs[1], wholeLog(2))
	if rs[2] = f.reads(1)[2]; rs[0].to != "b" || rs[1].to != "a" || rs[2].to != "a" {
		t.Fatalf("asked %s, %s and %s", rs[0].to, rs[1].to, rs[2].to)
	}
	f.refuse(rs[2], model.Errorf(model.DataLoss, "broken here"))
	again := f.reads(1)[2]
	if again.to != "b" {
		t.Fatalf("asked %s after the replica here failed", again.to)
	}
	f.answer(again, wholeLog(2))
	if d := f.delivery(); len(d.Ranges) != 3 {
		t.Fatalf("%+v", d)
	}
	f.request(2, &call.Publish{Topic: "orders", HasPartition: true, Partition: 1, Messages: one("k").Messages})
	if a := f.next(); a.to != "b" {
		t.Fatalf("a publish went to %s, which does not lead", a.to)
	}
}

// A pull is told where it would go between nodes once less: where one node leads all
// that the member reads. Who reads from the replica here stays.
func TestPullIsToldWhoLeads(t *testing.T) {
	for _, c := range []struct {
		leaders string // of partitions 0 and 1
		held    model.Offset
		want    model.NodeID
	}{{"bb", 0, "b"}, {"bc", 0, ""}, {"ba", 0, ""}, {"aa", 0, ""}, {"bb", 5, ""}} {
		f := newFake(t)
		for i, g := range f.topics[0].Partitions[:2] {
			f.leaders[g], f.held[g] = model.NodeID(c.leaders[i:i+1]), c.held
		}
		f.request(1, pullOf(1, 0))
		f.grant(false, call.Range{Partition: 0}, call.Range{Partition: 1})
		for range 2 {
			f.answer(f.next(), wholeLog(2))
		}
		f.delivery()
		if r := f.result(1).(*call.PullResult); r.Nearer != c.want {
			t.Errorf("led by %s, %d messages here: sent to %q, want %q", c.leaders, c.held, r.Nearer, c.want)
		}
	}
}

// What lies below the log's start is skipped by the coordinator, and told.
func TestPullSkips(t *testing.T) {
	f := newFake(t)
	f.request(1, pullOf(3, 0))
	f.grant(false, call.Range{Partition: 0, From: 5})
	old := model.Reasoned(model.OutOfRange, model.ReasonOffsetTooOld, 0, "gone")
	old.Start, old.End = 40, 50
	f.refuse(f.reads(1)[0], old)
	a := f.next()
	d := a.req.(*call.Deliver)
	skip := call.Range{Partition: 0, From: 5, To: 40}
	if len(d.Ranges) != 0 || len(d.Skips) != 1 || d.Skips[0] != skip {
		t.Fatalf("%+v", d)
	}
	f.answer(a, &call.Delivered{Generation: 4, Skipped: []call.Range{skip}})
	if r := f.result(1).(*call.PullResult); len(r.Skipped) != 1 || r.Skipped[0] != skip {
		t.Fatalf("%+v", r)
	}
}

// An empty answer confirms, with the next sequence, what was given before: it
// must not be given while that cannot be read.
func TestAReplayIsNeverAnsweredEmpty(t *testing.T) {
	for name, unreadable := range map[string]func(f *fake){
		"no such partition here yet": func(f *fake) { f.grant(true, call.Range{Partition: 7, From: 1, To: 3}) },
		"no leader": func(f *fake) {
			f.grant(true, call.Range{Partition: 0, From: 1, To: 3})
			f.refuse(f.next(), model.Errorf(model.DataLoss, "broken"))
		},
		"nothing there": func(f *fake) {
			f.grant(true, call.Range{Partition: 0, From: 1, To: 3})
			f.answer(f.next(), run(1, 1))
		},
	} {
		f := newFake(t)
		f.request(1, pullOf(3, 300*time.Millisecond))
		for len(f.replies) == 0 {
			if len(f.asks) > 0 {
				unreadable(f)
			}
			f.pass(time.Millisecond)
		}
		if f.replies[1].err == nil {
			t.Errorf("%s: answered %+v", name, f.replies[1].result)
		}
		f.idle()
	}
	// Nothing left of it, since all is acked: that is empty.
	f := newFake(t)
	f.request(1, pullOf(3, 0))
	f.grant(true)
	f.delivery()
	f.result(1)
}

// An empty answer is recorded like any other: what an earlier try of the same pull is
// given later, the next pull would take for received.
func TestAnEmptyAnswerIsRecorded(t *testing.T) {
	f := newFake(t)
	f.request(1, pullOf(3, 0))
	f.grant(false, call.Range{Partition: 0, From: 5})
	f.refuse(f.reads(1)[0], model.Errorf(model.DataLoss, "broken"))
	if len(f.replies) != 0 {
		t.Fatalf("answered %+v before the coordinator knew", f.replies[1])
	}
	if d := f.delivery(); len(d.Ranges) != 0 || d.PullSequence != 3 {
		t.Fatalf("%+v", d)
	}
	if r := f.result(1).(*call.PullResult); len(r.Ranges) != 0 || r.Generation != 4 {
		t.Fatalf("%+v", r)
	}
	f.request(2, pullOf(0, 0)) // without a number nothing is ever confirmed
	f.grant(false)
	f.result(2)
	f.idle()
}

// What may go out and was not read makes the pull fail: left out, the next pull
// would take it for received.
func TestADeliveryOfMoreThanWasRead(t *testing.T) {
	f := newFake(t)
	f.request(1, pullOf(3, 0))
	f.grant(true, call.Range{Partition: 0, From: 1, To: 3}, call.Range{Partition: 1, From: 1, To: 3})
	rs := f.reads(2)
	f.answer(rs[0], run(1, 3))
	f.refuse(rs[1], model.Errorf(model.DataLoss, "broken"))
	f.answer(f.next(), &call.Delivered{Generation: 4, Ranges: []call.Range{
		{Partition: 0, From: 1, To: 3, Attempt: 1}, {Partition: 1, From: 1, To: 3, Attempt: 1}}})
	if f.replies[1].err == nil {
		t.Fatalf("answered %+v", f.replies[1].result)
	}
	f.idle()
}

// Who leads the coordinator since a grant refuses what was granted for as long as it is asked
// the same. A grant of its own is asked for at once, some times; then the client is told.
func TestADeliveryWithoutItsGrantBeginsAnew(t *testing.T) {
	f := newFake(t)
	overtaken := model.Reasoned(model.Unavailable, call.ReasonGrantAnew, 0, "overtaken")
	granted := func() {
		f.grant(false, call.Range{Partition: 0})
		f.answer(f.next(), run(0, 2))
	}
	f.request(1, pullOf(3, 0))
	granted()
	f.refuse(f.next(), overtaken)
	granted()
	if d := f.delivery(); d.PullSequence != 3 {
		t.Fatalf("%+v", d)
	}
	if r := f.result(1).(*call.PullResult); len(r.Ranges) != 1 {
		t.Fatalf("%+v", r)
	}
	f.request(2, pullOf(4, 0))
	for range maxAnew + 1 {
		granted()
		f.refuse(f.next(), overtaken)
	}
	if err := f.replies[2].err; err == nil || err.Code != model.Unavailable || err.Reason != "" {
		t.Fatal(err)
	}
	f.idle()
}

// Answers that come at once and bring nothing do not turn the pull into a loop.
func TestPullRoundsArePaced(t *testing.T) {
	broken := model.Errorf(model.DataLoss, "broken")
	for name, round := range map[string]func(f *fake){
		"unreadable": func(f *fake) {
			f.grant(false, call.Range{Partition: 0})
			for len(f.asks) > 0 {
				if _, ok := f.asks[0].req.(*call.Read); !ok {
					return
				}
				f.refuse(f.next(), broken)
			}
		},
		"all taken away": func(f *fake) {
			f.grant(false, call.Range{Partition: 0})
			f.answer(f.next(), run(0, 1))
			f.answer(f.next(), &call.Delivered{Generation: 4})
		},
		"owns nothing": func(f *fake) { f.grant(false) },
	} {
		f := newFake(t)
		f.request(1, pullOf(0, time.Second))
		rounds := 0
		for len(f.replies) == 0 {
			for len(f.asks) > 0 && rounds < 1000 {
				rounds++
				round(f)
			}
			f.pass(time.Millisecond)
		}
		if rounds < 5 || rounds > 60 {
			t.Errorf("%s: %d rounds in a second", name, rounds)
		}
		f.idle()
	}
}

// Of many partitions each is looked at before a pull waits, or ends.
func TestAPullLooksAtAllItsPartitions(t *testing.T) {
	f := newFake(t)
	all := make([]call.Range, 3*maxPullPartitions)
	for i := range all {
		all[i].Partition = model.Partition(i)
	}
	for t := f.topics[0]; len(t.Partitions) < len(all); {
		id := model.FirstPartitionGroup + model.GroupID(len(t.Partitions))
		t.Partitions = append(t.Partitions, id)
		f.groups = append(f.groups, &model.Group{ID: id, Kind: model.GroupPartition, Replicas: f.groups[0].Replicas})
	}
	f.request(1, pullOf(1, 0))
	f.grant(false, all...)
	last := model.Partition(len(all) - 1)
	for range 3 {
		for p, a := range f.reads(maxPullPartitions) {
			if p == last {
				f.answer(a, run(0, 1))
			} else {
				f.answer(a, run(0, 0))
			}
		}
	}
	if d := f.delivery(); len(d.Ranges) != 1 || d.Ranges[0].Partition != last {
		t.Fatalf("%+v", d)
	}
	f.result(1)
	f.idle()
}

// A partition that can have no leader holds up no other.
func TestPullBesideALostPartition(t *testing.T) {
	f := newFake(t)
	lost := f.groups[len(f.groups)-1]
	lost.Replicas, f.down["c"] = lost.Replicas[2:], true
	f.request(1, pullOf(1, 0))
	f.grant(false, call.Range{Partition: 2}, call.Range{Partition: 0})
	f.answer(f.reads(1)[0], run(0, 1))
	f.delivery()
	f.result(1)
	f.idle()
}

// Nor does whoever describes the subscription wait for one.
func TestASubscriptionWithALostPartitionIsDescribedAtOnce(t *testing.T) {
	f := newFake(t)
	lost := f.groups[len(f.groups)-1]
	lost.Replicas, f.down["c"] = lost.Replicas[2:], true
	f.request(1, &call.GetSubscription{Subscription: "orders/audit"})
	f.barrier()
	f.answer(f.next(), &call.Description{Cursors: []call.CursorState{{Partition: 2}, {Partition: 0}}})
	f.answer(f.next(), &call.Located{HighWatermark: 3})
	if ps := f.result(1).(*call.GetSubscriptionResult).Partitions; ps[0].Err == nil || ps[1].Lag != 3 {
		t.Fatalf("%+v", ps)
	}
	f.idle()
}

// A pull whose partition is not known here goes on with the others.
func TestPullBesideAnUnknownPartition(t *testing.T) {
	f := newFake(t)
	f.request(1, pullOf(1, 0))
	f.grant(false, call.Range{Partition: 9}, call.Range{Partition: 0}, call.Range{Partition: 8})
	f.answer(f.reads(1)[0], run(0, 1))
	f.delivery()
	f.result(1)
	f.idle()
}

func TestPullTakesNoMoreThanWanted(t *testing.T) {
	f := newFake(t)
	p := pullOf(1, 0)
	p.MaxMessages = 3
	f.request(1, p)
	f.grant(false, call.Range{Partition: 0}, call.Range{Partition: 1})
	rs := f.reads(2)
	f.answer(rs[0], run(0, 2))
	f.answer(rs[1], run(0, 2))
	got := model.Offset(0)
	for _, r := range f.delivery().Ranges {
		got += r.To - r.From
	}
	if got != 3 {
		t.Fatalf("%d messages", got)
	}
}

// A reader that gets single messages may take no longer answer than it asks for: packed
// they would be a hundredth of what it gets.
func TestBytesOfSingleMessagesCountUnpacked(t *testing.T) {
	const count, size, most = 50, 1000, 10_500
	payload := batch.Message{Payload: make([]byte, size)}
	v := batch.Encode(slices.Repeat([]batch.Message{payload}, count), batch.Options{
		Compression: batch.Zstd, Pack: func(dst, _ []byte) []byte { return append(dst, "packed"...) }})
	v.Stamp(0, 1)
	read := &call.ReadResult{Run: v, Next: count, HighWatermark: count}
	for _, unpacked := range []bool{false, true} {
		want := model.Offset(count)
		if unpacked {
			want = most / size
		}
		f := newFake(t)
		p := pullOf(1, 0)
		p.MaxBytes, p.Unpacked = 2*most, unpacked
		f.request(1, p)
		f.grant(false, call.Range{Partition: 0}, call.Range{Partition: 1})
		for _, a := range f.reads(2) {
			f.answer(a, read)
		}
		got := model.Offset(0)
		for _, r := range f.delivery().Ranges {
			got += r.To - r.From
		}
		if got != 2*want {
			t.Errorf("unpacked %v: the pull gives %d, not %d", unpacked, got, 2*want)
		}
		f.request(2, &call.Fetch{Topic: "orders", MaxBytes: most, Unpacked: unpacked})
		f.answer(f.next(), read)
		if r := f.result(2).(*call.FetchResult); r.Next != want {
			t.Errorf("unpacked %v: the fetch gives %d, not %d", unpacked, r.Next, want)
		}
		f.request(3, &call.Fetch{Topic: "orders", Offset: 7, MaxBytes: 1, Unpacked: unpacked})
		f.answer(f.next(), read)
		if r := f.result(3).(*call.FetchResult); unpacked && r.Next != 8 {
			t.Errorf("one message always fits, and the fetch ends at %d", r.Next)
		}
	}
}

// In mode shared a pull names more than it wants, of what it has read: others may be first.
func TestASharedPullNamesWhatItHasRead(t *testing.T) {
	f := newFake(t)
	f.subs[0].Settings.Mode = model.ModeShared
	p := pullOf(0, 0)
	p.MaxMessages = 3
	f.request(1, p)
	f.grant(false, call.Range{Partition: 0})
	f.answer(f.reads(1)[0], run(0, 9))
	a := f.next()
	d := a.req.(*call.Deliver)
	if len(d.Ranges) != 1 || d.Ranges[0].To != 9 || d.Messages != 3 {
		t.Fatalf("%+v", d)
	}
	f.answer(a, &call.Delivered{Generation: 4, Delivery: 1, Ranges: []call.Range{{From: 5, To: 8}}})
	if r := f.result(1).(*call.PullResult); len(r.Ranges) != 1 || r.Ranges[0].From != 5 || r.Ranges[0].To != 8 {
		t.Fatalf("%+v", r)
	}
}

func TestAckChecksTheEnd(t *testing.T) {
	f := newFake(t)
	f.request(1, &call.Ack{Subscription: "orders/audit", Member: "m", Generation: 4,
		UpTo: []call.PartitionOffset{{Partition: 0, Offset: 9}, {Partition: 2, Offset: 8}}})
	check := model.Reasoned(model.OutOfRange, call.ReasonCheckEnd, 0, "how far does it go?")
	f.answer(f.next(), &call.Acked{Results: []call.AckResult{{Partition: 0, Cursor: 9}, {Partition: 2, Err: check}}})
	bound := f.next()
	if _, ok := bound.req.(*call.Locate); !ok || bound.group != model.FirstPartitionGroup+2 || len(f.asks) != 0 {
		t.Fatalf("asked %T of group %d", bound.req, bound.group)
	}
	f.answer(bound, &call.Located{HighWatermark: 8})
	again := f.next()
	ack := again.req.(*call.AckCursors)
	if len(ack.Ends) != 1 || ack.Ends[0] != (call.PartitionOffset{Partition: 2, Offset: 8}) || len(ack.UpTo) != 1 {
		t.Fatalf("%+v", ack)
	}
	f.answer(again, &call.Acked{Results: []call.AckResult{{Partition: 2, Cursor: 8}}})
	rs := f.result(1).(*call.AckCallResult).Results
	if len(rs) != 2 || rs[0].Cursor != 9 || rs[1].Cursor != 8 {
		t.Fatalf("%+v", rs)
	}
	// It is asked for once only, whatever the answer.
	f.request(2, &call.Ack{Subscription: "orders/audit", Member: "m", UpTo: []call.PartitionOffset{{Offset: 9}}})
	refused := &call.Acked{Results: []call.AckResult{{Err: check}}}
	f.answer(f.next(), refused)
	f.answer(f.next(), &call.Located{HighWatermark: 8})
	f.answer(f.next(), refused)
	f.refused(2, call.ReasonCheckEnd)
	f.idle()
}

// A batch split by key under an older number of partitions is split again.
func TestPublishIsSplitAgain(t *testing.T) {
	f := newFake(t)
	msgs := make([]batch.Message, 20)
	for i := range msgs {
		msgs[i] = batch.Message{Key: []byte{byte(i)}, Payload: []byte("m")}
	}
	f.request(1, &call.Publish{Topic: "orders", Messages: msgs})
	stale := model.Reasoned(model.Unavailable, model.ReasonStaleMap, 0, "another number by now")
	first := f.asks
	f.asks = nil
	for i, a := range first {
		if i == 0 {
			f.answer(a, &call.Appended{Base: 100})
		} else {
			f.refuse(a, stale)
		}
	}
	f.grow()
	f.barrier()
	for _, a := range f.asks {
		if v := batch.View(a.req.(*call.Append).Batch); v.MapVersion() != 2 {
			t.Fatalf("split by version %d", v.MapVersion())
		}
		f.answer(a, &call.Appended{Base: 200})
	}
	n := uint32(len(f.topics[0].Partitions))
	for i, r := range f.result(1).(*call.PublishResult).Results {
		again := r.Offset >= 200
		if r.Err != nil || again && r.Partition != batch.PartitionFor(msgs[i].Key, n, model.XXH64) ||
			!again && r.Partition != batch.PartitionFor(msgs[i].Key, n-1, model.XXH64) {
			t.Fatalf("message %d: %+v", i, r)
		}
	}
	f.idle()
}

// A topic that keeps growing is not chased for ever.
func TestSplittingEnds(t *testing.T) {
	f := newFake(t)
	f.request(1, &call.Publish{Topic: "orders", Messages: []batch.Message{{Key: []byte("k")}}})
	for i := 0; len(f.asks) > 0; i++ {
		a := f.next()
		if _, ok := a.req.(*call.Append); ok {
			f.refuse(a, model.Reasoned(model.Unavailable, model.ReasonStaleMap, 0, "again"))
		} else {
			f.answer(a, &call.Done{MapVersion: 10})
		}
		if i > 20 {
			t.Fatal("it goes on and on")
		}
	}
	f.refused(1, model.ReasonStaleMap)
}

// Readers that wait for messages do not take all places: who publishes finds one.
func TestPullsThatWaitLeaveRoom(t *testing.T) {
	f := newFake(t)
	for id := range uint64(8) {
		f.request(id+1, &call.Pull{Subscription: "orders/audit", Member: "m", Wait: time.Minute})
	}
	if len(f.replies) != 2 {
		t.Fatalf("%d of 8 were refused", len(f.replies))
	}
	f.refused(8, model.ReasonThrottled)
	f.request(9, one("k"))
	f.request(10, one("k"))
	if len(f.replies) != 2 {
		t.Fatal("a publish was refused")
	}
	f.request(11, one("k"))
	f.refused(11, model.ReasonThrottled)
}
