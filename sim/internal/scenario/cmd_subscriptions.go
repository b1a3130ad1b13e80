package scenario

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// subscribe ORDERS/BILLING [start=earliest|latest|time:MARK] [session=10s] [deadline=30s]
// [mode=shared] [by_key=true] [attempts= dead=TOPIC] [backoff=] [member_limit=] [limit=]
// [filter=TEXT, without spaces] [expire=DURATION]
func (s *scenario) subscribe(c *command) {
	ref := c.arg("topic/name")
	topic, name, _ := strings.Cut(ref, "/")
	q := &call.CreateSubscriptionCall{Topic: topic, Name: name, Start: s.place(c, c.str("start", "earliest")),
		Settings: model.SubscriptionSettings{SessionTimeout: c.duration("session", 0),
			AckDeadline: c.duration("deadline", 0), KeyOrdered: c.choice("by_key", "false", "true") == "true",
			MaxAttempts: uint32(c.num("attempts", 0)), DeadLetterTopic: c.str("dead", ""),
			MinBackoff: c.duration("backoff", 0), MaxInFlightMember: uint32(c.num("member_limit", 0)),
			MaxInFlight: uint32(c.num("limit", 0)), Filter: c.str("filter", ""),
			ExpireWhenUnusedIn: c.duration("expire", 0)}}
	if c.choice("mode", "ordered", "shared") == "shared" {
		q.Settings.Mode = model.ModeShared
	}
	if _, err := s.askNow(s.client(c, "setup"), q, 30*time.Second); err != nil && err.Code == model.InvalidArgument {
		s.print("%s", failure(err))
		return
	} else if err != nil {
		s.demand(c, q)
	}
	if q.Settings.ExpireWhenUnusedIn == 0 { // else it need not be there in the end
		s.Refs = append(s.Refs, ref)
	}
}

// pull REF member= [sequence=] [max=] [wait=] prints generation and messages; with
// quiet it asks for as many as a request may bring and prints how many came. With
// together= that many members pull once each, at the same moment.
func (s *scenario) pull(c *command) {
	q := &call.Pull{Subscription: c.arg("topic/name"), Member: model.MemberID(c.str("member", "m1")),
		PullSequence: c.num("sequence", 0), MaxMessages: uint32(c.num("max", 0)), Wait: c.duration("wait", 0),
		Static: c.choice("static", "false", "true") == "true", Started: model.Wall(c.duration("started", 0)),
		Rack: c.str("rack", "")}
	if lease := c.duration("lease", 0); lease != 0 {
		q.Detached = &call.Detached{Lease: lease, MaxInFlightBytes: c.num("byte_limit", 0)}
		q.Buffered.On = c.choice("buffered", "false", "true") == "true"
	}
	quiet := c.choice("quiet", "false", "true") == "true"
	if quiet {
		q.MaxBytes = model.MaxRequestBytes
	}
	timeout := c.duration("timeout", q.Wait+5*time.Second)
	if n := c.num("together", 1); n > 1 {
		s.pullTogether(c, *q, int(n), timeout)
		return
	}
	result, err := s.askNow(s.client(c, string(q.Member)), q, timeout)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	r := result.(*call.PullResult)
	if r.RackBytes.Other > 0 {
		s.print("read from another rack")
	}
	if quiet {
		n := model.Offset(0)
		for _, g := range r.Ranges {
			n += g.To - g.From
		}
		s.print("generation %d: %d messages", r.Generation, n)
		return
	}
	if r.Delivery != 0 {
		s.print("generation %d delivery %d", r.Generation, r.Delivery)
	} else {
		s.print("generation %d", r.Generation)
	}
	slices.SortFunc(r.Ranges, func(a, b call.PulledRange) int { return int(a.Partition) - int(b.Partition) })
	for _, g := range r.Ranges {
		if g.Attempt > 1 {
			s.printMessages(g.Partition, g.Batches, g.From, g.From+1, " attempt "+strconv.Itoa(int(g.Attempt)))
			g.From++
		}
		s.printMessages(g.Partition, g.Batches, g.From, g.To, "")
	}
	for _, k := range r.Skipped {
		s.print("skipped %d [%d, %d)", k.Partition, k.From, k.To)
	}
}

// pullTogether prints how many messages many members got, and how many of them none.
func (s *scenario) pullTogether(c *command, q call.Pull, n int, timeout time.Duration) {
	left, messages, none := n, model.Offset(0), 0
	cl, name := s.client(c, string(q.Member)), string(q.Member)
	for i := range n {
		one := q
		one.Member = model.MemberID(name + "-" + strconv.Itoa(i+1))
		cl.Ask(&one, timeout, func(r call.ClientResult, err *model.Error) {
			got := model.Offset(0)
			if err == nil {
				for _, g := range r.(*call.PullResult).Ranges {
					got += g.To - g.From
				}
			}
			if left, messages = left-1, messages+got; got == 0 {
				none++
			}
		})
	}
	s.World.Run(timeout+time.Second, func() bool { return left == 0 })
	s.print("%d members: %d messages, %d got none", n-left, messages, none)
}

