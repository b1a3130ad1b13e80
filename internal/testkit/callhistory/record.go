package callhistory

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Recorder writes what clients call and get into a history. Messages are known
// by the hash of their payload, so payloads must be unique unless retried.
type Recorder struct {
	History *checker.History
	Cluster Cluster
}

// Respond records the outcome of a call. The result is read only if err is nil.
type Respond = func(result call.ClientResult, err *model.Error)

func (r *Recorder) now() checker.Moment { return r.Cluster.Now() }

// PayloadID is a message's name in the history.
func PayloadID(payload []byte) uint64 { return xxhash.Sum64(payload) }

// MessageID is PayloadID, except for a tombstone, which is known by its key and event time.
func MessageID(m *batch.Message) uint64 {
	if m.IsTombstone() {
		return PayloadID(m.Key) + uint64(m.EventTime)
	}
	return PayloadID(m.Payload)
}

func (r *Recorder) published(m *batch.Message) checker.Published {
	p := checker.Published{Key: string(m.Key), Payload: MessageID(m), Tag: r.Cluster.Tag(m), Tombstone: m.IsTombstone()}
	if m.IsDeduplicated() {
		p.ID = m.ID()
	}
	return p
}

// Invoke notes a call and returns what notes its answer. partitions is the
// topic's count, by which keys are split. Calls that the checkers do not judge
// are not noted.
func (r *Recorder) Invoke(client checker.ClientID, c call.Client, partitions uint32) Respond {
	switch c := c.(type) {
	case *call.Publish:
		return r.publish(client, c, partitions)
	case *call.PublishBatch:
		return r.publishBatch(client, c)
	case *call.Fetch:
		return r.fetch(client, c)
	case *call.Pull:
		return r.pull(client, c)
	case *call.Ack:
		return r.ack(client, c)
	case *call.Nack:
		return r.nack(client, c)
	case *call.Seek:
		return r.seek(client, c)
	case *call.GetSubscription:
		return r.describe(client, c)
	case *call.Snapshot:
		if !c.Forget {
			return r.snapshot(client, c)
		}
	case *call.DeleteRecords: // like a change of retention, it excuses a later log start
		return r.create(client, checker.Create{Topic: c.Topic})
	case *call.GetTopic:
		return r.describeTopic(client, c)
	case *call.OpenProducerCall:
		return r.openProducer(client, c)
	case *call.CreateSubscriptionCall:
		s := created(c, r.Cluster.Subscription(&c.Settings))
		i := r.begin(client, checker.Op{Create: &s})
		return func(result call.ClientResult, err *model.Error) {
			if op, ok := r.end(i, err); ok {
				for p, at := range result.(*call.CreateSubscriptionCallResult).Subscription.StartsAt {
					op.Create.Cursors = append(op.Create.Cursors, checker.Cursor{Partition: model.Partition(p), Offset: at})
				}
			}
		}
	case *call.LeaveSubscription:
		i := r.begin(client, checker.Op{Leave: &checker.Leave{Subscription: c.Subscription, Member: c.Member}})
		return func(_ call.ClientResult, err *model.Error) { r.end(i, err) }
	case *call.MemberHeartbeat:
		if c.Report.Drain != nil {
			return r.drain(client, c)
		}
	case *call.ExtendLease: // of several messages the answer speaks of some
		if len(c.Offsets) == 1 && len(c.Deliveries) == 1 && c.Extension == 0 {
			i := r.begin(client, checker.Op{Extend: &checker.Extend{Subscription: c.Subscription, Member: c.Member,
				Partition: c.Offsets[0].Partition, Offset: c.Offsets[0].Offset, Delivery: c.Deliveries[0]}})
			return func(_ call.ClientResult, err *model.Error) { r.end(i, err) }
		}
	case *call.Admin:
		switch t := c.Request.(type) {
		case *call.CreateTopic:
			return r.create(client, checker.Create{Topic: t.Name, Partitions: t.Partitions, Kept: r.Cluster.MinRetention(t),
				Compacted: r.Cluster.Compacts(t.Name), IDWindow: checker.Moment(t.Settings.IDWindow)})
		case *call.UpdateTopic:
			if t.Settings.IDWindow != 0 {
				r.shortenIDWindow(t.Name, t.Settings.IDWindow)
			}
			if r.Cluster.RetentionIsFixed() && (t.Settings.RetentionTime != 0 || t.Settings.RetentionBytes != 0) {
				return r.create(client, checker.Create{Topic: t.Name})
			}
		case *call.DeleteSubscription:
			i := r.begin(client, checker.Op{Delete: &checker.Delete{Subscription: t.Subscription}})
			return func(_ call.ClientResult, err *model.Error) { r.end(i, err) }
		case *call.DeleteTopic:
			i := r.begin(client, checker.Op{Delete: &checker.Delete{Topic: t.Name}})
			return func(_ call.ClientResult, err *model.Error) { r.end(i, err) }
		}
	}
	return func(call.ClientResult, *model.Error) {}
}

