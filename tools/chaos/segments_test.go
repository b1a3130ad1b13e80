//go:build integration

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// damageTest is a cluster with two topics of a few segments each.
type damageTest struct {
	*testing.T
	c *harness.Cluster
}

const (
	damageMessages     = 12
	damageMessageBytes = 8 << 10
)

var damageTopics = []string{"first", "second"}

func (t damageTest) ok(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startDamageTest(parent *testing.T, nodes int, flags ...string) damageTest {
	s := harness.New("../../bin/tapedeck", parent.TempDir(), uint64(time.Now().UnixNano()))
	parent.Cleanup(s.Close)
	flags = append(flags, "--segment-age", "1s", "--scrub-interval", "1s", "--scrub-rate", "1MiB")
	c, err := s.NewCluster(nodes, flags...)
	t := damageTest{parent, c}
	t.ok(err)
	t.ok(c.Start(t.Context()))
	for _, topic := range damageTopics {
		t.ok(c.CLI().RunAll(t.Context(), fmt.Sprintf("topic create %s --partitions 1 --replicas %d", topic, nodes)))
		t.ok(t.publish(t.Context(), topic, damageMessages, damageMessageBytes, 0))
	}
	t.oldest(c.Nodes[0], 0) // the next messages go to other files
	for _, topic := range damageTopics {
		t.ok(t.publish(t.Context(), topic, damageMessages, damageMessageBytes, 0))
	}
	t.ok(c.AwaitWhole(t.Context(), time.Minute, nil))
	return t
}

// publish sends each message in a batch of its own, small enough to be stored in the journal.
func (t damageTest) publish(ctx context.Context, topic string, count, size int, pause time.Duration) error {
	p, err := t.c.Nodes[0].Client.NewProducer(ctx, topic)
	if err != nil {
		return err
	}
	for i := 0; i < count && err == nil && harness.Sleep(ctx, pause); i++ {
		_, err = p.Publish(ctx, &client.Message{Payload: bytes.Repeat([]byte{byte(i)}, size)})
	}
	return errors.Join(err, p.Close(ctx))
}

// oldest returns a topic's first closed segment on a node, and its content.
func (t damageTest) oldest(n *harness.Node, topic int) (file string, content []byte) {
	t.Helper()
	t.ok(t.c.Await(t.Context(), time.Minute, func(context.Context) (err error) {
		files, err := filepath.Glob(filepath.Join(n.Data, "segments", "*", strings.Repeat("0", 20)+".segment"))
		if err != nil || len(files) < len(damageTopics) {
			return errors.Join(errors.New("no segment is closed"), err)
		}
		file = files[topic]
		content, err = os.ReadFile(file)
		return err
	}))
	return file, content
}

// expectRepair waits for a file's content, and requires that the node has reported the damage.
func (t damageTest) expectRepair(n *harness.Node, file string, content []byte) {
	t.Helper()
	t.ok(t.c.Await(t.Context(), time.Minute, func(context.Context) error {
		if !segmentBegins(file, content) {
			return fmt.Errorf("%s is not repaired", file)
		}
		return nil
	}))
	name, err := filepath.Rel(n.Data, file)
	t.ok(err)
	log, err := os.ReadFile(filepath.Join(t.c.Dir, n.ID+".log"))
	t.ok(err)
	found, err := counter(t.Context(), n, fmt.Sprintf("tapedeck_segment_damaged_total{node=%q}", n.ID))
	t.ok(err)
	if found == 0 || !bytes.Contains(log, []byte(name+" is corrupt")) {
		t.Fatalf("%s counts %v damaged ranges; its log must name %s:\n%s", n.ID, found, name, log)
	}
}

func TestIntegrationSegmentDamage(parent *testing.T) {
	parent.Parallel()
	t := startDamageTest(parent, 3)
	t.repairsWhileRunning()
	t.repairsAfterRestart()
	t.scansBehindBusyPartition()
	t.ok(t.c.Dead())
}

func TestIntegrationSegmentRepairFromObjectStore(parent *testing.T) {
	parent.Parallel()
	t := startDamageTest(parent, 1, "--object-store", "file://"+parent.TempDir())
	n := t.c.Nodes[0]
	t.ok(t.c.Await(t.Context(), time.Minute, func(ctx context.Context) error {
		got, err := n.Client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: damageTopics[0]})
		if err == nil && got.GetPartitions()[0].GetTiering().GetTieredBytes() == 0 {
			err = errors.New("nothing is uploaded")
		}
		return err
	}))
	file, content := t.oldest(n, 0)
	t.ok(os.Remove(file))
	t.expectRepair(n, file, content)
}

// repairsWhileRunning damages each topic on two nodes at once, in four ways.
func (t damageTest) repairsWhileRunning() {
	var expectations []func()
	for i, fault := range segmentFaults {
		n := t.c.Nodes[i%3]
		file, content := t.oldest(n, i/2)
		t.ok(fault.apply(file, content))
		expectations = append(expectations, func() { t.expectRepair(n, file, content) })
	}
	for _, expect := range expectations {
		expect()
	}
}

// repairsAfterRestart damages another topic on each of two stopped nodes.
func (t damageTest) repairsAfterRestart() {
	for _, n := range t.c.Nodes { // damage has started one on each; without it the journal would restore the files
		t.ok(t.c.Await(t.Context(), time.Minute, func(context.Context) error {
			_, err := os.Stat(filepath.Join(n.Data, "MANIFEST"))
			return err
		}))
	}
	t.c.Stop()
	var expectations []func()
	for i, n := range t.c.Nodes[:2] {
		file, content := t.oldest(n, i)
		t.ok(os.Truncate(file, int64(len(content)/2)))
		// It reads only what a checkpoint covers, so this also shows that the journal cannot restore the file.
		if out, err := harness.NewCLI(t.c.Bin).Run(t.Context(), "verify --data "+n.Data, ""); err == nil {
			t.Fatalf("the offline check misses the damage: %s", out)
		}
		expectations = append(expectations, func() { t.expectRepair(n, file, content) })
	}
	t.ok(t.c.Launch(t.Context()))
	for _, expect := range expectations {
		expect()
	}
	for _, topic := range damageTopics {
		t.ok(t.c.Await(t.Context(), time.Minute, func(ctx context.Context) error {
			got, err := t.c.Nodes[0].Client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
			if err == nil && got.GetDurability().GetAtRisk() {
				err = fmt.Errorf("topic %s is still at risk", topic)
			}
			return err
		}))
	}
}

// scansBehindBusyPartition deletes a file of the second topic while the first grows faster than the scrub reads.
func (t damageTest) scansBehindBusyPartition() {
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		if err := t.publish(ctx, damageTopics[0], 1<<20, 56<<10, 15*time.Millisecond); ctx.Err() == nil {
			t.Errorf("the writer has stopped: %v", err)
		}
	})
	n := t.c.Nodes[2]
	busy, _ := t.oldest(n, 0)
	t.ok(t.c.Await(ctx, time.Minute, func(context.Context) error {
		if harness.FolderBytes(filepath.Dir(busy)) < 1<<20 {
			return errors.New("the first topic does not grow")
		}
		return nil
	}))
	file, content := t.oldest(n, 1)
	t.ok(os.Remove(file))
	t.expectRepair(n, file, content)
}
