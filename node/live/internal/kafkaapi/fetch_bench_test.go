package kafkaapi_test

import (
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// BenchmarkFetch measures a fetch that finds nothing, and a produce with the waiting fetch that it ends.
// The client's share is included.
func BenchmarkFetch(b *testing.B) {
	const mostPartitions = 400
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	cluster := livetest.StartWith(b, 1, livetest.Options{Configure: func(c *live.Config) { c.Kafka.Listener = listener }})
	native := must(client.New(client.Config{Addresses: cluster.Addresses()}))
	b.Cleanup(native.Close)
	must(native.CreateTopic(b.Context(),
		&tapedeckv1.CreateTopicRequest{Name: "t", Partitions: mostPartitions, Replicas: 1}))
	dial := func() *kafkatest.Conn {
		socket := must(net.Dial("tcp", listener.Addr().String()))
		b.Cleanup(func() { _ = socket.Close() })
		return &kafkatest.Conn{Conn: socket}
	}
	load := &fetchLoad{consumer: dial(), producer: dial()}
	for _, woken := range []bool{false, true} {
		for _, session := range []bool{true, false} {
			for _, partitions := range []int{4, mostPartitions} {
				b.Run(fmt.Sprintf("woken=%t/session=%t/partitions=%d", woken, session, partitions), func(b *testing.B) {
					load.run(b, woken, session, partitions)
				})
			}
		}
	}
}

type fetchLoad struct {
	consumer, producer *kafkatest.Conn
	end                int64 // of partition 0
}

func (l *fetchLoad) run(b *testing.B, woken, session bool, partitions int) {
	req := kafkatest.Fetch("t", make([]int64, partitions)...)
	all := req.Topics[0].Partitions
	all[0].FetchOffset = l.end
	if session {
		req.SessionID = must(l.consumer.Call(req)).(*kmsg.FetchResponse).SessionID
		req.Topics[0].Partitions = all[:1]
	} else {
		req.SessionEpoch = -1
	}
	if woken {
		req.MaxWaitMillis = 60_000
	}
	produce := kafkatest.Produce("t", 0, kafkatest.Plain("message"))
	b.ReportAllocs()
	for b.Loop() {
		if session {
			req.SessionEpoch++
		}
		all[0].FetchOffset = l.end
		correlation := must(l.consumer.Send(req))
		if woken {
			must(l.producer.Call(produce))
			l.end++
		}
		resp := &kmsg.FetchResponse{Version: req.Version}
		if err := l.consumer.Receive(correlation, resp); err != nil || resp.ErrorCode != 0 {
			b.Fatal(err, resp.ErrorCode)
		}
	}
}