func (r *Recorder) begin(client checker.ClientID, op checker.Op) int {
	op.Client, op.Call = client, r.now()
	return r.History.Invoke(op)
}

func (r *Recorder) end(i int, err *model.Error) (op *checker.Op, ok bool) {
	out, reason := checker.OutcomeOf(err)
	return r.History.Answer(i, r.now(), out, reason), err == nil
}

// publish splits by partition, as the gateway will.
func (r *Recorder) publish(client checker.ClientID, c *call.Publish, partitions uint32) Respond {
	type part struct {
		op    int
		first int // of its messages in the request
	}
	var parts []part
	hash, isFixed := r.Cluster.KeyHash(c.Topic)
	isSingly := hasIDs(c.Messages)
	for i := range c.Messages {
		m := &c.Messages[i]
		p := checker.Publish{Topic: c.Topic, Partition: c.Partition, Producer: c.Producer, Epoch: c.Epoch,
			Sequence: c.Sequence,
			Messages: []checker.Published{r.published(m)}}
		switch {
		case c.HasPartition:
		case len(m.PlacementKey()) > 0 && isFixed:
			p.Partition = batch.PartitionFor(m.PlacementKey(), partitions, hash)
		default:
			p.AnyPartition = true
		}
		if c.Producer != 0 && isSingly {
			p.Sequence += model.Sequence(i)
		} else if c.Producer != 0 && i > 0 { // one partition by contract: one op
			op := &r.History.Ops[parts[0].op]
			op.Publish.Messages = append(op.Publish.Messages, p.Messages...)
			continue
		}
		parts = append(parts, part{r.begin(client, checker.Op{Publish: &p}), i})
	}
	return func(result call.ClientResult, err *model.Error) {
		for _, p := range parts {
			e := err
			var res call.MessageResult
			if e == nil {
				res = result.(*call.PublishResult).Results[p.first]
				e = res.Err
			}
			if op, ok := r.end(p.op, e); ok {
				op.Publish.AnyPartition, op.Publish.Partition = false, res.Partition
				op.Publish.Offset, op.Publish.Duplicate = res.Offset, res.Duplicate
			}
		}
	}
}

func (r *Recorder) publishBatch(client checker.ClientID, c *call.PublishBatch) Respond {
	v, err := batch.ParseHeader(c.Batch)
	if err != nil {
		return func(call.ClientResult, *model.Error) {}
	}
	p := checker.Publish{Topic: c.Topic, Partition: c.Partition, Producer: v.Producer(), Epoch: v.Epoch(),
		Sequence: v.Sequence()}
	msgs, _ := r.Cluster.Decode(v)
	if c.Deduplicate {
		return r.publishSingly(client, &p, msgs)
	}
	for i := range msgs {
		msgs[i].IsCopy = true
		p.Messages = append(p.Messages, r.published(&msgs[i]))
	}
	i := r.begin(client, checker.Op{Publish: &p})
	return func(result call.ClientResult, err *model.Error) {
		if op, ok := r.end(i, err); ok {
			res := result.(*call.PublishBatchResult)
			op.Publish.Offset, op.Publish.Duplicate = res.Base, res.Duplicate
		}
	}
}

