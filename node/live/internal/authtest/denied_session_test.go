package authtest

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

func TestDeniedTopicsOfAFetchCostNoCallEach(t *testing.T) {
	const topics, allowed = 100, 50
	var polls atomic.Int64
	c := startKafka(t, func(cfg *live.Config) {
		cfg.Intercept = func(req call.Client, handle func() (call.ClientResult, *model.Error),
		) (call.ClientResult, *model.Error) {
			if _, ok := req.(*call.LocatePartitions); ok {
				polls.Add(1)
			}
			return handle()
		}
	})
	alice := c.user("alice", "publish t", "consume t")
	check(t, alice.publish(10), success)
	req := &kmsg.FetchRequest{Version: 11, MinBytes: 1, MaxBytes: 1 << 20}
	for i := range topics {
		req.Topics = append(req.Topics, kafkatest.Fetch(fmt.Sprint("denied", i), 0).Topics...)
	}
	req.Topics[allowed].Topic = "t"
	resp := must(c.login(alice).Call(req)).(*kmsg.FetchResponse)
	for i, topic := range resp.Topics {
		p := topic.Partitions[0]
		isDenied := p.ErrorCode == int16(kafka.TopicAuthorizationFailed)
		if isDenied != (i != allowed) || isDenied != (len(p.RecordBatches) == 0) {
			t.Errorf("%s has code %d and %d bytes", topic.Topic, p.ErrorCode, len(p.RecordBatches))
		}
	}
	if len(resp.Topics) != topics || polls.Load() > 2 {
		t.Errorf("%d polls for %d topics", polls.Load(), len(resp.Topics))
	}
}
