package main

import (
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestAnIncompleteAnswerIsPrintedAndFails(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	kafkaAddresses := map[model.NodeID]string{}
	c := livetest.StartWith(t, 3, livetest.Options{Configure: func(cfg *live.Config) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		check(err)
		cfg.Kafka.Listener = listener
		kafkaAddresses[cfg.ID] = listener.Addr().String()
	}})
	s := shell{t, c.Addresses()[0]}
	s.ok("", "topic create t --partitions 3 --replicas 1") // one partition on each node
	s.ok("", "subscription create t/s")
	socket, err := net.Dial("tcp", kafkaAddresses["n1"])
	check(err)
	defer func() { _ = socket.Close() }()
	for partition := range int32(3) {
		s.ok("m\n", fmt.Sprint("pub t --partition ", partition))
		resp, err := (&kafkatest.Conn{Conn: socket}).Call(kafkatest.Commit("billing", "t", partition, 0))
		check(err)
		if code := resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatalf("the commit failed with code %d", code)
		}
	}
	// Each command, and a part of its answer.
	answers := map[string]string{
		"topic get t":          "PARTITION",
		"subscription get t/s": "CURSOR",
		"subscription list":    "t/s",
		"group get billing":    "OFFSET",
		"group list":           "billing",
		"cluster version":      "SUPPORTED",

		"topic get t --json":          `"partitions"`,
		"subscription get t/s --json": `"partitions"`,
		"group get billing --json":    `"partitions"`,
		"group list --json":           `"groups"`,
		"cluster version --json":      `"nodes"`,
	}
	s.ok("", "cluster wait")
	for line, want := range answers {
		s.ok("", line, want)
	}

	check(c.Kill("n3"))
	s.fails("cluster wait --within 2s", "no response from n3")
	t.Run("with a node down", func(t *testing.T) {
		for line, want := range answers {
			t.Run(line, func(t *testing.T) {
				t.Parallel()
				shell{t, s.server}.fails(line, want, "the answer is incomplete")
			})
		}
	})
	// These answers need nothing from n3.
	for _, line := range []string{"topic list", "subscription list --json", "node list"} {
		s.ok("", line)
	}
	s.await("cluster status", "NO QUORUM  t/", "UNKNOWN  1 subscription could not be checked",
		"UNKNOWN  1 consumer group could not be checked")
}