// Delivered lists the messages of [from, to) in batches.
func Delivered(decode Decoder, vs []batch.View, p model.Partition, from, to model.Offset, attempt uint32,
) []checker.Message {
	var out []checker.Message
	for _, v := range vs {
		msgs, err := decode(v)
		if err != nil {
			continue
		}
		for i := range msgs {
			o := v.Base() + model.Offset(i)
			if o < from || o >= to {
				continue
			}
			a := uint32(0)
			if o == from {
				a = attempt
			}
			out = append(out, checker.Message{Partition: p, Attempt: a, Offset: o,
				Payload: MessageID(&msgs[i]), AppendTime: v.AppendTime()})
		}
	}
	return out
}

func (r *Recorder) fetch(client checker.ClientID, c *call.Fetch) Respond {
	if c.Filter != "" { // the checkers would take the excluded messages for lost ones
		return func(call.ClientResult, *model.Error) {}
	}
	i := r.begin(client, checker.Op{Fetch: &checker.Fetch{Topic: c.Topic, Partition: c.Partition, Offset: c.Offset}})
	return func(result call.ClientResult, err *model.Error) {
		if op, ok := r.end(i, err); ok {
			res := result.(*call.FetchResult)
			op.Fetch.Messages = Delivered(r.Cluster.Decode, res.Batches, 0, c.Offset, res.Next, 0)
			op.Fetch.HighWatermark, op.Fetch.LogStart = res.HighWatermark, res.LogStart
			op.Fetch.Fresh = res.Next == res.HighWatermark && !c.Unconfirmed // there is no more
		}
	}
}

func (r *Recorder) pull(client checker.ClientID, c *call.Pull) Respond {
	pull := &checker.Pull{Subscription: c.Subscription, Member: c.Member, Sequence: c.PullSequence, Ahead: c.Ahead}
	if c.Detached != nil {
		pull.Detached, pull.Lease = true, r.Cluster.MinDelay(c.Detached.Lease)
	}
	i := r.begin(client, checker.Op{Pull: pull})
	return func(result call.ClientResult, err *model.Error) {
		if err == nil && result.(*call.PullResult).Declined {
			err = model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 0, "declined")
		}
		op, ok := r.end(i, err)
		if !ok {
			return
		}
		res := result.(*call.PullResult)
		op.Pull.Member, op.Pull.Generation, op.Pull.Delivery = res.Member, res.Generation, res.Delivery
		for _, g := range res.Ranges {
			ms := Delivered(r.Cluster.Decode, g.Batches, g.Partition, g.From, g.To, g.Attempt)
			for k := range ms {
				ms[k].Attempt = max(ms[k].Attempt, 1) // a range is cut where a message came back before
			}
			op.Pull.Messages = append(op.Pull.Messages, ms...)
		}
		for _, s := range res.Skipped {
			op.Pull.Skipped = append(op.Pull.Skipped, checker.Range{Partition: s.Partition, From: s.From, To: s.To})
		}
	}
}

// created is a subscription as its verdicts have to know it.
func created(c *call.CreateSubscriptionCall, g Guarantees) checker.Create {
	s := &c.Settings
	return checker.Create{Subscription: c.Topic + "/" + c.Name, Start: Target(c.Start.Kind), Time: c.Start.Time,
		Shared: s.Mode == model.ModeShared, KeyOrdered: s.KeyOrdered, Attempts: s.MaxAttempts,
		DeadLetters: s.DeadLetterTopic, Filtered: s.Filter != "", Tag: g.Tag, Isolates: g.IsolatesLastAttempt,
		Lease: g.MinLease, Expires: s.ExpireWhenUnusedIn > 0, Unused: g.MinUnused, Redriven: g.Redriven,
		Discards: s.DropsRejected(), Breaker: s.MaxAttempts > 0 && s.CircuitBreaker != model.Off}
}

