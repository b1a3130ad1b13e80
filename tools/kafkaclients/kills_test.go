//go:build integration

package kafkaclients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const killPartitions = 6

// recorder writes the history of one producer and of the members of group g, on topic t.
type recorder struct {
	*cluster
	began time.Time

	mu        sync.Mutex
	ops       []checker.Op
	published [killPartitions]struct {
		count int
		last  *checker.Publish
		op    int
	}
	delivered, committed [killPartitions]int64 // next offsets
	redelivered          int64
}

func (r *recorder) now() checker.Moment { return checker.Moment(time.Since(r.began)) }

func payload(record *kgo.Record) uint64 { return must(strconv.ParseUint(string(record.Value), 10, 64)) }

// produce records runs of consecutive offsets as one operation. The sequence is the order of the
// application's calls, which the log must keep, whatever the client does with its own epochs.
func (r *recorder) produce(ctx context.Context, producer *kgo.Client, n int) {
	called := r.now()
	record := &kgo.Record{Topic: "t", Key: fmt.Append(nil, n%100), Value: fmt.Append(nil, n+1)}
	producer.Produce(ctx, record, func(record *kgo.Record, err error) {
		if err != nil {
			if !r.t.Failed() {
				r.t.Errorf("produce %d: %v", n, err)
			}
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		p, offset := &r.published[record.Partition], model.Offset(record.Offset)
		if p.last == nil || len(p.last.Messages) == 100 || p.last.Offset+model.Offset(len(p.last.Messages)) != offset {
			p.op, p.last = len(r.ops), &checker.Publish{Topic: "t", Partition: model.Partition(record.Partition),
				Producer: 1, Epoch: 1, Sequence: model.Sequence(p.count), Offset: offset}
			r.ops = append(r.ops, checker.Op{Call: called, Outcome: checker.OutcomeOK, Publish: p.last})
		}
		p.last.Messages = append(p.last.Messages, checker.Published{Key: string(record.Key), Payload: payload(record)})
		p.count, r.ops[p.op].Return = p.count+1, r.now()
	})
}

// join starts a member that commits after each poll, and gives up partitions only between polls.
func (r *recorder) join() (leave func()) {
	member := r.franz(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll())
	ctx, stop := context.WithCancel(r.context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer member.CloseAllowingRebalance()
		for ; ctx.Err() == nil; member.AllowRebalance() {
			r.poll(ctx, member)
			offsets := member.UncommittedOffsets()["t"]
			if member.CommitUncommittedOffsets(ctx) == nil {
				r.mu.Lock()
				for p, o := range offsets {
					r.committed[p] = o.Offset
				}
				r.mu.Unlock()
			}
		}
	}()
	leave = func() { stop(); <-done }
	r.t.Cleanup(leave)
	return leave
}

func (r *recorder) poll(ctx context.Context, member *kgo.Client) {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // a failed commit is repeated without new records
	defer cancel()
	called := r.now()
	fetches := member.PollFetches(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		_, rejoins := errors.AsType[*kgo.ErrGroupSession](p.Err) // it could not reach its broker
		if p.Err != nil && !rejoins && !errors.Is(p.Err, ctx.Err()) {
			r.t.Errorf("poll: %v", p.Err)
		}
		if len(p.Records) == 0 {
			return
		}
		first, next := p.Records[0].Offset, p.Records[len(p.Records)-1].Offset+1
		if first < r.committed[p.Partition] || first > r.delivered[p.Partition] {
			r.t.Errorf("partition %d was reset to offset %d, outside [%d, %d]", p.Partition, first,
				r.committed[p.Partition], r.delivered[p.Partition])
		}
		r.redelivered += min(next, r.delivered[p.Partition]) - first
		r.delivered[p.Partition] = max(r.delivered[p.Partition], next)
		fetch := &checker.Fetch{Topic: "t", Partition: model.Partition(p.Partition), Offset: model.Offset(first),
			HighWatermark: model.Offset(p.HighWatermark)}
		for _, record := range p.Records {
			fetch.Messages = append(fetch.Messages,
				checker.Message{Offset: model.Offset(record.Offset), Payload: payload(record)})
		}
		r.ops = append(r.ops, checker.Op{Client: 1, Call: called, Return: r.now(), Outcome: checker.OutcomeOK, Fetch: fetch})
	})
}

