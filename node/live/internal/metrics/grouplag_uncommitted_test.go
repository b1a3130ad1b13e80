package metrics_test

import (
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	unknown = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_UNSPECIFIED

	retention = 20 * time.Minute
)

// addPartition gives the topic a short retention and a partition 1, which later members get too.
func (r *rig) addPartition() {
	must(r.client.UpdateTopic(r.t.Context(), &tapedeckv1.UpdateTopicRequest{Topic: "t", Partitions: new(uint32(2)),
		RetentionTime: durationpb.New(retention)}))
	r.assignment = []byte{0, 0, 0, 0, 0, 1, 0, 1, 't', 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1}
}

func (r *rig) publishTo(p model.Partition, count int) {
	r.call(&call.Publish{Topic: "t", HasPartition: true, Partition: p, Messages: make([]batch.Message, count)})
}

func (r *rig) expectRetentionUsed(want float64) {
	r.t.Helper()
	const series = "\ntapedeck_consumer_group_retention_used_ratio{group=\"g\",node=\"n1\",topic=\"t\"} "
	_, rest, _ := strings.Cut(must(r.client.Metrics(r.t.Context(), nodeAddress)), series)
	value, _, _ := strings.Cut(rest, "\n")
	if got, err := strconv.ParseFloat(value, 64); err != nil || math.Abs(got-want) > 0.01 {
		r.t.Errorf("the used retention is %q, want %v", value, want)
	}
}

func TestStoppedGroupShowsItsUsedRetention(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.addPartition()
		r.commit(0)
		r.publishTo(0, 3)
		time.Sleep(retention / 10)
		r.expectRetentionUsed(0.1)
	})
}

func TestMessagesWithoutACommitWaitForAnAbsentConsumer(t *testing.T) {
	for name, before := range map[string]func(*rig){
		"assigned":    func(r *rig) { r.addPartition(); r.join(); r.commit(0); r.leave() },
		"added later": func(r *rig) { r.join(); r.commit(0); r.leave(); r.addPartition() },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(r *rig) {
				before(r)
				time.Sleep(20 * time.Second)
				r.expect(ok, false, "No message is waiting.")
				r.publishTo(1, 25)
				time.Sleep(time.Second)
				r.expect(noConsumer, false, "25 messages")
				time.Sleep(retention / 10)
				r.expect(noConsumer, true, "25 messages")
				r.expectMetric(`{cause="no_consumer",group="g",node="n1"} 1`)
				r.expectRetentionUsed(0.1)
				if rows := must(r.client.GetGroup(r.t.Context(), "g")).GetPartitions(); len(rows) != 2 {
					r.t.Errorf("the partitions are %v", rows)
				}

				must(r.client.UpdateTopic(r.t.Context(),
					&tapedeckv1.UpdateTopicRequest{Topic: "t", RetentionTime: durationpb.New(time.Second), Force: true}))
				time.Sleep(time.Minute)
				r.expect(unknown, false, "Partition 1 of t has no committed offset")
			})
		})
	}
}

func TestPartitionWithoutAFirstCommitIsStuck(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.addPartition()
		r.publishTo(1, 2)
		r.join()
		r.commit(0)
		time.Sleep(20 * time.Second)
		r.publishTo(1, 3)
		time.Sleep(290 * time.Second)
		r.expect(behind, false, "Partition 1 of t has waited at offset 2")
		r.leave()
		r.join()
		time.Sleep(11 * time.Second)
		r.expect(stuck, true, "although 3 messages from offset 2 on waited for up to 5m")
		r.call(&call.CommitOffsets{GroupMemberRef: r.member,
			Offsets: []call.GroupOffset{{Topic: "t", Partition: 1, Offset: 5}}})
		r.expect(ok, false, "No message is waiting.")
	})
}

func TestMessagesThatNeedNoCommitAreNoAlarm(t *testing.T) {
	for name, before := range map[string]func(*rig){
		"they precede the consumer's start": func(r *rig) { r.join(); r.commit(0) },
		"self-assigned":                     func(r *rig) { r.commit(0); time.Sleep(time.Minute) },
		"no longer a member":                func(r *rig) { r.join(); r.leave(); r.commit(0); time.Sleep(time.Minute) },
		"the group never commits":           func(r *rig) { r.join(); time.Sleep(time.Minute) },
		"it never committed, and has left":  func(r *rig) { r.join(); time.Sleep(time.Minute); r.leave() },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(r *rig) {
				r.addPartition()
				before(r)
				time.Sleep(time.Second)
				r.publishTo(1, 5)
				time.Sleep(6 * time.Minute)
				r.expect(unknown, false, "Partition 1 of t has no committed offset")
				r.expectRetentionUsed(0)
			})
		})
	}
}

func TestNewGroupThatKeepsCrashingIsStuck(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.publish(3)
		crash := func() {
			r.join()
			time.Sleep(time.Second)
			r.leave()
			time.Sleep(20 * time.Second)
		}
		crash()
		crash()
		crash()
		r.expect(unknown, false, "no committed offset")
		crash()
		r.expect(stuck, true, "The consumers of t have restarted 3 times")
		r.expectMetric(`{cause="stuck",group="g",node="n1"} 1`)
		r.join()
		r.expect(stuck, true, "restarted 4 times")
		r.commit(3)
		r.expect(ok, false, "No message is waiting.")
	})
}