// ack notes one operation per partition named, for what is acked up to an offset
// and for single messages each.
func (r *Recorder) ack(client checker.ClientID, c *call.Ack) Respond {
	var ops []int
	begin := func(p model.Partition) *checker.Ack {
		ack := &checker.Ack{Subscription: c.Subscription, Member: c.Member, Generation: c.Generation, Partition: p}
		ops = append(ops, r.begin(client, checker.Op{Ack: ack}))
		return ack
	}
	for _, u := range c.UpTo {
		begin(u.Partition).Next = u.Offset
	}
	singles := map[model.Partition]*checker.Ack{}
	for _, o := range c.Offsets {
		if singles[o.Partition] == nil {
			singles[o.Partition] = begin(o.Partition)
		}
		singles[o.Partition].Offsets = append(singles[o.Partition].Offsets, o.Offset)
	}
	return func(result call.ClientResult, err *model.Error) {
		for _, i := range ops {
			res := call.AckResult{Err: err}
			if err == nil { // a partition has one result, however often the request names it
				results, p := result.(*call.AckCallResult).Results, r.History.Ops[i].Ack.Partition
				res = results[slices.IndexFunc(results, func(a call.AckResult) bool { return a.Partition == p })]
				if res.Err == nil && c.WhileLeased {
					res.Err = refusalIn(result.(*call.AckCallResult), p)
				}
			}
			if op, ok := r.end(i, res.Err); ok {
				op.Ack.Cursor = res.Cursor
			}
		}
	}
}

// nack notes each message given back. An answer of no may mean one of them only.
func (r *Recorder) nack(client checker.ClientID, c *call.Nack) Respond {
	var ops []int
	// internal/session numbers its nacks, and keeps the order of keys; members by hand do neither
	behind := c.Sequence != 0
	for i, o := range c.Offsets {
		n := &checker.Nack{Subscription: c.Subscription, Member: c.Member, Generation: c.Generation, Partition: o.Partition,
			Offset: o.Offset, Sequence: c.Sequence, Behind: behind, Delay: r.Cluster.MinDelay(c.Delay),
			Reject: c.Reject}
		if i < len(c.Deliveries) {
			n.Delivery = c.Deliveries[i]
		}
		ops = append(ops, r.begin(client, checker.Op{Nack: n}))
		if c.Unsent && n.Delivery != 0 { // it uses no attempt
			ops = append(ops, r.begin(client, checker.Op{Drain: &checker.Drain{Subscription: c.Subscription,
				Member: c.Member, Partition: o.Partition, Delivery: n.Delivery, Offsets: []model.Offset{o.Offset}}}))
		}
	}
	return func(_ call.ClientResult, err *model.Error) {
		if len(ops) > 1 && err != nil {
			err = model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0, "%v", err)
		}
		for _, i := range ops {
			r.end(i, err)
		}
	}
}

// drain notes the messages that a heartbeat returns, with one operation for each run of a partition and a delivery.
func (r *Recorder) drain(client checker.ClientID, c *call.MemberHeartbeat) Respond {
	report := c.Report.Drain
	if len(report.Deliveries) != len(report.Unstarted) { // the coordinator refuses it
		return func(call.ClientResult, *model.Error) {}
	}
	var ops []int
	var run *checker.Drain
	for i, o := range report.Unstarted {
		delivery := report.Deliveries[i]
		if run == nil || run.Partition != o.Partition || run.Delivery != delivery {
			run = &checker.Drain{Subscription: c.Subscription, Member: c.Member, Partition: o.Partition, Delivery: delivery}
			ops = append(ops, r.begin(client, checker.Op{Drain: run}))
		}
		run.Offsets = append(run.Offsets, o.Offset)
	}
	return func(_ call.ClientResult, err *model.Error) {
		if err != nil { // the coordinator returns the messages before it stores the extension, which can still be refused
			err = model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0, "%v", err)
		}
		for _, i := range ops {
			r.end(i, err)
		}
	}
}

