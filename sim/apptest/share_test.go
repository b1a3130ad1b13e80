package apptest

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// A share consumer accepts one record and rejects another, which its subscription drops.
func TestAShareGroupIsChecked(t *testing.T) {
	for name, test := range map[string]struct {
		lastLimit string
		isChecked bool
	}{
		"the same limit again": {"3", true},
		"another limit":        {"4", false},
	} {
		t.Run(name, func(t *testing.T) {
			c := replayFaults(t, `fault "rebalance" for=1s`, Options{Nodes: 1, Kafka: true}, func(c *Cluster) {
				c.CreateTopic("in", 1)
				cfg := c.ClientConfig()
				socket, err := cfg.Dial(c.Context(), "tcp", KafkaBrokers(cfg)[0])
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = socket.Close() }()
				conn := kafkatest.Conn{Conn: socket}
				send := func(request kmsg.Request) kmsg.Response {
					response, err := conn.Call(request)
					if err != nil {
						t.Fatal(err)
					}
					return response
				}
				send(kafkatest.ConfigureGroup("g", "share.delivery.count.limit", "3"))
				joined := send(kafkatest.ShareJoin("g", "m", "in")).(*kmsg.ShareGroupHeartbeatResponse)
				topic := joined.Assignment.TopicPartitions[0].TopicID
				c.Publish("in", "", "lamp")
				c.Publish("in", "", "poison")
				send(kafkatest.ShareFetch("g", "m", topic, 0))
				if c.checkCommitted(c.Context(), "g", "in") == nil {
					t.Error("the wait for the group ends while it holds records")
				}
				send(kafkatest.ShareAcknowledge("g", "m", 1, topic, 0, 0, sharegroup.Accept, sharegroup.Reject))
				c.AwaitCommitted("g", "in")
				send(kafkatest.ConfigureGroup("g", "share.delivery.count.limit", test.lastLimit))
				c.StartFaults()
				time.Sleep(5 * time.Second)
			})
			judgedLoss := slices.ContainsFunc(c.verdicts.Verdicts, func(v checker.Verdict) bool {
				return v.Name == checker.LostMessage && v.Checked == 2
			})
			if judgedLoss != test.isChecked || (len(c.notChecked) == 0) != test.isChecked {
				t.Errorf("got %s, and not checked: %q", c.verdicts, c.notChecked)
			}
		})
	}
}
