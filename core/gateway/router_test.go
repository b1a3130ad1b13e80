package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func one(key string) *call.Publish {
	return &call.Publish{Topic: "orders", HasPartition: true, Partition: 0,
		Messages: []batch.Message{{Key: []byte(key), Payload: []byte("m")}}}
}

// keyOf is a key of one of the three partitions.
func keyOf(p model.Partition) []byte {
	key := []byte("a")
	for batch.PartitionFor(key, 3, model.XXH64) != p {
		key[0]++
	}
	return key
}

func TestLeaderHintsAreFollowed(t *testing.T) {
	f := newFake(t)
	f.request(1, one("k"))
	a := f.next()
	f.refuse(a, notLeader("c"))
	f.pass(2 * hopPause)
	b := f.next()
	if a.to == "c" || b.to != "c" || a.id == b.id {
		t.Fatalf("asked %s (%d), then %s (%d)", a.to, a.id, b.to, b.id)
	}
	f.answer(a, &call.Appended{Base: 1}) // too late, and of another try
	if len(f.replies) != 0 {
		t.Fatal("a late answer to an older try counted")
	}
	f.answer(b, &call.Appended{Base: 7})
	if r := f.result(1).(*call.PublishResult); r.Results[0].Offset != 7 {
		t.Fatalf("%+v", r)
	}
	f.request(2, one("k"))
	if f.next().to != "c" {
		t.Fatal("the leader was forgotten")
	}
}

// Until another one leads, everybody names the leader that died. Who followed that each
// time would ask a thousand times a second, for each request.
func TestHintsToANodeThatIsDownArePaced(t *testing.T) {
	f := newFake(t)
	f.down["c"] = true
	f.request(1, one("k"))
	asked := 0
	for began := f.now; f.now.Sub(began) < 200*time.Millisecond; f.pass(time.Millisecond) {
		for len(f.asks) > 0 {
			a := f.next()
			if asked++; a.to == "c" {
				t.Fatal("asked who is down")
			}
			f.refuse(a, notLeader("c"))
		}
	}
	if asked < 3 || asked > 15 {
		t.Errorf("asked %d times in 200 ms", asked)
	}
	delete(f.down, "c")
	f.pass(noLeaderPause)
	f.refuse(f.next(), notLeader("c"))
	f.pass(2 * hopPause)
	if a := f.next(); a.to != "c" {
		t.Errorf("asked %s, not who leads now", a.to)
	}
}

// A node that hangs keeps its connections, and requests may be shorter than the patience with
// one try: each would spend its time on who led last, for as long as that one hangs.
func TestANodeThatHangsCostsARequestAndNotEach(t *testing.T) {
	f := newFake(t)
	f.request(1, one("k"))
	f.refuse(f.next(), notLeader("c"))
	f.pass(2 * hopPause)
	f.answer(f.next(), &call.Appended{})
	ask := func(id uint64) model.NodeID {
		f.request(id, one("k"))
		return f.next().to
	}
	if to := ask(2); to != "c" {
		t.Fatalf("asked %s, not who led last", to)
	}
	f.frozen = "c"
	if to := ask(3); to == "c" {
		t.Fatal("asked a node that is not live")
	}
	f.frozen = ""
	if to := ask(4); to != "c" {
		t.Errorf("asked %s, and c leads", to)
	}
}

// With a disk that hangs this node applies nothing: who needs the newest catalog is told at
// once to go elsewhere, also who waits already, and a change that was made is told as made.
func TestADiskThatHangsDoesNotHoldUpWhoAsksForTheCatalog(t *testing.T) {
	f := newFake(t)
	topic := func(id uint64) {
		f.request(id, &call.GetTopic{Name: "new"})
		f.answer(f.next(), &call.Done{MapVersion: f.version + 1})
	}
	topic(1)
	if len(f.replies) != 0 {
		t.Fatal("it does not wait")
	}
	f.hangs = true
	f.pass(time.Millisecond)
	f.refused(1, model.ReasonNoLeader)
	topic(2)
	f.refused(2, model.ReasonNoLeader)
	if text := f.replies[2].err.Message; !strings.Contains(text, "its disk has stalled; use another node") {
		t.Error(text)
	}
	f.request(3, &call.Admin{Request: &call.CreateTopic{Name: "new", Partitions: 1}})
	f.answer(f.next(), &call.Done{MapVersion: f.version + 1})
	f.result(3)
	f.request(4, &call.GetCluster{})
	if !f.result(4).(*call.GetClusterResult).DiskHangs {
		t.Error("the node does not say so of itself")
	}
	f.idle()
}