func Target(k model.StartKind) checker.Target {
	return [...]checker.Target{checker.TargetEarliest, checker.TargetLatest, checker.TargetTime,
		checker.TargetOffsets, checker.TargetSnapshot, checker.TargetEventTime}[k]
}

func cursors(list []call.PartitionOffset) []checker.Cursor {
	var out []checker.Cursor
	for _, p := range list {
		out = append(out, checker.Cursor{Partition: p.Partition, Offset: p.Offset})
	}
	return out
}

func (r *Recorder) seek(client checker.ClientID, c *call.Seek) Respond {
	i := r.begin(client, checker.Op{Seek: &checker.Seek{Subscription: c.Subscription, To: Target(c.To.Kind),
		Time: c.To.Time, Offsets: cursors(c.Offsets), Snapshot: c.Snapshot, Partitions: slices.Clone(c.Partitions)}})
	return func(result call.ClientResult, err *model.Error) {
		if op, ok := r.end(i, err); ok {
			res := result.(*call.SeekResult)
			op.Seek.Generation, op.Seek.Cursors = res.Generation, cursors(res.Cursors)
		}
	}
}

func (r *Recorder) describe(client checker.ClientID, c *call.GetSubscription) Respond {
	i := r.begin(client, checker.Op{Describe: &checker.Describe{Subscription: c.Subscription}})
	return func(result call.ClientResult, err *model.Error) {
		op, ok := r.end(i, err)
		if !ok {
			return
		}
		for _, p := range result.(*call.GetSubscriptionResult).Partitions {
			if p.Err == nil {
				op.Describe.Partitions = append(op.Describe.Partitions, checker.SubscriptionState{
					Partition: p.Partition, Cursor: p.Cursor, Generation: p.Fence, HighWatermark: p.HighWatermark,
					LogStart: p.LogStart, Lag: p.Lag})
			}
		}
	}
}

func (r *Recorder) snapshot(client checker.ClientID, c *call.Snapshot) Respond {
	i := r.begin(client, checker.Op{Describe: &checker.Describe{Subscription: c.Subscription, Snapshot: c.Name}})
	return func(result call.ClientResult, err *model.Error) {
		op, ok := r.end(i, err)
		if !ok {
			return
		}
		for _, p := range result.(*call.SnapshotsResult).Snapshots[0].Cursors {
			op.Describe.Partitions = append(op.Describe.Partitions,
				checker.SubscriptionState{Partition: p.Partition, Cursor: p.Offset})
		}
	}
}

func (r *Recorder) describeTopic(client checker.ClientID, c *call.GetTopic) Respond {
	i := r.begin(client, checker.Op{DescribeTopic: &checker.DescribeTopic{Topic: c.Name}})
	return func(result call.ClientResult, err *model.Error) {
		op, ok := r.end(i, err)
		if !ok {
			return
		}
		for _, p := range result.(*call.GetTopicResult).Partitions {
			if p.Err == nil {
				op.DescribeTopic.Partitions = append(op.DescribeTopic.Partitions,
					checker.TopicState{Partition: p.Partition, HighWatermark: p.HighWatermark, LogStart: p.LogStart})
			}
		}
	}
}

func (r *Recorder) openProducer(client checker.ClientID, c *call.OpenProducerCall) Respond {
	i := r.begin(client, checker.Op{OpenProducer: &checker.OpenProducer{Name: c.Name, Fence: c.Fence,
		Topic: c.Topic, Partitions: slices.Clone(c.Partitions)}})
	return func(result call.ClientResult, err *model.Error) {
		if op, ok := r.end(i, err); ok {
			res := result.(*call.OpenProducerCallResult)
			op.OpenProducer.Producer, op.OpenProducer.Epoch = res.ID, res.Epoch
		}
	}
}

func (r *Recorder) create(client checker.ClientID, c checker.Create) Respond {
	i := r.begin(client, checker.Op{Create: &c})
	return func(_ call.ClientResult, err *model.Error) { r.end(i, err) }
}