// ack REF member= generation= [up_to=P@NEXT,…] [offsets=P@OFFSET,… [delivery=]] prints each
// partition's cursor.
func (s *scenario) ack(c *command) {
	q := &call.Ack{Subscription: c.arg("topic/name"), Member: model.MemberID(c.str("member", "m1")),
		Generation: model.Generation(c.num("generation", 0))}
	if list := c.str("up_to", ""); list != "" {
		q.UpTo = places(c, list)
	}
	if list := c.str("offsets", ""); list != "" {
		q.Offsets = places(c, list)
	}
	if delivery := c.num("delivery", 0); delivery != 0 {
		q.Deliveries = slices.Repeat([]uint64{delivery}, len(q.Offsets))
	}
	result, err := s.askNow(s.client(c, string(q.Member)), q, c.duration("timeout", 5*time.Second))
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	for _, r := range result.(*call.AckCallResult).Results {
		if r.Err != nil {
			s.print("%d %s", r.Partition, failure(r.Err))
		} else {
			s.print("%d cursor %d", r.Partition, r.Cursor)
		}
	}
}

// nack REF member= generation= offsets=P@O,… [delivery=] [delay=] [sequence=] gives messages back.
func (s *scenario) nack(c *command) {
	q := &call.Nack{Subscription: c.arg("topic/name"), Member: model.MemberID(c.str("member", "m1")),
		Generation: model.Generation(c.num("generation", 0)), Delay: c.duration("delay", 0),
		Sequence: c.num("sequence", 0)}
	q.Offsets, q.Deliveries = named(c)
	if _, err := s.askNow(s.client(c, string(q.Member)), q, 5*time.Second); err != nil {
		s.print("%s", failure(err))
	}
}

// extend REF member= generation= offsets=P@O,… [delivery=] [by=] gives more time.
func (s *scenario) extend(c *command) {
	q := &call.ExtendLease{Subscription: c.arg("topic/name"), Member: model.MemberID(c.str("member", "m1")),
		Generation: model.Generation(c.num("generation", 0)), Extension: c.duration("by", 0)}
	q.Offsets, q.Deliveries = named(c)
	if _, err := s.askNow(s.client(c, string(q.Member)), q, 5*time.Second); err != nil {
		s.print("%s", failure(err))
	}
}

// heartbeat REF member= renews a member's session.
func (s *scenario) heartbeat(c *command) {
	q := &call.ExtendLease{Subscription: c.arg("topic/name"), Member: model.MemberID(c.str("member", "m1"))}
	if _, err := s.askNow(s.client(c, string(q.Member)), q, 5*time.Second); err != nil {
		s.print("%s", failure(err))
	}
}

// leave REF member= ends a session.
func (s *scenario) leave(c *command) {
	q := &call.LeaveSubscription{Subscription: c.arg("topic/name"), Member: model.MemberID(c.str("member", "m1"))}
	if _, err := s.askNow(s.client(c, string(q.Member)), q, 5*time.Second); err != nil {
		s.print("%s", failure(err))
	}
}

// seek REF to=earliest|latest|time:MARK|offsets:P@O,…|snapshot:NAME
// [partitions=0,1]
func (s *scenario) seek(c *command) {
	q := &call.Seek{Subscription: c.arg("topic/name")}
	to := c.str("to", "")
	if list, ok := strings.CutPrefix(to, "offsets:"); ok {
		q.To.Kind, q.Offsets = model.StartOffsets, places(c, list)
	} else if name, ok := strings.CutPrefix(to, "snapshot:"); ok {
		q.To.Kind, q.Snapshot = model.StartSnapshot, name
	} else {
		q.To = s.place(c, to)
	}
	if list := c.str("partitions", ""); list != "" {
		for word := range strings.SplitSeq(list, ",") {
			p, err := strconv.ParseUint(word, 10, 32)
			if err != nil {
				c.fail("partitions=%s is not a list of numbers", list)
			}
			q.Partitions = append(q.Partitions, model.Partition(p))
		}
	}
	result, err := s.askNow(s.client(c, "c1"), q, c.duration("timeout", 5*time.Second))
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	r := result.(*call.SeekResult)
	s.print("generation %d", r.Generation)
	for _, p := range r.Cursors {
		s.print("%d cursor %d", p.Partition, p.Offset)
	}
}

// snapshot create|delete|list REF [NAME] prints the snapshots it is about.
func (s *scenario) snapshot(c *command) {
	var q call.Client
	switch what, ref := c.arg("create, delete or list"), c.arg("topic/name"); what {
	case "create", "delete":
		q = &call.Snapshot{Subscription: ref, Name: c.arg("name"), Forget: what == "delete"}
	case "list":
		q = &call.ListSnapshots{Subscription: ref}
	default:
		c.fail("%q is not one of create, delete, list", what)
	}
	result, err := s.askNow(s.client(c, "c1"), q, c.duration("timeout", 5*time.Second))
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	for _, k := range result.(*call.SnapshotsResult).Snapshots {
		at := make([]string, 0, len(k.Cursors))
		for _, p := range k.Cursors {
			at = append(at, fmt.Sprintf("%d@%d", p.Partition, p.Offset))
		}
		s.print("%s %s", k.Name, strings.Join(at, ","))
	}
}

// describe REF prints members and, per partition, cursor, end, lag, owner and fence.
func (s *scenario) describe(c *command) {
	q := &call.GetSubscription{Subscription: c.arg("topic/name")}
	result, err := s.askNow(s.client(c, "c1"), q, 5*time.Second)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	r := result.(*call.GetSubscriptionResult)
	for _, m := range r.Description.Members {
		s.print("member %s partitions %v", m.ID, m.Partitions)
	}
	for _, p := range r.Partitions {
		if p.Err != nil {
			s.print("%d %s", p.Partition, failure(p.Err))
			continue
		}
		owner := string(p.Owner)
		if owner == "" {
			owner = "-"
		}
		s.print("%d cursor %d of %d lag %d owner %s fence %d", p.Partition, p.Cursor, p.HighWatermark, p.Lag, owner,
			p.Fence)
	}
}
