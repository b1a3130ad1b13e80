//go:build integration

package kafkaclients

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// expectLog compares the values of a topic with one partition.
func (c *cluster) expectLog(topic, want string) {
	c.t.Helper()
	check(c.t, c.franz().ProduceSync(c.context(), &kgo.Record{Topic: topic, Value: []byte("end")}).FirstErr())
	ends := c.endOffsets(topic)
	var values []string
	for _, r := range c.consume(topic, int(ends[topic][0].Offset)) {
		values = append(values, string(r.Value))
	}
	if got := strings.Join(values, " "); got != want+" end" {
		c.t.Errorf("the log is %q, want %q", got, want+" end")
	}
}

// roles returns the leader and the followers of a topic with one partition.
func (c *cluster) roles(topic string) (leader *harness.Node, followers []*harness.Node) {
	for leader == nil {
		followers = nil
		for _, n := range c.Nodes {
			if leader == nil && len(c.LedBy(c.context(), topic, n.ID)) > 0 {
				leader = n
			} else {
				followers = append(followers, n)
			}
		}
	}
	return leader, followers
}

// forEachProducer runs a test with each idempotent producer, on its own cluster with a topic t.
func forEachProducer(t *testing.T, test func(*cluster, *remote)) {
	t.Parallel()
	for name, startProducer := range idempotentProducers {
		t.Run(name, func(t *testing.T) {
			c := start(t, false)
			c.createTopic("t", 1)
			test(c, startProducer(c))
		})
	}
}

func TestIntegrationQuorumLossStoresEachRecordOnce(t *testing.T) { forEachProducer(t, loseQuorum) }

func loseQuorum(c *cluster, p *remote) {
	p.send("t", 0)
	p.acknowledged(0)
	_, followers := c.roles("t")
	for _, n := range followers {
		n.Pause()
	}
	for i := 1; i <= 7; i++ {
		p.send("t", i)
		time.Sleep(time.Second)
	}
	for _, n := range followers {
		n.Resume()
	}
	for i := 1; i <= 7; i++ {
		p.acknowledged(i)
	}
	c.expectLog("t", "0 1 2 3 4 5 6 7")
}

func TestIntegrationFrozenNodeDropsAbandonedRequests(t *testing.T) {
	c := start(t, false)
	c.createTopic("t", 1)
	p := startPython(t, c.bootstrap(), librdkafka, "", settings{"max.in.flight": 1, "socket.timeout.ms": 3000,
		"request.timeout.ms": 3000, "topic.metadata.refresh.interval.ms": 1000})
	p.send("t", 1)
	p.acknowledged(1)
	leader, _ := c.roles("t")
	leader.Pause()
	for _, value := range []int{2, 3} {
		p.send("t", value)
		p.acknowledged(value)
	}
	leader.Resume()
	check(t, c.AwaitWhole(c.context(), stepTimeout, nil))
	time.Sleep(2 * time.Second) // the time in which the node would forward the request
	c.expectLog("t", "1 2 3")
}

func TestIntegrationProducerOutlivesItsTopic(t *testing.T) { forEachProducer(t, outliveTopic) }

func outliveTopic(c *cluster, p *remote) {
	admin := kadm.NewClient(c.franz())
	for round, sendsMeanwhile := range []bool{false, true} {
		before, meanwhile, after := fmt.Sprint("before", round), fmt.Sprint("meanwhile", round), fmt.Sprint("after", round)
		p.send("t", before)
		p.acknowledged(before)
		must(admin.DeleteTopic(c.context(), "t"))
		if sendsMeanwhile {
			p.send("t", meanwhile)
			time.Sleep(time.Second)
		}
		c.createTopic("t", 1)
		want := after
		// A client may give up on a topic that does not exist.
		if sendsMeanwhile && strings.HasPrefix(p.outcome(meanwhile), "ok") {
			want = meanwhile + " " + after
		}
		p.send("t", after)
		p.acknowledged(after)
		c.expectLog("t", want)
	}
}
