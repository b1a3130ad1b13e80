package kafkaapi_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	core "github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

// A generation has all members only if their joins can wait at the same time.
func TestLargeJoinsWaitTogether(t *testing.T) {
	const members = 60
	var waiting atomic.Int64
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Memory = 256 << 20
		cfg.Intercept = func(req core.Client, handle handler) (core.ClientResult, *model.Error) {
			if _, ok := req.(*core.JoinGroup); ok {
				waiting.Add(1)
				<-t.Context().Done()
			}
			return handle()
		}
	})
	join := kafkatest.Join("g")
	join.Protocols[0].Metadata = make([]byte, 400*80)
	for range members {
		must(c.dial("n1").Send(join))
	}
	eventually(t, "all joins wait", func() bool { return waiting.Load() == members })
}

func TestBatchesThatExpandMoreThanExpected(t *testing.T) {
	c := start(t, 1)
	offset := int64(0)
	for _, codec := range kafkatest.Codecs() {
		name := codec.Name
		header := kmsg.RecordBatch{ProducerID: -1, Attributes: codec.Type}
		compress := codec.Compress
		if name == "gzip" { // the size at the end is only that of the last member
			compress = func(raw []byte) []byte {
				return append(codec.Compress(raw[:900_000]), codec.Compress(raw[900_000:])...)
			}
		}
		batch := kafkatest.Batch(header, compress, kmsg.Record{Value: append([]byte(name), make([]byte, 900_000)...)})
		c.produce(kafkatest.Produce("t", 0, batch), 0, offset)
		got := must(kafkatest.Records(c.fetch(kafkatest.Fetch("t", offset))[0].RecordBatches))
		equal(t, fmt.Sprint("bytes of ", name), len(got[0].Value), len(name)+900_000)
		offset++
	}
}

func TestRepeatedAndMissingNamesCauseNoFurtherWork(t *testing.T) {
	var positions, changes, leaves atomic.Int64
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Intercept = func(req core.Client, handle handler) (core.ClientResult, *model.Error) {
			switch req := req.(type) {
			case *core.LocatePartitions:
				positions.Store(int64(len(req.Positions)))
			case *core.Admin:
				changes.Add(1)
			case *core.LeaveGroup:
				leaves.Add(1)
			}
			return handle()
		}
	})
	fetch := kafkatest.Fetch("t", 0, 1, 0, 0)
	fetch.MaxWaitMillis, fetch.Topics[0].Partitions[1].Partition, fetch.Topics[0].Partitions[3].Partition = 60_000, 0, 0
	got := c.fetch(fetch)
	equal(t, "fetch", [4]int16{got[0].ErrorCode, got[1].ErrorCode, got[2].ErrorCode, got[3].ErrorCode},
		[4]int16{0, int16(kafka.InvalidRequest), 0, 0})
	equal(t, "positions", positions.Load(), 2)

	changes.Store(0)
	remove := &kmsg.DeleteTopicsRequest{TopicNames: []string{"t", "x", "y", "y"}}
	deleted := call[*kmsg.DeleteTopicsResponse](c.conn, remove).Topics
	equal(t, "deleted", [3]int16{deleted[0].ErrorCode, deleted[1].ErrorCode, deleted[2].ErrorCode},
		[3]int16{0, int16(kafka.UnknownTopicOrPartition), int16(kafka.InvalidRequest)})
	equal(t, "changes", changes.Load(), 1)

	leave := &kmsg.LeaveGroupRequest{Version: 3, Group: "g", Members: make([]kmsg.LeaveGroupRequestMember, 1001)}
	equal(t, "leave", call[*kmsg.LeaveGroupResponse](c.conn, leave).ErrorCode, int16(kafka.InvalidRequest))
	equal(t, "leaves", leaves.Load(), 0)
}

// The responses need three times the budget. No read may be repeated more than once for lack of memory.
func TestLargeFetchesWaitForMemory(t *testing.T) {
	const consumers, size = 60, 900_000
	var reads atomic.Int64
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Memory = 256 << 20
		cfg.Intercept = func(req core.Client, handle handler) (core.ClientResult, *model.Error) {
			if _, ok := req.(*core.Fetch); ok {
				reads.Add(1)
			}
			return handle()
		}
	})
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain(strings.Repeat("x", size))), 0, 0)
	var fetching sync.WaitGroup
	for range consumers {
		conn, fetch := c.dial("n1"), kafkatest.Fetch("t", 0)
		fetch.MaxWaitMillis = 20_000
		fetching.Go(func() {
			if got := len(call[*kmsg.FetchResponse](conn, fetch).Topics[0].Partitions[0].RecordBatches); got < size {
				t.Errorf("a consumer got %d bytes", got)
			}
		})
	}
	fetching.Wait()
	if got := reads.Load(); got < consumers || got > 2*consumers {
		t.Errorf("%d reads for %d consumers", got, consumers)
	}
}
