//go:build integration

package kafkaclients

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	oldEnd       = 20
	firstGapEnd  = 200_000_000_000
	secondGapEnd = 400_000_000_000
)

// quietLog is the one partition of topic "quiet". It has oldEnd records when its quorum is lost.
type quietLog struct{ *cluster }

func newQuietLog(c *cluster) quietLog {
	q := quietLog{c}
	check(c.t, c.CLI().RunAll(c.context(), "topic create quiet --replicas 3", "subscription create quiet/s"))
	q.publish(oldEnd)
	check(c.t, c.CLI().RunAll(c.context(), "cluster wait"))
	return q
}

func (q quietLog) publish(count int) {
	must(q.CLI().Run(q.context(), "pub quiet", strings.Repeat("record\n", count)))
}

// connect returns a new client of the survivor, because an old one has connections to nodes that have restarted.
func (q quietLog) connect() *kgo.Client {
	cl := must(kgo.NewClient(kgo.SeedBrokers(q.brokers[0]), kgo.DisableClientMetrics()))
	q.t.Cleanup(cl.Close)
	return cl
}

func (q quietLog) admin() *kadm.Client { return kadm.NewClient(q.connect()) }

// readWithLibrdkafka returns how many records the group "rd" gets until it sees the end of the log.
func (q quietLog) readWithLibrdkafka() int {
	output := q.run("", "kcat", "-b", q.bootstrap(), "-G", "rd", "-X", "auto.offset.reset=earliest", "-e", "quiet")
	return strings.Count(output, "record\n")
}

// says runs a command, and requires a match in its output or its notes.
func (q quietLog) says(command, pattern string) {
	q.t.Helper()
	stdout, stderr, err := q.try("", q.Bin, append(strings.Fields(command), "--server", q.Nodes[0].Address)...)
	if err != nil || !regexp.MustCompile(pattern).MatchString(stdout+stderr) {
		q.t.Errorf("%s: %v; want %q in:\n%s%s", command, err, pattern, stdout, stderr)
	}
}

func (q quietLog) requireLag(group string, want uint64) {
	q.t.Helper()
	described := must(q.Nodes[0].Client.GetGroup(q.context(), group)).GetGroup()
	if described.Lag == nil || described.GetLag() != want {
		q.t.Errorf("want a lag of %d: %v", want, described)
	}
	q.says("group list", fmt.Sprintf(`(?m)^%s +\S+ +\d+ +%d `, group, want))
}

func (q quietLog) commit(group string, offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset("quiet", 0, offset, -1)
	check(q.t, q.admin().CommitAllOffsets(q.context(), group, offsets))
}