// Who does not want to be forwarded is told where to go, by what this node knows or
// learns; a try that may have had its effect is brought to its end.
func TestNotForwarded(t *testing.T) {
	stay := one("k")
	stay.NoForward, stay.Producer, stay.Epoch = true, 7, 1
	f := newFake(t)
	group := f.topics[0].Partitions[0]
	f.request(1, stay)
	f.refuse(f.next(), notLeader("c"))
	f.pass(2 * hopPause)
	if err := f.refused(1, model.ReasonNotLeader); err.Leader != "c" || err.Code != model.FailedPrecondition {
		t.Errorf("%+v", err)
	}
	f.request(2, &call.Fetch{Topic: "orders", NoForward: true})
	if err := f.refused(2, model.ReasonNotLeader); err.Leader != "c" {
		t.Errorf("%+v", err)
	}
	// What fails alike for all messages fails as a call; two leaders are two errors.
	both := &call.Publish{Topic: "orders", NoForward: true, Messages: []batch.Message{{Key: keyOf(0)}, {Key: keyOf(1)}}}
	f.leaders[f.topics[0].Partitions[1]] = "c"
	f.request(4, both)
	f.refused(4, model.ReasonNotLeader)
	f.leaders[f.topics[0].Partitions[1]] = "b"
	f.request(5, both)
	if r := f.result(5).(*call.PublishResult).Results; r[0].Err.Leader != "c" || r[1].Err.Leader != "b" {
		t.Errorf("%+v", r)
	}
	f.leaders[group] = "a" // this node, by now: what was heard of c is older
	f.request(3, stay)
	a := f.next()
	if a.to != "a" {
		t.Fatalf("asked %s", a.to)
	}
	f.leaders[group] = "b"
	f.refuse(a, model.Errorf(model.Unavailable, "lost leadership; it may have been appended"))
	f.pass(time.Second)
	b := f.next()
	if b.to != "b" {
		t.Fatalf("asked %s", b.to)
	}
	f.answer(b, &call.Appended{Base: 7, Duplicate: true})
	if r := f.result(3).(*call.PublishResult); r.Results[0].Offset != 7 {
		t.Errorf("%+v", r)
	}
	f.idle()
}

// Thousands may wait for a leader that is long in coming. Whoever does finds it soon
// after, by the time it has waited.
func TestWhoWaitsLongAsksSeldom(t *testing.T) {
	f := newFake(t)
	f.request(1, one("k"))
	tries, last := 0, f.now
	for len(f.replies) == 0 {
		for len(f.asks) > 0 {
			if pause := f.now.Sub(last); pause > retryPause+time.Duration(f.now)/8 {
				t.Errorf("after %v the next try took %v", time.Duration(f.now), pause)
			}
			tries, last = tries+1, f.now
			f.refuse(f.next(), notLeader(""))
		}
		f.pass(time.Millisecond)
	}
	if waited := time.Duration(f.now); tries > 100 || waited < 4*time.Second {
		t.Errorf("%d tries in %v", tries, waited)
	}
}

func TestWithoutALeaderEachReplicaIsTried(t *testing.T) {
	f := newFake(t)
	f.down["b"] = true
	f.request(1, one("k"))
	seen := map[model.NodeID]int{}
	for len(f.replies) == 0 {
		if len(f.asks) > 0 {
			a := f.next()
			seen[a.to]++
			f.refuse(a, notLeader(""))
		}
		f.pass(5 * time.Millisecond)
	}
	if seen["a"] < 10 || seen["c"] < 10 || seen["b"] != 0 {
		t.Fatalf("tries: %v", seen)
	}
	err := f.refused(1, model.ReasonNoLeader)
	if f.now < model.Mono(4*time.Second) || f.now > model.Mono(5*time.Second+time.Millisecond) || err.RetryAfter == 0 {
		t.Fatalf("gave up at %v: %v", time.Duration(f.now), err)
	}
	f.idle()
}

