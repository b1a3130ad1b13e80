package kafkaapi_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	core "github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

// evictedPartitions is more than one wave of reads.
const evictedPartitions = 40

// faultyStore calls fault, if it is set, before each download.
type faultyStore struct {
	objectstore.Store
	fault atomic.Pointer[func() error]
}

func (s *faultyStore) Get(key string, offset int64, buf []byte) (int, error) {
	if fault := s.fault.Load(); fault != nil {
		if err := (*fault)(); err != nil {
			return 0, err
		}
	}
	return s.Store.Get(key, offset, buf)
}

// startEvicted returns a cluster whose topic "old" has one evicted record in each partition.
func startEvicted(t *testing.T, record string, adjust ...func(*live.Config)) (*cluster, *faultyStore) {
	store := &faultyStore{Store: must(filestore.Open(t.TempDir(), 8))}
	c := start(t, 1, append(adjust, func(cfg *live.Config) { cfg.ObjectStore = store })...)
	c.createTopic("old", evictedPartitions, 1, "local.retention.ms=1000")
	for partition := range int32(evictedPartitions) {
		c.produce(kafkatest.Produce("old", partition, kafkatest.Plain(record)), 0, 0)
	}
	earliestLocal := kafkatest.ListOffsets("old", -4)
	earliestLocal.Version = 8
	for partition := range int32(evictedPartitions) {
		earliestLocal.Topics[0].Partitions[0].Partition = partition
		earliestLocal.Topics[0].Partitions[0].CurrentLeaderEpoch = -1
		eventually(t, "the record is evicted", func() bool {
			return call[*kmsg.ListOffsetsResponse](c.conn, earliestLocal).Topics[0].Partitions[0].Offset == 1
		})
	}
	return c, store
}

// hang makes downloads wait until resume is called or the test ends.
func (s *faultyStore) hang(t *testing.T) (resume func()) {
	resumed := make(chan struct{})
	s.fault.Store(new(func() error {
		select {
		case <-resumed:
		case <-t.Context().Done():
		}
		return nil
	}))
	return func() { close(resumed) }
}

// fetchOldAndLive asks for all of "old", and then for partition 0 of "t".
func fetchOldAndLive(liveOffset int64, wait time.Duration) *kmsg.FetchRequest {
	req := kafkatest.Fetch("old", make([]int64, evictedPartitions)...)
	req.Topics = append(req.Topics, kafkatest.Fetch("t", liveOffset).Topics[0])
	req.MaxWaitMillis, req.SessionEpoch = int32(wait.Milliseconds()), -1
	return req
}

// expectOnlyLive fails if a response has waited until an evicted partition failed.
func expectOnlyLive(t *testing.T, resp *kmsg.FetchResponse, want string) {
	t.Helper()
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 || len(p.RecordBatches) > 0 {
			t.Fatalf("evicted partition %d has code %d and records %q", p.Partition, p.ErrorCode, values(p))
		}
	}
	equal(t, "live records", values(resp.Topics[1].Partitions[0]), want)
}

func (c *cluster) responseBytes() (value float64) {
	_, rest, _ := strings.Cut(must(c.native.Metrics(c.t.Context(), c.Addresses()[0])), "\ntapedeck_answers_bytes")
	must(fmt.Sscan(rest[strings.Index(rest, " "):], &value))
	return value
}

func TestHangingStoreDelaysNoLocalRecord(t *testing.T) {
	polls := make(chan struct{}, 100)
	c, store := startEvicted(t, "old", func(cfg *live.Config) {
		cfg.Memory = 256 << 20 // too little to reserve a batch for each evicted partition
		cfg.Intercept = func(req core.Client, handle handler) (core.ClientResult, *model.Error) {
			if l, ok := req.(*core.LocatePartitions); ok && l.Wait > time.Second && len(l.Positions) == 1 {
				polls <- struct{}{}
			}
			return handle()
		}
	})
	resume := store.hang(t)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a", "b")), 0, 0)
	expectOnlyLive(t, call[*kmsg.FetchResponse](c.conn, fetchOldAndLive(0, time.Minute)), "0=a 1=b")

	for len(polls) > 0 {
		<-polls
	}
	req := fetchOldAndLive(2, time.Minute)
	correlation := must(c.Send(req))
	<-polls
	c.dial("n1").produce(kafkatest.Produce("t", 0, kafkatest.Plain("c")), 0, 2)
	resp := &kmsg.FetchResponse{Version: req.Version}
	equal(t, "error", c.Receive(correlation, resp), nil)
	expectOnlyLive(t, resp, "2=c")

	req = fetchOldAndLive(3, time.Minute)
	correlation = must(c.Send(req))
	resume()
	resp = &kmsg.FetchResponse{Version: req.Version}
	equal(t, "error", c.Receive(correlation, resp), nil)
	var got string
	for _, p := range resp.Topics[0].Partitions {
		got += values(p)
	}
	equal(t, "a waiting fetch ends with a slow read", strings.HasPrefix(got, "0=old"), true)
}

func TestFailingStoreIsReportedBesideLocalRecords(t *testing.T) {
	c, store := startEvicted(t, "old")
	store.fault.Store(new(func() error { return errors.New("503 Service Unavailable") }))
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	expectOnlyLive(t, call[*kmsg.FetchResponse](c.conn, fetchOldAndLive(0, time.Minute)), "0=a")
	failed := map[int32]bool{}
	eventually(t, "each evicted partition has failed", func() bool {
		for _, p := range c.fetch(fetchOldAndLive(0, 0)) {
			if p.ErrorCode == int16(kafka.KafkaStorageError) {
				failed[p.Partition] = true
			}
		}
		return len(failed) == evictedPartitions
	})
}