// leaderOf returns the node that leads the coordinator of group g, or else a partition of t.
func (r *recorder) leaderOf(coordinator bool, partition int) (leader *harness.Node) {
	r.await("a leader", func(ctx context.Context) bool {
		cluster, _ := r.Describe(ctx)
		var coordinators uint32
		for _, g := range cluster.GetGroups() {
			if g.GetKind() == tapedeckv1.GroupKind_GROUP_KIND_COORDINATOR {
				coordinators++
			}
		}
		for _, g := range cluster.GetGroups() {
			if coordinator && g.GetId() == uint64(call.GroupCoordinator("g", coordinators)) ||
				!coordinator && g.GetTopic() == "t" && int(g.GetPartition()) == partition {
				leader = r.Node(g.GetLeader())
			}
		}
		return leader != nil
	})
	return leader
}

// TestIntegrationFranzGoSurvivesKills kills a leader during each of four rebalances, with batches in flight.
func TestIntegrationFranzGoSurvivesKills(t *testing.T) {
	const count, rounds = 500_000, 4
	r := &recorder{cluster: start(t, false), began: time.Now()}
	r.createTopic("t", killPartitions)
	producer, ctx := r.franz(), r.context()
	// franz-go fails its records if a broker dies during the first request for a producer ID.
	_, _, err := producer.ProducerID(ctx)
	check(t, err)
	members := []func(){r.join(), r.join()}
	for round := range rounds {
		before := r.awaitGroup("g", func(g *group) bool { return stable(g, len(members)) }).GetGroup().GetGeneration()
		victim := r.leaderOf(round%2 == 0, round)
		if round < rounds/2 {
			members = append(members, r.join())
		} else {
			members[0]()
			members = members[1:]
		}
		r.awaitGroup("g", func(g *group) bool { return g.Group.State != "Stable" || g.Group.Generation != before })
		for i := range count / rounds {
			if i == count/rounds/4 {
				victim.Kill()
			}
			r.produce(ctx, producer, round*count/rounds+i)
		}
		check(t, producer.Flush(ctx))
		r.awaitGroup("g", func(g *group) bool { return stable(g, len(members)) && caughtUp(g) })
		check(t, victim.Start(ctx))
	}
	for _, leave := range members {
		leave()
	}
	r.checkHistory(count)
}

func (r *recorder) checkHistory(count int) {
	final := checker.Final{Logs: make([]checker.FinalLog, killPartitions)}
	ends := r.endOffsets("t")
	stored := 0
	for p := range final.Logs {
		end := ends["t"][int32(p)].Offset
		final.Logs[p] = checker.FinalLog{Topic: "t", Partition: model.Partition(p), HighWatermark: model.Offset(end)}
		if stored += int(end); r.delivered[p] != end {
			r.t.Errorf("the group read partition %d up to offset %d of %d", p, r.delivered[p], end)
		}
	}
	for _, record := range r.consume("t", stored) {
		log := &final.Logs[record.Partition]
		log.Messages = append(log.Messages, checker.LogMessage{Offset: model.Offset(record.Offset), Payload: payload(record)})
	}
	slices.SortStableFunc(r.ops, func(a, b checker.Op) int { return int(a.Call - b.Call) })
	report := checker.Check(&checker.History{Ops: r.ops}, final)
	r.t.Logf("%d records, %d redelivered: %s", stored, r.redelivered, report.Line())
	for _, name := range []string{checker.LostWrite, checker.Duplicate, checker.Reordered} {
		if v, _ := report.Get(name); v.Checked < count-killPartitions {
			r.t.Errorf("the checker judged %d cases of %q", v.Checked, name)
		}
	}
	if report.Result() != checker.OK || stored != count {
		r.t.Errorf("the log has %d of %d records\n%s", stored, count, report)
	}
}
