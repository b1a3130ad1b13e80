package apptest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func TestCoordinatorChange(t *testing.T) {
	const faults = `fault "coordinator change" at=0s for=8s`
	replayFaults(t, faults, Options{Kafka: true}, func(c *Cluster) {
		coordinator := func() string {
			cluster, _ := c.admin.GetCluster(c.ctx)
			return coordinatorOf(cluster.GetGroups(), "g")
		}
		before := coordinator()
		c.StartFaults()
		time.Sleep(time.Second)
		if logged := c.log.faults(); len(logged) > 0 {
			c.t.Errorf("without a join, the log has %v", logged)
		}
		c.GoWithConfig(func(ctx context.Context, cfg client.Config) error {
			m := &idleMember{cfg: cfg, group: "g", subscription: groupSubscription{assignors: []string{"range"}}}
			m.join(ctx)
			return nil
		})
		time.Sleep(coordinatorOutage - 100*time.Millisecond)
		isCrash := func(e event) bool { return strings.HasPrefix(e.text, "coordinator change: "+before) }
		if !slices.ContainsFunc(c.log.faults(), isCrash) {
			c.t.Errorf("the coordinator %s was not crashed: %v", before, c.log.faults())
		}
		if after := coordinator(); after == before {
			c.t.Errorf("%s is still the coordinator", after)
		}
	})
}

// A frozen node accepts a request, and must drop it if the client has given up when the node resumes.
func TestFrozenNodeDropsAbandonedRequests(t *testing.T) {
	const faults = `fault "frozen node" at=0s for=3s target=n1`
	replayFaults(t, faults, Options{Kafka: true, Nodes: 1}, func(c *Cluster) {
		c.CreateTopic("t", 1)
		cfg := c.ClientConfig()
		c.StartFaults()
		time.Sleep(time.Second)
		for _, value := range []string{"abandoned", "awaited"} {
			socket, err := cfg.Dial(c.ctx, "tcp", KafkaBrokers(cfg)[0])
			if err != nil {
				c.t.Fatalf("the frozen node accepts no connection: %v", err)
			}
			conn := kafkatest.Conn{Conn: socket}
			request := kafkatest.Produce("t", 0, kafkatest.Plain(value))
			if value == "abandoned" {
				_, err = conn.Send(request)
			} else {
				_, err = conn.Call(request)
			}
			if err != nil {
				c.t.Fatalf("produce: %v", err)
			}
			_ = socket.Close()
		}
		page, err := c.admin.Fetch(c.ctx, client.FetchRequest{Topic: "t"})
		if err != nil {
			c.t.Fatalf("fetch: %v", err)
		}
		var log []string
		for _, m := range page.Messages {
			log = append(log, string(m.Payload))
		}
		if fmt.Sprint(log) != "[awaited]" {
			c.t.Errorf("the log is %v", log)
		}
	})
}

func TestForgottenProducer(t *testing.T) {
	const faults = `fault "forgotten producer" at=0s for=8s`
	replayFaults(t, faults, Options{Kafka: true}, func(c *Cluster) {
		c.CreateTopic("t", 1)
		cfg := c.ClientConfig()
		socket, err := cfg.Dial(c.ctx, "tcp", KafkaBrokers(cfg)[0])
		if err != nil {
			c.t.Fatal(err)
		}
		conn := kafkatest.Conn{Conn: socket}
		issued, err := conn.Call(&kmsg.InitProducerIDRequest{})
		if err != nil {
			c.t.Fatal(err)
		}
		produce := func(sequence int32, code kafka.Code, offset int64) {
			header := kmsg.RecordBatch{ProducerID: issued.(*kmsg.InitProducerIDResponse).ProducerID, FirstSequence: sequence}
			records := kafkatest.Batch(header, nil, kmsg.Record{Value: fmt.Append(nil, sequence)})
			response, err := conn.Call(kafkatest.Produce("t", 0, records))
			if err != nil {
				c.t.Fatal(err)
			}
			got := response.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			if kafka.Code(got.ErrorCode) != code || got.BaseOffset != offset {
				c.t.Errorf("sequence %d got code %d and offset %d", sequence, got.ErrorCode, got.BaseOffset)
			}
		}
		produce(0, kafka.None, 0)
		c.StartFaults()
		time.Sleep(time.Second)
		produce(0, kafka.None, 0)
		if logged := c.log.faults(); len(logged) > 0 {
			c.t.Errorf("without a new batch, the log has %v", logged)
		}
		produce(1, kafka.NotEnoughReplicas, -1)
		produce(1, kafka.None, 1)
		produce(0, kafka.None, 0)
		produce(2, kafka.None, 2)
		if logged := c.log.faults(); len(logged) != 1 {
			c.t.Errorf("the log has %v", logged)
		}
	})
}

func TestPartitionOfAnUnusedClientIsNotLogged(t *testing.T) {
	const faults = `fault "client partition" at=0s for=3s target=client1`
	replayFaults(t, faults, Options{Nodes: 1}, func(c *Cluster) {
		cl := c.Client()
		c.StartFaults()
		time.Sleep(time.Second)
		if logged := c.log.faults(); len(logged) > 0 {
			c.t.Errorf("before the client's first call, the log has %v", logged)
		}
		_, _ = cl.ListTopics(c.ctx) // it waits out the partition, or fails
		if logged := c.log.faults(); len(logged) != 1 {
			c.t.Errorf("after the call, the log has %v", logged)
		}
	})
}