// fetch asks n1, because every node serves every partition.
func (q quietLog) fetch(offset int64) kmsg.FetchResponseTopicPartition {
	metadata := must(q.admin().Metadata(q.context(), "quiet")).Topics["quiet"]
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.SessionEpoch = -1
	req.Topics = []kmsg.FetchRequestTopic{
		{Topic: "quiet", TopicID: metadata.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return must(req.RequestWith(q.context(), q.connect().SeedBrokers()[0])).Topics[0].Partitions[0]
}

// checkQuiet requires the old end while no record follows the gap.
func (q quietLog) checkQuiet(gapEnd int64) {
	q.checkPositions(gapEnd)
	admin := q.admin()
	if end, _ := must(admin.ListEndOffsets(q.context(), "quiet")).Lookup("quiet", 0); end.Offset != oldEnd {
		q.t.Errorf("ListOffsets returns %+v", end)
	}
	future := time.Now().Add(time.Hour).UnixMilli()
	if end, _ := must(admin.ListOffsetsAfterMilli(q.context(), future, "quiet")).Lookup("quiet", 0); end.Offset != oldEnd {
		q.t.Errorf("ListOffsets by time returns %+v", end)
	}
	var epochs kadm.OffsetForLeaderEpochRequest
	epochs.Add("quiet", 0, 0)
	if end := must(admin.OffsetForLeaderEpoch(q.context(), epochs))["quiet"][0]; end.EndOffset < gapEnd {
		q.t.Errorf("OffsetForLeaderEpoch would reset a consumer in the gap: %+v", end)
	}
}

// checkPositions requires that n1 reports a lag of 0 at both ends of the gap and inside it.
func (q quietLog) checkPositions(gapEnd int64) {
	for _, offset := range []int64{oldEnd, oldEnd + 1, gapEnd / 2, gapEnd - 1, gapEnd} {
		if p := q.fetch(offset); p.ErrorCode != 0 || len(p.RecordBatches) > 0 || p.HighWatermark != offset {
			q.t.Errorf("a fetch at %d returns %+v", offset, p)
		}
		q.commit("probe", offset)
		q.requireLag("probe", 0)
		q.says(fmt.Sprint("subscription seek quiet/s 0:", offset, " --dry-run"), "would skip 20 messages and replay 0")
	}
	if p := q.fetch(gapEnd + 1); p.ErrorCode != 1 {
		q.t.Errorf("a fetch beyond the gap returns %+v, not OFFSET_OUT_OF_RANGE", p)
	}
	contains(q.t, must(q.Nodes[0].Client.Metrics(q.context(), q.Nodes[0].Address)), `topic="quiet"} 20`+"\n")
}

// checkFollowed requires that no count includes the gap once one record follows it.
func (q quietLog) checkFollowed(gapEnd int64) {
	for offset, lag := range map[int64]uint64{0: oldEnd + 1, oldEnd: 1, gapEnd / 2: 1, gapEnd: 1, gapEnd + 1: 0} {
		q.commit("probe", offset)
		q.requireLag("probe", lag)
	}
	q.commit("probe", 1)
	q.says("group reset probe quiet latest --dry-run", "would skip 20 messages and replay 0")
	q.says("search quiet record", "found 21 messages in 21 of 21 messages")
	q.says("subscription seek quiet/s latest --yes", "skipped 21 messages and replayed 0")
	q.says("subscription seek quiet/s earliest", "skipped 0 messages and replayed 21")
}

func TestIntegrationQuietPartitionThroughARecovery(t *testing.T) {
	q := newQuietLog(start(t, false))
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: q.brokers, GroupID: "go", Topic: "quiet"})
	t.Cleanup(func() { check(t, reader.Close()) })
	var reads, last atomic.Int64
	go func() {
		for t.Context().Err() == nil {
			if m, err := reader.ReadMessage(t.Context()); err == nil {
				reads.Add(1)
				last.Store(m.Offset)
			}
		}
	}()
	awaitRead := func(offset int64) {
		q.eventually(q.context(), func() error {
			if last.Load() != offset {
				return fmt.Errorf("kafka-go is at %d, not at %d", last.Load(), offset)
			}
			return nil
		})
	}
	if count := q.readWithLibrdkafka(); count != oldEnd {
		t.Fatalf("librdkafka read %d records", count)
	}
	awaitRead(oldEnd - 1)
	check(t, q.CLI().RunAll(q.context(), "cluster wait"))

	check(t, q.Recover(q.context(), q.Nodes[0]))
	reader.Stats() // resets the counters
	q.checkQuiet(firstGapEnd)
	if count := q.readWithLibrdkafka(); count != 0 {
		t.Errorf("librdkafka read %d records again", count)
	}
	q.requireLag("rd", 0)
	if lag := must(q.admin().Lag(q.context(), "rd"))["rd"].Lag.Total(); lag != 0 {
		t.Errorf("a client computes a lag of %d", lag)
	}

	var fetches int64
	q.eventually(q.context(), func() error {
		fetches += reader.Stats().Fetches
		if fetches < 2 {
			return errors.New("kafka-go has not finished a fetch since the recovery")
		}
		return nil
	})

	q.publish(1)
	awaitRead(firstGapEnd)
	if reads.Load() != oldEnd+1 {
		t.Errorf("kafka-go read %d records of %d", reads.Load(), oldEnd+1)
	}
	q.checkFollowed(firstGapEnd)
}

func TestIntegrationQuietPartitionThroughRepeatedRecoveries(t *testing.T) {
	q := newQuietLog(start(t, false))
	survivor := q.Nodes[0]
	check(t, q.CLI().RunAll(q.context(), "cluster wait"))
	check(t, q.Recover(q.context(), survivor))
	check(t, q.ReplaceLost(q.context(), survivor))
	q.checkQuiet(firstGapEnd)

	check(t, q.Recover(q.context(), survivor))
	q.checkQuiet(secondGapEnd)
	q.publish(1)
	q.checkFollowed(secondGapEnd)

	// A deletion of all records leaves the positions in a gap at the end valid.
	check(t, q.ReplaceLost(q.context(), survivor))
	check(t, q.Recover(q.context(), survivor))
	var all kadm.Offsets
	all.AddOffset("quiet", 0, -1, -1)
	check(t, must(q.admin().DeleteRecords(q.context(), all)).Error())
	if p := q.fetch(secondGapEnd + 1); p.ErrorCode != 0 {
		t.Errorf("after the deletion, a fetch at the end returns %+v", p)
	}
}
