package kafkaapi_test

import (
	"context"
	"reflect"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	core "github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

func (c conn) describe(topic string) kmsg.MetadataResponseTopic {
	req := kafkatest.Metadata(topic)
	req.Version = 13
	return call[*kmsg.MetadataResponse](c, req).Topics[0]
}

// recreate replaces the topic t with one that has two records.
func (c *cluster) recreate() {
	admin := c.dial("n1")
	call[*kmsg.DeleteTopicsResponse](admin, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}})
	must(c.native.CreateTopic(c.t.Context(), &tapedeckv1.CreateTopicRequest{Name: "t", Partitions: 1, Replicas: 1}))
	admin.produce(kafkatest.Produce("t", 0, kafkatest.Plain("new0", "new1")), kafka.None, 0)
}

func firstError(v reflect.Value) kafka.Code {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		if v.Len() > 0 {
			return firstError(v.Index(0))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.Name == "ErrorCode" && value.Int() != 0 {
				return kafka.Code(value.Int())
			}
			if code := firstError(value); code != kafka.None {
				return code
			}
		}
	default:
	}
	return kafka.None
}

// The node has cached the old ID's name, so only the gateway's check keeps these requests from the new topic.
func TestAnOldIDDoesNotReachARecreatedTopic(t *testing.T) {
	c := start(t, 1)
	requests := kafkatest.ByID(c.describe("t").TopicID, "g")
	for name, req := range requests {
		if name != "DeleteTopics" {
			equal(t, name, firstError(reflect.ValueOf(must(c.Call(req)))), kafka.None)
		}
	}
	c.recreate()
	must(c.Call(kafkatest.Commit("g", "t", 0, 2)))
	for name, req := range requests {
		resp := must(c.Call(req))
		if offsets, ok := resp.(*kmsg.OffsetFetchResponse); ok {
			equal(t, name, offsets.Groups[0].Topics[0].Partitions[0].Offset, -1)
			continue
		}
		equal(t, name, firstError(reflect.ValueOf(resp)), kafka.UnknownTopicID)
	}
	equal(t, "records", values(c.fetch(kafkatest.Fetch("t", 0))[0]), "0=new0 1=new1")
}

func TestDeleteByIDSparesASuccessor(t *testing.T) {
	var before atomic.Pointer[func()]
	c := start(t, 1, func(cfg *live.Config) {
		cfg.InterceptContext = func(_ context.Context, c core.Client, handle func() (core.ClientResult, *model.Error),
		) (core.ClientResult, *model.Error) {
			if _, changes := c.(*core.Admin); changes {
				if act := before.Swap(nil); act != nil {
					(*act)()
				}
			}
			return handle()
		}
	})
	remove := kafkatest.ByID(c.describe("t").TopicID, "g")["DeleteTopics"]
	before.Store(new(c.recreate))
	equal(t, "code", firstError(reflect.ValueOf(must(c.Call(remove)))), kafka.UnknownTopicID)
	equal(t, "records", values(c.fetch(kafkatest.Fetch("t", 0))[0]), "0=new0 1=new1")
}

func TestLeaderEpochsRevealARecreatedTopic(t *testing.T) {
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("old")), kafka.None, 0)
	old := c.describe("t").Partitions[0].LeaderEpoch
	fetch := kafkatest.Fetch("t", 0)
	fetch.Topics[0].Partitions[0].CurrentLeaderEpoch = old
	var batch kmsg.RecordBatch
	equal(t, "decoding", batch.ReadFrom(c.fetch(fetch)[0].RecordBatches), nil)
	equal(t, "the batch's epoch", batch.PartitionLeaderEpoch, old)
	end := func(epoch int32) int64 {
		resp := call[*kmsg.OffsetForLeaderEpochResponse](c.conn, kafkatest.EpochEnd("t", epoch))
		return resp.Topics[0].Partitions[0].EndOffset
	}
	equal(t, "the end of the current epoch", end(old), 1)

	c.recreate()
	current := c.describe("t").Partitions[0].LeaderEpoch
	equal(t, "a fetch with the old epoch", c.fetch(fetch)[0].ErrorCode, int16(kafka.FencedLeaderEpoch))
	equal(t, "the ends of the old, new, unset and next epoch", [4]int64{end(old), end(current), end(0), end(current + 1)},
		[4]int64{0, 2, 2, -1})
}

func TestAProduceWithoutItsIDEndsTheConnection(t *testing.T) {
	if resp, err := start(t, 1).Call(kafkatest.ByID([16]byte{}, "g")["Produce"]); err == nil {
		t.Errorf("got the response %+v", resp)
	}
}
