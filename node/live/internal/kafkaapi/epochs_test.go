package kafkaapi_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func (c conn) epochEnd(partition, epoch int32) int64 {
	req := kafkatest.EpochEnd("t", epoch)
	req.Topics[0].Partitions[0].Partition = partition
	return call[*kmsg.OffsetForLeaderEpochResponse](c, req).Topics[0].Partitions[0].EndOffset
}

func TestAFailoverRaisesTheLeaderEpoch(t *testing.T) {
	c := start(t, 3)
	var victim int32
	var before kmsg.MetadataResponseTopicPartition
	eventually(t, "n3 is named as a leader", func() bool {
		victim = c.brokerAt(c.addresses["n3"])
		for _, before = range c.describe("t").Partitions {
			if before.Leader == victim {
				return true
			}
		}
		return false
	})
	p := before.Partition
	c.produce(kafkatest.Produce("t", p, kafkatest.Plain("a", "b")), kafka.None, 0)

	equal(t, "kill", c.Kill("n3"), nil)
	var after kmsg.MetadataResponseTopicPartition
	eventually(t, "another broker leads", func() bool {
		after = c.describe("t").Partitions[p]
		return after.Leader != victim && after.Leader != kafka.NoLeader
	})
	if after.LeaderEpoch <= before.LeaderEpoch {
		t.Fatalf("broker %d led in epoch %d, and %d leads in %d", victim, before.LeaderEpoch, after.Leader, after.LeaderEpoch)
	}
	fetch := kafkatest.Fetch("t", 0, 0, 0)
	codeWith := func(epoch int32) kafka.Code {
		fetch.Topics[0].Partitions[p].CurrentLeaderEpoch = epoch
		return kafka.Code(c.fetch(fetch)[p].ErrorCode)
	}
	equal(t, "a fetch with the old epoch", codeWith(before.LeaderEpoch), kafka.FencedLeaderEpoch)
	equal(t, "a fetch with a future epoch", codeWith(after.LeaderEpoch+100), kafka.UnknownLeaderEpoch)
	eventually(t, "the current epoch is accepted", func() bool {
		return codeWith(c.describe("t").Partitions[p].LeaderEpoch) == kafka.None
	})
	// A lower end would make consumers go back.
	equal(t, "the end of the old epoch", c.epochEnd(p, before.LeaderEpoch), 2)
}

func (c conn) committedEpoch() int32 {
	req := &kmsg.OffsetFetchRequest{Version: 5, Group: "g"}
	return call[*kmsg.OffsetFetchResponse](c, req).Topics[0].Partitions[0].LeaderEpoch
}

// librdkafka commits no position whose epoch is below the committed one.
func TestACommittedEpochIsNotAboveThatOfTheRecords(t *testing.T) {
	c := start(t, 1)
	first := c.describe("t").Partitions[0].LeaderEpoch
	commit := kafkatest.Commit("g", "t", 0, 1)
	commit.Topics[0].Partitions[0].LeaderEpoch = first + 3
	must(c.Call(commit))
	equal(t, "epoch", c.committedEpoch(), first)
}

func TestACommitKeepsItsEpoch(t *testing.T) {
	c := start(t, 1)
	old := c.describe("t").Partitions[0].LeaderEpoch
	c.recreate()
	for _, epoch := range []int32{kafka.NoEpoch, 0, old} {
		commit := kafkatest.Commit("g", "t", 0, 1)
		commit.Topics[0].Partitions[0].LeaderEpoch = epoch
		must(c.Call(commit))
		equal(t, fmt.Sprint("epoch ", epoch), c.committedEpoch(), epoch)
	}
	equal(t, "restart", c.Restart("n1"), nil)
	restarted := c.dial("n1")
	equal(t, "the stale commit after a restart", restarted.committedEpoch(), old)
	equal(t, "where its consumer goes", restarted.epochEnd(0, old), 0)
}