// gate holds each read of the topic "slow" until the next call of open. No cache shortens a repeated read.
type gate struct{ opened atomic.Pointer[chan struct{}] }

func (g *gate) open() { close(*g.opened.Swap(new(make(chan struct{})))) }

func (g *gate) install(cfg *live.Config) {
	g.opened.Store(new(make(chan struct{})))
	cfg.InterceptContext = func(ctx context.Context, req core.Client, handle handler) (core.ClientResult, *model.Error) {
		if read, ok := req.(*core.Fetch); ok && read.Topic == "slow" {
			select {
			case <-*g.opened.Load():
			case <-ctx.Done():
				return nil, model.Errorf(model.Canceled, "canceled")
			}
		}
		return handle()
	}
}

// Each read of a slow partition outlasts the fetch that starts it, which has other records and no wait.
func TestSlowPartitionsProgressBesideABusyOne(t *testing.T) {
	const partitions, records = 40, 3
	var reads gate
	c := start(t, 1, reads.install)
	c.createTopic("slow", partitions, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	for partition := range int32(partitions) {
		c.produce(kafkatest.Produce("slow", partition, kafkatest.Plain("a", "b", "c")), 0, 0)
	}
	req := kafkatest.Fetch("slow", make([]int64, partitions)...)
	req.Topics, req.SessionEpoch = append(req.Topics, kafkatest.Fetch("t", 0).Topics[0]), -1
	asked := req.Topics[0].Partitions
	for i := range asked {
		asked[i].PartitionMaxBytes = 1
	}
	received := 0
	eventually(t, "all slow records have arrived", func() bool {
		resp := call[*kmsg.FetchResponse](c.conn, req)
		reads.open()
		for i, p := range resp.Topics[0].Partitions {
			for _, r := range must(kafkatest.Records(p.RecordBatches)) {
				equal(t, "offset", r.Offset, asked[i].FetchOffset)
				asked[i].FetchOffset++
				received++
			}
		}
		return received == partitions*records
	})
}

func TestSlowResultsAreChargedUntilTheClientLeaves(t *testing.T) {
	const size = 300_000
	c, store := startEvicted(t, strings.Repeat("x", size), func(cfg *live.Config) { cfg.Memory = 256 << 20 })
	resume := store.hang(t)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	expectOnlyLive(t, call[*kmsg.FetchResponse](c.conn, fetchOldAndLive(0, time.Minute)), "0=a")
	resume()
	// The records of all partitions have 12 MB. A connection keeps an eighth of the budget of 16 MiB.
	eventually(t, "some results are kept", func() bool {
		charged := c.responseBytes()
		return charged >= 4*size && charged <= 4<<20
	})
	equal(t, "close", c.Conn.Close(), nil)
	eventually(t, "the results are released", func() bool { return c.responseBytes() == 0 })
}

func TestSlowReadIsNotUsedAfterASeek(t *testing.T) {
	var reads gate
	c := start(t, 1, reads.install)
	c.createTopic("slow", 1, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	c.produce(kafkatest.Produce("slow", 0, kafkatest.Plain("a", "b")), 0, 0)
	req := kafkatest.Fetch("slow", 1)
	req.Topics, req.SessionEpoch = append(req.Topics, kafkatest.Fetch("t", 0).Topics[0]), -1
	equal(t, "before the seek", values(c.fetch(req)[0]), "")

	req.Topics[0].Partitions[0].FetchOffset = 0
	var got string
	eventually(t, "records arrive", func() bool {
		reads.open()
		got = values(c.fetch(req)[0])
		return got != ""
	})
	equal(t, "after the seek", got, "0=a 1=b")
}

func TestFewReadsAreRepeatedDuringAStoreOutage(t *testing.T) {
	const partitions = 40
	var reads gate
	var waiting atomic.Int32
	c := start(t, 1, reads.install, func(cfg *live.Config) {
		hold := cfg.InterceptContext
		cfg.InterceptContext = func(ctx context.Context, req core.Client, handle handler) (core.ClientResult, *model.Error) {
			if read, ok := req.(*core.Fetch); !ok || read.Topic != "slow" {
				return handle()
			}
			waiting.Add(1)
			defer waiting.Add(-1)
			return hold(ctx, req, func() (core.ClientResult, *model.Error) {
				return nil, model.Reasoned(model.Unavailable, model.ReasonObjectStore, 0, "503")
			})
		}
	})
	c.createTopic("slow", partitions, 1)
	for partition := range int32(partitions) {
		c.produce(kafkatest.Produce("slow", partition, kafkatest.Plain("a")), 0, 0)
	}
	req := kafkatest.Fetch("slow", make([]int64, partitions)...)
	req.MaxWaitMillis = 150 // reads that outlast it count as slow
	failures := 0
	fetch := func() {
		for _, p := range c.fetch(req) {
			if p.ErrorCode == int16(kafka.KafkaStorageError) {
				failures++
			}
		}
	}
	eventually(t, "every partition is being read", func() bool {
		fetch()
		return waiting.Load() == partitions
	})
	fetch()
	reads.open()
	eventually(t, "every read has failed", func() bool {
		fetch()
		return failures == partitions
	})
	fetch()
	eventually(t, "reads are repeated", func() bool { return waiting.Load() >= 4 })
	equal(t, "repeated reads", waiting.Load(), 4)
}