// Whose outcome is unknown is repeated only if that is harmless.
func TestUnknownOutcomes(t *testing.T) {
	sequenced := one("k")
	sequenced.Producer, sequenced.Epoch = 7, 1
	for name, c := range map[string]struct {
		call   call.Client
		repeat bool
	}{
		"append without a producer": {one("k"), false},
		"append with a sequence":    {sequenced, true},
		"delete topic":              {&call.Admin{Request: &call.DeleteTopic{Name: "orders", Force: true}}, false},
		"open producer":             {&call.OpenProducerCall{Name: "p"}, false},
		"update topic":              {&call.Admin{Request: &call.UpdateTopic{Name: "orders"}}, false},
		"update subscription":       {&call.Admin{Request: &call.UpdateSubscription{Subscription: "orders/audit"}}, false},
		"drain node":                {&call.Admin{Request: &call.DrainNode{Node: "a"}}, false},
		"remove node":               {&call.Admin{Request: &call.RemoveNode{Node: "a"}}, false},
		"rebuild node":              {&call.Admin{Request: &call.RebuildNode{Node: "a"}}, false},
		"join node":                 {&call.Admin{Request: &call.JoinNode{Node: "a"}}, false},
		"move partition":            {&call.Admin{Request: &call.MovePartition{Topic: "orders"}}, false},
		"report a change":           {&call.Admin{Request: &call.ReportChange{Group: 1, Change: 1}}, true},
		"keep cursors":              {&call.Snapshot{Subscription: "orders/audit", Name: "s"}, false},
		"forget cursors":            {&call.Snapshot{Subscription: "orders/audit", Name: "s", Forget: true}, false},
		"fetch":                     {&call.Fetch{Topic: "orders"}, true},
		"create topic":              {&call.Admin{Request: &call.CreateTopic{Name: "new", Partitions: 1}}, true},
	} {
		for how, lose := range map[string]func(f *fake, a try){
			"stream lost": func(f *fake, a try) { f.g.PeerDown(a.to) },
			"no answer": func(f *fake, a try) {
				f.pass(f.g.cfg.TryTimeout + 100*time.Millisecond)
				if c.repeat {
					return
				}
				if len(f.replies) > 0 {
					t.Errorf("%s: it has but one try, which was given up early", name)
				}
				f.pass(f.g.cfg.LeaderWait)
			},
		} {
			f := newFake(t)
			f.request(1, c.call)
			lose(f, f.next())
			f.pass(50 * time.Millisecond)
			if again := len(f.asks) > 0; again != c.repeat {
				t.Errorf("%s, %s: repeated is %v", name, how, again)
			}
			if !c.repeat {
				f.refused(1, model.ReasonUnknownOutcome)
				f.idle()
			}
		}
	}
}

// A refusal says nothing of an earlier try that may have worked.
func TestARefusalAfterAnUnknownTry(t *testing.T) {
	fenced := model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0, "moved on")
	for _, c := range []struct {
		call call.Client
		want model.Reason
	}{
		{&call.Ack{Subscription: "orders/audit", Member: "m", UpTo: []call.PartitionOffset{{Offset: 1}}},
			model.ReasonUnknownOutcome},
		{&call.Pull{Subscription: "orders/audit", Member: "m"}, model.ReasonFenced},
		{&call.ExtendLease{Subscription: "orders/audit", Member: "m"}, model.ReasonFenced},
	} {
		f := newFake(t)
		f.request(1, c.call)
		f.g.PeerDown(f.next().to)
		f.pass(50 * time.Millisecond)
		f.refuse(f.next(), fenced)
		f.refused(1, c.want)
	}
	// The same in an ack's results, partition by partition.
	f := newFake(t)
	f.request(1, &call.Ack{Subscription: "orders/audit", Member: "m",
		UpTo: []call.PartitionOffset{{Offset: 1}, {Partition: 1, Offset: 1}}})
	f.g.PeerDown(f.next().to)
	f.pass(50 * time.Millisecond)
	f.answer(f.next(), &call.Acked{Results: []call.AckResult{{Cursor: 1}, {Partition: 1, Err: fenced}}})
	rs := f.result(1).(*call.AckCallResult).Results
	if rs[0].Err != nil || rs[1].Err.Reason != model.ReasonUnknownOutcome {
		t.Fatalf("%+v", rs)
	}
}

func TestADeadlineEndsARequest(t *testing.T) {
	f := newFake(t)
	sequenced := one("k")
	sequenced.Producer, sequenced.Epoch = 7, 1
	f.g.Request(1, sequenced, f.now.Add(2500*time.Millisecond))
	f.pass(3600 * time.Millisecond) // nobody ever answers
	f.refused(1, model.ReasonUnknownOutcome)
	f.g.Request(2, &call.Fetch{Topic: "orders"}, f.now.Add(2500*time.Millisecond))
	f.pass(3600 * time.Millisecond)
	f.refused(2, model.ReasonNoLeader) // a read leaves nothing behind
	f.idle()
	if len(f.withdrawn) < 2 {
		t.Fatalf("withdrawn: %v", f.withdrawn)
	}
}

