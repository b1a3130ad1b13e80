//go:build integration

package kafkaclients

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/types/known/emptypb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const recoveryPartitions = 10

type position struct {
	partition uint32
	offset    uint64
}

// recoveryLoad is producers and consumers of topic t that run through a disaster without a restart.
type recoveryLoad struct {
	*cluster
	native    *client.Client
	producing sync.WaitGroup
	consuming sync.WaitGroup

	mu       sync.Mutex
	acked    map[position]string
	ackCount map[string]*[recoveryPartitions]int // by producer
	received map[string]map[string]bool          // payloads, by consumer
}

// startRecoveryLoad returns a function that stops the producers.
func startRecoveryLoad(c *cluster) (_ *recoveryLoad, stopProducers func()) {
	l := &recoveryLoad{cluster: c, native: must(client.New(client.Config{Addresses: c.Addresses()})),
		acked: map[position]string{}, ackCount: map[string]*[recoveryPartitions]int{"native": {}, "kafka": {}},
		received: map[string]map[string]bool{"t/ordered": {}, "t/shared": {}, "tail": {}, "group": {}}}
	c.t.Cleanup(l.native.Close)
	ctx, stop := context.WithCancel(c.context())
	producing, cancel := context.WithCancel(ctx)
	l.produceNatively(producing)
	l.produceWithKafka(producing)
	l.subscribe(ctx, "t/ordered")
	l.subscribe(ctx, "t/shared")
	l.tail(ctx)
	l.joinGroup(ctx)
	c.t.Cleanup(func() {
		stop()
		l.producing.Wait()
		l.consuming.Wait()
	})
	return l, func() {
		cancel()
		l.producing.Wait()
	}
}

func (l *recoveryLoad) noteAck(producer string, at position, payload string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if earlier, taken := l.acked[at]; taken {
		l.t.Errorf("%v was given to %s and to %s", at, earlier, payload)
	}
	l.acked[at] = payload
	l.ackCount[producer][at.partition]++
}

func (l *recoveryLoad) noteReceipt(consumer string, payload []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.received[consumer][string(payload)] = true
}

// produce sends to each partition by itself, so that one without a quorum does not hold up the others.
func (l *recoveryLoad) produce(ctx context.Context, name string, send func(uint32, []byte) (uint64, error)) {
	for p := range uint32(recoveryPartitions) {
		l.producing.Go(func() {
			for n := 0; harness.Sleep(ctx, 200*time.Millisecond); n++ {
				payload := fmt.Sprint(name, "-", p, "-", n)
				offset, err := send(p, []byte(payload))
				if err == nil {
					l.noteAck(name, position{p, offset}, payload)
				} else if ctx.Err() == nil {
					l.t.Logf("%s failed: %v", payload, err)
				}
			}
		})
	}
}

func (l *recoveryLoad) produceNatively(ctx context.Context) {
	producer := must(l.native.NewProducer(ctx, "t"))
	l.produce(ctx, "native", func(p uint32, payload []byte) (offset uint64, _ error) {
		done := make(chan error, 1)
		err := producer.PublishTo(ctx, p, &client.Message{Payload: payload}, func(r client.Result, err error) {
			offset = r.Offset
			done <- err
		})
		if err == nil {
			err = <-done
		}
		return offset, err
	})
}

func (l *recoveryLoad) produceWithKafka(ctx context.Context) {
	producer := l.franz(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(250*time.Millisecond))
	l.produce(ctx, "kafka", func(p uint32, payload []byte) (uint64, error) {
		record := &kgo.Record{Topic: "t", Partition: int32(p), Value: payload}
		err := producer.ProduceSync(ctx, record).FirstErr()
		return uint64(record.Offset), err
	})
}

func (l *recoveryLoad) subscribe(ctx context.Context, name string) {
	subscriber := must(l.native.Subscribe(ctx, name))
	l.consuming.Go(func() {
		err := subscriber.Run(ctx, func(_ context.Context, m *client.Message) error {
			l.noteReceipt(name, m.Payload)
			m.Ack()
			return nil
		})
		if ctx.Err() == nil {
			l.t.Errorf("%s ended: %v", name, err)
		}
	})
}

func (l *recoveryLoad) tail(ctx context.Context) {
	earliest := &tapedeckv1.TailRequest_Earliest{Earliest: &emptypb.Empty{}}
	tail := must(l.native.Tail(ctx, &tapedeckv1.TailRequest{Topic: "t", Start: earliest}))
	l.consuming.Go(func() {
		for m, err := range tail.Messages(ctx) {
			if err == nil {
				l.noteReceipt("tail", m.Payload)
			} else if ctx.Err() == nil {
				l.t.Errorf("the tail ended: %v", err)
			}
		}
	})
}

// joinGroup starts a member that would skip messages if it had to reset its offset.
func (l *recoveryLoad) joinGroup(ctx context.Context) {
	member := l.franz(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.AutoCommitInterval(200*time.Millisecond),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.MetadataMinAge(250*time.Millisecond))
	l.consuming.Go(func() {
		for ctx.Err() == nil {
			member.PollFetches(ctx).EachRecord(func(r *kgo.Record) { l.noteReceipt("group", r.Value) })
		}
	})
}

// awaitAcks waits until both producers have had more messages acknowledged in so many partitions.
func (l *recoveryLoad) awaitAcks(partitions int) {
	l.t.Helper()
	l.mu.Lock()
	before := map[string][recoveryPartitions]int{"native": *l.ackCount["native"], "kafka": *l.ackCount["kafka"]}
	l.mu.Unlock()
	check(l.t, l.Await(l.context(), time.Minute, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for producer, counts := range l.ackCount {
			advanced := 0
			for p, count := range counts {
				if count >= before[producer][p]+3 {
					advanced++
				}
			}
			if advanced < partitions {
				return fmt.Errorf("the %s producer's acks went from %v to %v", producer, before[producer], *counts)
			}
		}
		return nil
	}))
}

// stored reads the whole topic.
func (l *recoveryLoad) stored() map[position]string {
	all := map[position]string{}
	for p := range uint32(recoveryPartitions) {
		request := client.FetchRequest{Topic: "t", Partition: p}
		for more := true; more; {
			result := must(l.native.Fetch(l.context(), request))
			for _, m := range result.Messages {
				all[position{p, m.Offset}] = string(m.Payload)
			}
			request.Offset, more = result.Next, result.Next < result.HighWatermark
		}
	}
	return all
}

func (l *recoveryLoad) awaitConsumers(stored map[position]string) {
	l.t.Helper()
	check(l.t, l.Await(l.context(), time.Minute, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for consumer, payloads := range l.received {
			for at, payload := range stored {
				if !payloads[payload] {
					return fmt.Errorf("%s has not received %s at %v", consumer, payload, at)
				}
			}
		}
		return nil
	}))
}
