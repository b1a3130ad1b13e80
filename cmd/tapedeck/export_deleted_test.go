package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// deletingNode is a node with a Kafka listener, through which alone records can be deleted, and an object store.
type deletingNode struct {
	shell
	cluster    *livetest.Cluster
	dir, kafka string
}

func startDeletingNode(t *testing.T) *deletingNode {
	t.Parallel()
	n, store := &deletingNode{}, t.TempDir()
	n.cluster = livetest.StartWith(t, 1, livetest.Options{Configure: func(cfg *live.Config) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		noError(t, err)
		cfg.Kafka.Listener, n.kafka = listener, listener.Addr().String()
		cfg.ObjectStore, err = filestore.Open(store, 8)
		noError(t, err)
		n.dir = cfg.FS.(interface{ Dir() string }).Dir()
	}})
	n.shell = shell{t, n.cluster.Addresses()[0]}
	return n
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *deletingNode) deleteRecords(topic string, before int64) {
	n.t.Helper()
	socket, err := net.Dial("tcp", n.kafka)
	noError(n.t, err)
	defer func() { _ = socket.Close() }()
	resp, err := (&kafkatest.Conn{Conn: socket}).Call(&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: before}}}}})
	noError(n.t, err)
	if p := resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]; p.LowWatermark != before {
		n.t.Fatalf("DeleteRecords returned %+v", p)
	}
}

// expectExport compares the offsets of a complete export of a topic with one partition.
func expectExport(t *testing.T, topic, want, dir string, flags ...string) {
	t.Helper()
	out, _ := export(t, 0, dir, append(flags, "--topic", topic)...)
	var offsets []uint64
	for _, m := range parseExport(t, out)[topic+"/0"] {
		offsets = append(offsets, m.Offset)
	}
	if got := fmt.Sprint(offsets); got != want {
		t.Errorf("%s: exported the offsets %s, want %s", topic, got, want)
	}
}

func TestExportLeavesOutDeletedRecords(t *testing.T) {
	n := startDeletingNode(t)
	for _, topic := range []string{"part", "all"} {
		n.ok("", "topic create "+topic+" --replicas 1")
		n.ok("0\n1\n2\n", "pub "+topic)
		n.ok("3\n4\n5\n", "pub "+topic)
	}
	noError(t, n.cluster.Stop("n1"))
	missedDeletion := t.TempDir()
	noError(t, os.CopyFS(missedDeletion, os.DirFS(n.dir)))
	noError(t, n.cluster.Restart("n1"))
	n.deleteRecords("all", 6)
	n.deleteRecords("part", 4)
	noError(t, n.cluster.Kill("n1")) // the last deletion may not be recorded as committed

	expectExport(t, "part", "[4 5]", n.dir)
	expectExport(t, "all", "[]", n.dir)
	expectExport(t, "part", "[4 5]", missedDeletion, "--data", n.dir)
}

func TestExportLeavesOutDeletedRecordsOfACompactedTopic(t *testing.T) {
	for before, want := range map[int64]string{3: "[5 6 7 8 9]", 9: "[9]"} {
		t.Run(fmt.Sprint(before), func(t *testing.T) {
			n := startDeletingNode(t)
			n.compact()
			n.ok("", "topic update c --max-compaction-lag 0")
			n.ok("x=1\ny=1\n", "pub c --key-separator =")
			noError(t, n.cluster.Stop("n1"))
			missedDeletion := t.TempDir()
			noError(t, os.CopyFS(missedDeletion, os.DirFS(n.dir)))
			noError(t, n.cluster.Restart("n1"))
			n.deleteRecords("c", before)
			noError(t, n.cluster.Stop("n1"))

			expectExport(t, "c", want, n.dir)
			expectExport(t, "c", want, missedDeletion, "--data", n.dir)
		})
	}
}

func TestExportLeavesOutDeletedRecordsThatWereEvicted(t *testing.T) {
	n := startDeletingNode(t)
	n.ok("", "topic create t --replicas 1 --local-retention 1s")
	n.ok("0\n1\n2\n", "pub t")
	deadline := time.Now().Add(time.Minute)
	for tick := time.Tick(50 * time.Millisecond); time.Now().Before(deadline); <-tick {
		if strings.Contains(n.ok("", "topic get t --json"), `"localStart":"3"`) {
			break
		}
	}
	n.deleteRecords("t", 2)
	noError(t, n.cluster.Stop("n1"))
	var report strings.Builder
	run(t.Context(), []string{"export", "--data", n.dir}, &cli.Stdio{Out: io.Discard, Err: &report})
	// Evicted messages stay on disk until the next checkpoint.
	wasOnDisk := strings.Contains(report.String(), "exported 1 message;")
	if !wasOnDisk {
		expectText(t, report.String(), "offsets 2 to 2 are not exported")
	}
}