// What a leader says of a failing read is passed on when patience ends.
func TestTheLastReasonIsGiven(t *testing.T) {
	f := newFake(t)
	f.request(1, &call.Fetch{Topic: "orders"})
	for len(f.replies) == 0 {
		if len(f.asks) > 0 {
			f.refuse(f.next(), model.Errorf(model.Unavailable, "the segments do not show this offset yet"))
		}
		f.pass(10 * time.Millisecond)
	}
	if err := f.replies[1].err; err.Reason != "" || err.Message != "the segments do not show this offset yet" {
		t.Fatalf("%+v", err)
	}
}

// An answer of another kind, from a node of another version or a faulty one, is
// an error, not a panic.
func TestAnswersOfAnotherKind(t *testing.T) {
	wrong := []call.Response{&call.Empty{}, &call.Appended{}, &call.Done{}, nil}
	for _, c := range []call.Client{one("k"), &call.Fetch{Topic: "orders"}, &call.Pull{Subscription: "orders/audit"},
		&call.Ack{Subscription: "orders/audit", Member: "m", UpTo: []call.PartitionOffset{{Offset: 1}}},
		&call.Seek{Subscription: "orders/audit"}, &call.OpenProducerCall{Name: "p"}, &call.GetTopic{Name: "orders"},
		&call.GetSubscription{Subscription: "orders/audit"}, &call.ListTopics{},
		&call.CreateSubscriptionCall{Topic: "orders", Name: "new"}} {
		for _, w := range wrong {
			f := newFake(t)
			f.request(1, c)
			for i := 0; len(f.asks) > 0 && i < 10; i++ {
				f.answer(f.next(), w)
			}
		}
	}
}

func TestCancelWithdraws(t *testing.T) {
	f := newFake(t)
	f.request(1, &call.Publish{Topic: "orders", Messages: []batch.Message{
		{Key: []byte("a")}, {Key: []byte("b")}, {Key: []byte("c")},
		{Key: []byte("d")}, {Key: []byte("e")}}})
	asked := len(f.asks)
	if asked < 2 {
		t.Fatalf("%d partitions asked", asked)
	}
	f.g.Cancel(1)
	if len(f.withdrawn) != asked {
		t.Fatalf("%d asked, %d withdrawn", asked, len(f.withdrawn))
	}
	for len(f.asks) > 0 {
		f.answer(f.next(), &call.Appended{})
	}
	f.idle()
	if len(f.replies) != 0 {
		t.Fatal("a cancelled request was answered")
	}
}

func TestLimits(t *testing.T) {
	f := newFake(t)
	for id := range uint64(8) {
		f.request(id, &call.Fetch{Topic: "orders"})
	}
	f.request(8, &call.Fetch{Topic: "orders"})
	if f.refused(8, model.ReasonThrottled).RetryAfter == 0 {
		t.Fatal("no hint when to come back")
	}
	f.g.Cancel(0)
	f.request(9, &call.Fetch{Topic: "orders"})
	if _, answered := f.replies[9]; answered {
		t.Fatal("refused though there is room again")
	}
}

// Who leads groups that are no more is forgotten.
func TestLeadersOfGoneGroupsAreForgotten(t *testing.T) {
	f := newFake(t)
	for id := range model.GroupID(1000) {
		f.g.leaders[5000+id] = "a"
	}
	f.g.leaders[coordinator] = "b"
	f.g.CatalogChanged()
	if len(f.g.leaders) != 1 || f.g.leaders[coordinator] != "b" {
		t.Fatalf("%d are remembered", len(f.g.leaders))
	}
}

// Before this node is part of a cluster only GetCluster is answered at once.
func TestWithoutACatalog(t *testing.T) {
	f := newFake(t)
	f.none = true
	f.request(1, &call.GetCluster{})
	f.result(1)
	f.request(2, one("k"))
	f.request(3, one("k"))
	f.pass(time.Second)
	f.g.Cancel(3)
	f.none = false
	f.g.CatalogChanged()
	f.answer(f.next(), &call.Appended{})
	f.result(2)
	f.none = true
	f.request(4, one("k"))
	f.pass(6 * time.Second)
	f.refused(4, model.ReasonNoLeader)
	f.idle()
}

