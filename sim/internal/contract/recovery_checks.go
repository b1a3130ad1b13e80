package contract

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// lateIDs were assigned by the lost nodes alone.
type lateIDs struct {
	topic    model.TopicID
	group    model.GroupID
	producer model.ProducerID
}

// noteAcked requires that no offset is given to two messages.
func (d *disaster) noteAcked(q *call.Publish, result call.ClientResult) (acked positions) {
	for i, m := range result.(*call.PublishResult).Results {
		if m.Err != nil {
			continue
		}
		at, payload := call.PartitionOffset{Partition: m.Partition, Offset: m.Offset}, string(q.Messages[i].Payload)
		d.require(d.acked[at] == "", "%v was given to %s and to %s", at, d.acked[at], payload)
		d.acked[at] = payload
		acked = append(acked, at)
	}
	return acked
}

// nextNumbered returns the producer's next batch.
func (d *disaster) nextNumbered() *call.Publish {
	if q := d.unanswered; q != nil {
		d.unanswered = nil
		return q
	}
	q := publishTo(0, d.messages(1)...)
	q.Producer, q.Epoch, q.Sequence = d.producer.ID, d.producer.Epoch, d.sequence
	d.sequence++
	return q
}

func (d *disaster) publishEverywhere() (acked positions) {
	for p := range model.Partition(disasterPartitions) {
		q := publishTo(p, d.messages(1+d.rand.IntN(3))...)
		acked = append(acked, d.noteAcked(q, d.must(q))...)
	}
	q := d.nextNumbered()
	var r *response
	var failure *model.Error
	d.eventually("the producer is not throttled", func() bool {
		r = d.try(q)
		if failure = r.err; failure == nil {
			failure = r.result.(*call.PublishResult).Results[0].Err
		}
		return failure == nil || !failure.Retryable()
	})
	if failure == nil {
		return append(acked, d.noteAcked(q, r.result)...)
	}
	d.require(len(d.losses) > 0 && failure.Reason == model.ReasonSequenceUnknown, "the producer got %v", failure)
	d.producer, d.sequence = d.openProducer("p"), 0
	return acked
}

// consumeAll pulls and acks until the subscription has no lag.
func (d *disaster) consumeAll() {
	d.eventually("the subscription drains", func() bool {
		got := d.consumer.pull()
		d.consumer.ack(got)
		for _, at := range got {
			d.processed[at] = true
		}
		hasLag := func(p call.SubscriptionPartition) bool { return p.Lag > 0 || p.Err != nil }
		return !slices.ContainsFunc(d.subscription().Partitions, hasLag)
	})
}

// useLostNodes makes requests of which any may fail.
func (d *disaster) useLostNodes() {
	attempt := func(q call.Client) call.ClientResult {
		var result call.ClientResult
		ended := false
		d.Call(d.lost[0], "contract", q, time.Second, func(r call.ClientResult, err *model.Error) {
			if ended = true; err == nil {
				result = r
			}
		})
		d.Run(patience, func() bool { return ended })
		return result
	}
	d.wait(4 * time.Second)
	d.unanswered = d.nextNumbered()
	if result := attempt(d.unanswered); result != nil && len(d.noteAcked(d.unanswered, result)) > 0 {
		d.unanswered = nil
	}
	for p := range model.Partition(disasterPartitions) {
		q := publishTo(p, d.messages(2)...)
		if result := attempt(q); result != nil {
			d.noteAcked(q, result)
		}
	}
	attempt(d.keyed("a"))
	d.consumer.request.PullSequence++
	if pulled, ok := attempt(new(d.consumer.request)).(*call.PullResult); !ok {
		d.consumer.request.PullSequence-- // the next pull repeats it
	} else if len(pulled.Ranges) > 0 {
		attempt(&call.Ack{Subscription: sub, Member: pulled.Member, Generation: pulled.Generation,
			Offsets: delivered(pulled)})
		for _, at := range delivered(pulled) {
			d.processed[at] = true
		}
	}
	if d.coin() {
		attempt(admin(&call.CreateTopic{Name: "late", Settings: model.TopicSettings{Replicas: 1}}))
	}
	if t, ok := d.lost[0].Host.Shard().Catalog().Topic("late"); ok {
		d.late.topic, d.late.group = t.ID, t.Partitions[0]
	}
	if opened, ok := attempt(&call.OpenProducerCall{Name: "late"}).(*call.OpenProducerCallResult); ok {
		d.late.producer = opened.ID
	}
	d.changeAccess(attempt)
	if d.coin() {
		d.wait(6 * time.Second) // the object store gets ahead of the survivors
		d.access.isInBackup = true
	}
	attempt(&call.GetTopic{Name: "t"}) // the world notes what the backup has
}

func (d *disaster) checkLateIDs() {
	d.admin(&call.CreateTopic{Name: "new", Settings: model.TopicSettings{Replicas: 1}})
	t := d.topic("new").Topic
	d.require(t.ID > d.late.topic && t.Partitions[0] > d.late.group, "a new topic reuses an ID of %+v", d.late)
	d.require(d.openProducer("new").ID > d.late.producer, "a new producer reuses an ID of %+v", d.late)
}

