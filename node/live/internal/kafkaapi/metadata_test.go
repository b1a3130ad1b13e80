package kafkaapi_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

func (c conn) metadata(topics ...string) *kmsg.MetadataResponse {
	return call[*kmsg.MetadataResponse](c, kafkatest.Metadata(topics...))
}

// brokerAt returns the ID of the broker with an address, or 0.
func (c conn) brokerAt(address string) int32 {
	for _, b := range c.metadata().Brokers {
		if fmt.Sprintf("%s:%d", b.Host, b.Port) == address {
			return b.NodeID
		}
	}
	return 0
}

func TestBrokersFollowTheirListeners(t *testing.T) {
	var off atomic.Bool
	c := start(t, 3, func(cfg *live.Config) {
		if off.Load() {
			_ = cfg.Kafka.Listener.Close()
			cfg.Kafka.Listener = nil
		}
	})
	id := c.brokerAt(c.addresses["n3"])
	equal(t, "restart", c.Restart("n3"), nil)
	eventually(t, "the broker has its new port and its old ID", func() bool { return c.brokerAt(c.addresses["n3"]) == id })

	off.Store(true)
	equal(t, "restart", c.Restart("n3"), nil)
	eventually(t, "no partition names the broker", func() bool {
		m := c.metadata("t")
		return len(m.Brokers) == 2 && !slices.ContainsFunc(m.Topics[0].Partitions,
			func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader == id || len(p.Replicas) != 2 })
	})
}

// franz-go retries after a reset, but fails its records if a connection ends normally before its first response.
func TestAnIsolatedNodeResetsConnections(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		t.Run(fmt.Sprint("tls=", encrypted), func(t *testing.T) {
			c := startWith(t, 3, encrypted)
			equal(t, "kill", errors.Join(c.Kill("n2"), c.Kill("n3")), nil)
			_, err := c.dial("n1").Call(&kmsg.OffsetFetchRequest{Group: "g"})
			if !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("got %v, want a reset", err)
			}
		})
	}
}

func TestAnIsolatedNodeSendsMetadataAndDisconnects(t *testing.T) {
	c := start(t, 3)
	equal(t, "kill", errors.Join(c.Kill("n2"), c.Kill("n3")), nil)
	eventually(t, "the node ends the connection", func() bool {
		fresh := c.dial("n1")
		equal(t, "topics", topicCodes(fresh.metadata("t")), "t:0:3")
		_, err := fresh.Call(&kmsg.ApiVersionsRequest{})
		return err != nil
	})
}

func TestAnIsolatedNodeNamesTheOthersAsCoordinators(t *testing.T) {
	c := start(t, 3)
	others := []int32{c.brokerAt(c.addresses["n2"]), c.brokerAt(c.addresses["n3"])}
	slices.Sort(others)
	equal(t, "kill", errors.Join(c.Kill("n2"), c.Kill("n3")), nil)
	find := func() int32 {
		return call[*kmsg.FindCoordinatorResponse](c.conn, &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}).NodeID
	}
	eventually(t, "the node names both others", func() bool {
		named := []int32{find(), find()}
		slices.Sort(named)
		return slices.Equal(named, others)
	})
}

func topicCodes(m *kmsg.MetadataResponse) string {
	var all []string
	for _, t := range m.Topics {
		all = append(all, fmt.Sprintf("%s:%d:%d", *t.Topic, t.ErrorCode, len(t.Partitions)))
	}
	return strings.Join(all, " ")
}

func TestMetadataHidesScheduledMessages(t *testing.T) {
	c := start(t, 1)
	must(c.native.Schedule(t.Context(), "t", client.ScheduledMessage{Message: &client.Message{}, Delay: time.Hour}))
	equal(t, "topics", len(c.metadata().Topics), 1)
}

func TestMissingTopics(t *testing.T) {
	for autoCreate, want := range map[bool]string{false: "t:0:3 new:3:0 a/b:17:0", true: "new:0:1 t:0:3 a/b:17:0"} {
		t.Run(fmt.Sprint(autoCreate), func(t *testing.T) {
			c := start(t, 1, func(cfg *live.Config) { cfg.Kafka.AutoCreateTopics = autoCreate })
			equal(t, "name:code:partitions", topicCodes(c.metadata("new", "t", "a/b", "new")), want)
			req := kafkatest.Metadata("other")
			req.AllowAutoTopicCreation = false
			equal(t, "without consent", topicCodes(call[*kmsg.MetadataResponse](c.conn, req)), "other:3:0")
		})
	}
}

func TestUnsupportedRequests(t *testing.T) {
	c := start(t, 1)
	var resp kmsg.ApiVersionsResponse
	equal(t, "error", c.Receive(must(c.Send(&kmsg.ApiVersionsRequest{Version: 6})), &resp), nil)
	equal(t, "a newer ApiVersions", resp.ErrorCode, int16(kafka.UnsupportedVersion))
	for _, key := range []kmsg.Key{kmsg.EndTxn, kmsg.StreamsGroupHeartbeat, kmsg.AlterClientQuotas} {
		if slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key.Int16() }) {
			t.Errorf("%s is advertised", key.Name())
		}
		if _, err := c.dial("n1").Call(key.Request()); err == nil {
			t.Errorf("%s got a response", key.Name())
		}
	}
	metrics := must(c.native.Metrics(t.Context(), c.Addresses()[0]))
	if !strings.Contains(metrics, `reason="invalid"} 3`) || !strings.Contains(metrics, `api="ApiVersions"`) {
		t.Error("the requests were not counted")
	}
}