// Who makes up an id or an epoch would take somebody else's place in the sequence;
// who has them newer than this node knows is right, after a look at meta.
func TestAProducerIsOneThatWasOpened(t *testing.T) {
	publish := func(id model.ProducerID, epoch model.Epoch) []call.Client {
		c := one("k")
		c.Producer, c.Epoch = id, epoch
		b := batch.Encode(c.Messages, batch.Options{Producer: id, Epoch: epoch})
		return []call.Client{c, &call.PublishBatch{Topic: "orders", Batch: b}}
	}
	for i := range 2 {
		f := newFake(t)
		f.request(1, publish(7, 2)[i])
		if _, ok := f.next().req.(*call.Append); !ok {
			t.Fatal("a producer that was opened is looked for")
		}
		for j, unknown := range []call.Client{publish(8, 1)[i], publish(7, 3)[i]} {
			f, id := newFake(t), uint64(2+j)
			f.request(id, unknown)
			f.barrier()
			if err := f.refused(id, ""); err.Code != model.InvalidArgument || !strings.Contains(err.Error(), "OpenProducer") {
				t.Fatal(err)
			}
		}
		f = newFake(t)
		f.request(4, publish(8, 1)[i])
		f.producers[8] = 1 // opened at another node a moment ago
		f.barrier()
		if _, ok := f.next().req.(*call.Append); !ok {
			t.Fatal("a producer that a client knows first is refused")
		}
	}
}

// A retry must go where the first attempt went.
func TestAProducerNamesAPartitionOrAKey(t *testing.T) {
	f := newFake(t)
	c := one("")
	c.HasPartition, c.Producer, c.Epoch = false, 7, 1
	f.request(1, c)
	if err := f.refused(1, ""); err.Code != model.InvalidArgument || !strings.Contains(err.Error(), "has no key") {
		t.Fatal(err)
	}
}

// A creation of which a try may have taken effect is not made once more after
// something was deleted: that may be what it made.
func TestALateCreationIsNotMadeAgain(t *testing.T) {
	stale := model.Reasoned(model.Unavailable, model.ReasonStaleMap, time.Millisecond, "something was deleted")
	create := &call.Admin{Request: &call.CreateTopic{Name: "new"}}
	f := newFake(t)
	f.request(1, create)
	first := f.next()
	f.version = 12
	f.refuse(first, stale)
	f.pass(50 * time.Millisecond)
	again := f.next()
	if was, is := first.req.(*call.CreateTopic).Known, again.req.(*call.CreateTopic).Known; was != 10 || is != 12 {
		t.Fatalf("knows version %d, then %d", was, is)
	}
	f.g.PeerDown(again.to) // it may have been made
	f.pass(50 * time.Millisecond)
	last := f.next()
	if is := last.req.(*call.CreateTopic).Known; is != 12 {
		t.Fatalf("a try after one of unknown outcome knows version %d", is)
	}
	f.refuse(last, stale)
	f.refused(1, model.ReasonUnknownOutcome)
}

// A partition whose nodes are away costs neither a description nor a message without a key
// the wait for a leader.
func TestWhatCanHaveNoLeaderIsNotWaitedFor(t *testing.T) {
	f := newFake(t)
	f.groups[3].Replicas = []model.Replica{{ID: 1, Node: "c"}} // of partition 1
	f.down["c"] = true
	f.request(1, &call.GetTopic{Name: "orders"})
	for len(f.asks) > 0 {
		a := f.asks[0]
		f.asks = f.asks[1:]
		if a.group == f.topics[0].Partitions[1] {
			t.Fatal("it is asked")
		}
		if a.group == model.MetaGroup {
			f.g.Answer(a.id, a.to, &call.Done{MapVersion: f.version}, nil)
		} else {
			f.g.Answer(a.id, a.to, &call.Located{}, nil)
		}
	}
	r := f.replies[1].result.(*call.GetTopicResult)
	for i, p := range r.Partitions {
		if (p.Err != nil) != (i == 1) {
			t.Errorf("partition %d: %v", i, p.Err)
		}
	}
	for i := range uint64(6) {
		f.request(i+2, &call.Publish{Topic: "orders", Messages: []batch.Message{{Payload: []byte("x")}}})
		if a := f.asks[i]; a.group == f.topics[0].Partitions[1] {
			t.Error("a message without a key goes there")
		}
	}
}

// A node without a replica of a group remembers its last leader, and must notice that the group has lost its quorum.
func TestAnEmptiedNodeKeepsNoLeaderPlausible(t *testing.T) {
	f := newFake(t)
	group := f.groups[len(f.groups)-1]
	f.down["b"] = true
	if f.g.plausibleLeader(group.ID, "a") != "a" {
		t.Fatal("two of three replicas are no quorum")
	}
	f.g.h = emptiedNode{f.g.h, "c"}
	if leader := f.g.plausibleLeader(group.ID, "a"); leader != "" {
		t.Errorf("%s leads, although c no longer has its replica", leader)
	}
}

// emptiedNode has seen one node with a new data directory.
type emptiedNode struct {
	Host
	id model.NodeID
}

func (n emptiedNode) Contact(id model.NodeID) call.Contact {
	if id == n.id {
		return call.Contact{Node: id, Disk: 99}
	}
	return n.Host.Contact(id)
}
