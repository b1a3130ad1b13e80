package apptest_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func TestKafkaRecordsSurviveACrash(t *testing.T) {
	apptest.Run(t, apptest.Options{Kafka: true}, func(t *testing.T, c *apptest.Cluster) {
		cfg := c.ClientConfig()
		must(c.Client().CreateTopic(c.Context(), &tapedeckv1.CreateTopicRequest{Name: "t"}))
		call := func(node int, req kmsg.Request) kmsg.Response {
			conn := kafkatest.Conn{Conn: must(cfg.Dial(c.Context(), "tcp", apptest.KafkaBrokers(cfg)[node]))}
			defer func() { _ = conn.Close() }()
			return must(conn.Call(req))
		}
		call(0, kafkatest.Produce("t", 0, kafkatest.Plain("a", "b")))
		call(0, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}}}})
		c.Crash("n1")
		p := call(1, kafkatest.Fetch("t", 1)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		records := must(kafkatest.Records(p.RecordBatches))
		if len(records) != 1 || fmt.Sprintf("%d %s", p.LogStartOffset, records[0].Value) != "1 b" {
			t.Errorf("got %+v", p)
		}
	})
}

// franz-go fails its records if a connection ends normally before its first response.
func TestANodeThatStopsResetsNewKafkaConnections(t *testing.T) {
	apptest.Run(t, apptest.Options{Kafka: true}, func(t *testing.T, c *apptest.Cluster) {
		cfg := c.ClientConfig()
		for i, stop := range []func(string){c.Crash, c.Stop} {
			dial := func(request kmsg.Request) kafkatest.Conn {
				conn := kafkatest.Conn{Conn: must(cfg.Dial(c.Context(), "tcp", apptest.KafkaBrokers(cfg)[i]))}
				must(conn.Call(request))
				return conn
			}
			fresh, used := dial(&kmsg.ApiVersionsRequest{}), dial(&kmsg.MetadataRequest{})
			stop(fmt.Sprint("n", i+1))
			if _, err := fresh.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("a new connection got %v, want a reset", err)
			}
			if _, err := used.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("a connection with a response got %v, want its end", err)
			}
			c.Heal()
		}
	})
}

// franz-go retries only after an os.SyscallError, so the in-memory network must report a reset as TCP does.
func TestKafkaClientsSeeTheResetOfAnIsolatedNode(t *testing.T) {
	apptest.Run(t, apptest.Options{Kafka: true}, func(t *testing.T, c *apptest.Cluster) {
		cfg := c.ClientConfig()
		c.Crash("n2")
		c.Crash("n3")
		time.Sleep(10 * time.Second)
		conn := kafkatest.Conn{Conn: must(cfg.Dial(c.Context(), "tcp", apptest.KafkaBrokers(cfg)[0]))}
		defer func() { _ = conn.Close() }()
		_, err := conn.Call(&kmsg.OffsetFetchRequest{Group: "g"})
		_, isSyscallError := errors.AsType[*os.SyscallError](err)
		if !isSyscallError || !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("got %v, want a reset", err)
		}
	})
}

// kafka-go's DialLeader sends nothing, or only ApiVersions, until the first write.
func TestAKafkaClientThatNeedsNoLoginMayIdle(t *testing.T) {
	apptest.Run(t, apptest.Options{Nodes: 1, Kafka: true}, func(t *testing.T, c *apptest.Cluster) {
		cfg := c.ClientConfig()
		must(c.Client().CreateTopic(c.Context(), &tapedeckv1.CreateTopicRequest{Name: "t", Replicas: 1}))
		conn := kafkatest.Conn{Conn: must(cfg.Dial(c.Context(), "tcp", apptest.KafkaBrokers(cfg)[0]))}
		defer func() { _ = conn.Close() }()
		for _, req := range []kmsg.Request{&kmsg.ApiVersionsRequest{}, kafkatest.Produce("t", 0, kafkatest.Plain("a"))} {
			time.Sleep(35 * time.Second)
			if _, err := conn.Call(req); err != nil {
				t.Fatalf("%T: %v", req, err)
			}
		}
	})
}