// checkGaps needs to read every message.
func (d *disaster) checkGaps() {
	if len(d.unreadable) == 0 {
		d.checkGapsHidden()
	}
}

// checkNewTopic requires that a topic works which is placed on lost nodes too.
func (d *disaster) checkNewTopic() {
	d.admin(&call.CreateTopic{Name: "replicated", Settings: model.TopicSettings{Replicas: 3}})
	d.newTopicMessages++
	q := &call.Publish{Topic: "replicated", Messages: d.messages(1)}
	d.eventually("the new topic takes a message", func() bool {
		r := d.try(q)
		return r.err == nil && r.result.(*call.PublishResult).Results[0].Err == nil
	})
	d.require(len(d.read("replicated")) >= d.newTopicMessages, "the new topic has lost a message")
}

// stored returns the payloads of all messages of the topic.
func (d *disaster) stored() map[call.PartitionOffset]string {
	all := map[call.PartitionOffset]string{}
	for p, info := range d.topic("t").Partitions {
		q := call.Fetch{Topic: "t", Partition: model.Partition(p), Offset: info.LogStart}
		for {
			response := d.try(new(q))
			if err := response.err; err != nil && err.Code == model.DataLoss && (d.damaged != "" || d.withoutStore) {
				d.unreadable[call.PartitionOffset{Partition: q.Partition, Offset: q.Offset}] = true
				q.Offset++
				continue
			}
			d.require(response.err == nil, "the fetch at %d@%d failed: %v", p, q.Offset, response.err)
			r := response.result.(*call.FetchResult)
			for _, v := range r.Batches {
				messages, err := v.Messages(world.Decompress)
				d.require(err == nil && len(messages) > 0, "the batch at %d@%d: %v", p, v.Base(), err)
				for i, m := range messages {
					all[call.PartitionOffset{Partition: q.Partition, Offset: v.Base() + model.Offset(i)}] = string(m.Payload)
				}
			}
			if r.Next >= r.HighWatermark {
				break
			}
			d.require(r.Next > q.Offset, "a fetch at %d@%d makes no progress", p, q.Offset)
			q.Offset = r.Next
		}
	}
	return all
}

// checkMessages requires that every acknowledged message is stored, unless no survivor had it, and both the plan and
// the report cover it.
func (d *disaster) checkMessages() {
	stored, groups := d.stored(), d.topic("t").Topic.Partitions
	for _, at := range slices.SortedFunc(maps.Keys(d.acked), comparePositions) {
		if stored[at] == d.acked[at] {
			continue
		}
		if copyAt := d.reachable[at]; copyAt != "" {
			d.require(false, "%v holds %q instead of %s, which %s had", at, stored[at], d.acked[at], copyAt)
		}
		if d.unreadable[at] && d.isNearDamage(at) {
			d.checkDamageIsReported(at, groups[at.Partition])
			continue
		}
		covers := func(l call.Loss) bool {
			return l.Group == groups[at.Partition] && l.Committed <= at.Offset && (l.Started == 0 || at.Offset < l.ResumeAt)
		}
		d.require(slices.ContainsFunc(d.losses, covers), "%v holds %q instead of %s; the reported losses are %+v",
			at, stored[at], d.acked[at], d.losses)
		d.require(slices.ContainsFunc(d.plan.Planned, covers), "%v is lost; the plan was %+v", at, d.plan.Planned)
	}
}

// checkDamageIsReported takes an offset that fetches refuse.
func (d *disaster) checkDamageIsReported(at call.PartitionOffset, group model.GroupID) {
	d.eventually("the status shows the damage", func() bool {
		return slices.ContainsFunc(d.topic("t").Partitions[at.Partition].Warnings, func(warning string) bool {
			return call.IsDataLoss(warning) && strings.Contains(warning, "no intact copy")
		})
	})
	covers := func(r call.DamagedRange) bool { return r.Group == group && r.From <= at.Offset && at.Offset < r.To }
	isPlanned := slices.ContainsFunc(d.plan.Planned, func(l call.Loss) bool { return l.Group == group })
	d.require(!d.damageIsKnown || !isPlanned || slices.ContainsFunc(d.plan.Damaged, covers),
		"%v is damaged; the plan has only %+v", at, d.plan.Damaged)
}

// checkNewMessages requires that the consumer gets every stored message, however far it was ahead.
func (d *disaster) checkNewMessages() {
	if len(d.unreadable) > 0 {
		d.publishEverywhere()
		return // the subscription stops at the damage, as the manual says
	}
	for _, at := range d.publishEverywhere() {
		d.require(!d.processed[at], "the new message %v has the offset of an earlier one", at)
	}
	d.consumeAll()
	stored := d.stored()
	for _, at := range slices.SortedFunc(maps.Keys(stored), comparePositions) {
		d.require(d.processed[at], "the subscription skipped %v", at)
	}
}

func comparePositions(a, b call.PartitionOffset) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}
