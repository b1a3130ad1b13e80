package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// The code in compacted*.go is the chaos scenario for compacted topics. Leaders are killed, and a node loses its disk.

const (
	topic        = "state"
	payloadBytes = 100
	patience     = 10 * time.Minute
	// slackBytes is what a node's segment files may take without any live data.
	slackBytes = 64 << 10
)

// compactedRun is the scenario's state.
type compactedRun struct {
	*harness.Stage
	cluster *harness.Cluster
	client  *client.Client
	full    bool
	latest  []uint32 // by key: 1 + the number of its last update; 0: none, or a deletion
}

// runCompacted publishes updates of keys under faults and checks the state, also after a restore. If keys is 0,
// every update has its own key, and it measures one compaction instead.
func runCompacted(ctx context.Context, s *harness.Stage, nodes, updates, keys int) (err error) {
	if updates < 100 || keys < 0 {
		return errors.New("-messages must be at least 100, and -keys must not be negative")
	}
	r := &compactedRun{Stage: s, full: updates >= 100_000}
	if keys == 0 {
		return r.measure(ctx, nodes, updates)
	}
	r.latest = make([]uint32, keys)
	store := "file://" + filepath.Join(s.Dir, "objects")
	if r.cluster, err = s.NewCluster(nodes, "--object-store", store); err != nil {
		return err
	}
	cleanup := &tapedeckv1.Cleanup{TombstoneRetention: durationpb.New(time.Second)}
	return sequence(ctx, r.connect,
		func(ctx context.Context) error { return r.create(ctx, 4, cleanup) },
		func(ctx context.Context) error { return r.publish(ctx, updates, true) },
		r.compactAll, r.compare, r.checkDisk,
		func(ctx context.Context) error { return r.restore(ctx, store) },
		r.compare)
}

func sequence(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *compactedRun) connect(ctx context.Context) (err error) {
	if err := r.cluster.Launch(ctx); err != nil {
		return err
	}
	if r.client, err = client.New(client.Config{Addresses: r.cluster.Addresses(), CallTimeout: time.Minute}); err == nil {
		r.Defer(r.client.Close)
	}
	return err
}

func (r *compactedRun) create(ctx context.Context, partitions uint32, cleanup *tapedeckv1.Cleanup) error {
	cleanup.Policy = tapedeckv1.CleanupPolicy_CLEANUP_POLICY_COMPACT
	_, err := r.client.CreateTopic(ctx,
		&tapedeckv1.CreateTopicRequest{Name: topic, Partitions: partitions, Cleanup: cleanup})
	return err
}

// publish sends updates of random keys, of which every twentieth is a deletion, or else one for each key.
func (r *compactedRun) publish(ctx context.Context, updates int, faults bool) error {
	began := time.Now()
	p, err := r.client.NewProducer(ctx, topic)
	if err != nil {
		return err
	}
	var failed atomic.Pointer[error]
	done := func(_ client.Result, err error) {
		if err != nil {
			failed.Store(&err)
		}
	}
	for i := 0; i < updates && err == nil; i++ {
		key, m := i, &client.Message{Payload: make([]byte, payloadBytes)}
		if faults {
			key = r.RNG.IntN(len(r.latest))
		}
		m.Key, r.latest[key] = fmt.Appendf(nil, "%010d", key), uint32(i+1)
		if binary.BigEndian.PutUint32(m.Payload, uint32(i+1)); faults && r.RNG.IntN(20) == 0 {
			m.Payload, r.latest[key] = nil, 0
			m.Attributes = map[string]string{batch.TombstoneAttribute: batch.TombstoneValue}
		}
		if err = p.PublishAsync(ctx, m, done); err == nil && faults && i > 0 && i%(updates/5) == 0 {
			err = r.fault(ctx, i/(updates/5))
		}
	}
	if err = errors.Join(err, p.Close(ctx)); failed.Load() != nil {
		return *failed.Load()
	}
	r.Say("published %d updates in %v", updates, time.Since(began).Round(time.Second))
	return err
}

// fault kills a leader of the topic or of its chunks. The third one also loses its disk.
func (r *compactedRun) fault(ctx context.Context, number int) error {
	name := []string{model.ChunkTopicName(topic), topic}[number%2]
	leads := func(n *harness.Node) bool { return r.cluster.LedBy(ctx, name, n.ID) != nil }
	n := r.cluster.Nodes[max(0, slices.IndexFunc(r.cluster.Nodes, leads))]
	if n.Kill(); number == 3 {
		r.Say("killed %s and deleted its data", n.ID)
		return errors.Join(n.Wipe(), n.Start(ctx), r.cluster.AwaitWhole(ctx, patience, nil))
	}
	r.Say("killed %s", n.ID)
	return n.Start(ctx)
}

func (r *compactedRun) partitions(ctx context.Context) ([]*tapedeckv1.PartitionInfo, error) {
	t, err := r.client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
	return t.GetPartitions(), err
}

// compactAll sets lags that make every message due, and waits for the result.
func (r *compactedRun) compactAll(ctx context.Context) error {
	began := time.Now()
	_, err := r.client.UpdateTopic(ctx, &tapedeckv1.UpdateTopicRequest{Topic: topic,
		Cleanup: &tapedeckv1.Cleanup{MinCompactionLag: durationpb.New(0), MaxCompactionLag: durationpb.New(time.Second)}})
	if err != nil {
		return err
	}
	err = r.cluster.Await(ctx, patience, func(ctx context.Context) error {
		harness.Sleep(ctx, 200*time.Millisecond)
		partitions, err := r.partitions(ctx)
		for _, p := range partitions {
			if p.GetCompaction() == nil || p.GetCompaction().GetCompactedEnd() < p.GetHighWatermark() {
				return fmt.Errorf("a partition is not compacted: %v", p)
			}
		}
		return err
	})
	r.Say("compacted in %v", time.Since(began).Round(100*time.Millisecond))
	return err
}

// compare reads the topic as a new reader. Each live key must have exactly its last update.
func (r *compactedRun) compare(ctx context.Context) error {
	partitions, err := r.partitions(ctx)
	got, read := make([]uint32, len(r.latest)), 0
	for i, p := range partitions {
		for next := p.GetLogStart(); next < p.GetHighWatermark() && err == nil; {
			var page *client.FetchResult
			page, err = r.client.Fetch(ctx, client.FetchRequest{Topic: topic, Partition: uint32(i), Offset: next})
			if err != nil {
				return err
			}
			for _, m := range page.Messages {
				key, _ := strconv.Atoi(string(m.Key))
				if got[key] != 0 {
					return fmt.Errorf("key %d has two messages after compaction", key)
				}
				if len(m.Payload) > 0 {
					got[key] = binary.BigEndian.Uint32(m.Payload)
				}
			}
			next, read = page.Next, read+len(page.Messages)
		}
	}
	for key, want := range r.latest {
		if err == nil && got[key] != want {
			return fmt.Errorf("key %d has update %d, want %d", key, got[key], want)
		}
	}
	if err == nil {
		r.Say("a new reader has the model's state after %d messages", read)
	}
	return err
}

// checkDisk waits until each node's segments, and the store, take at most three times the live keys and payloads.
func (r *compactedRun) checkDisk(ctx context.Context) error {
	keys := len(slices.DeleteFunc(slices.Clone(r.latest), func(u uint32) bool { return u == 0 }))
	live := int64(keys * (10 + payloadBytes))
	dirs := []string{filepath.Join(r.Dir, "objects")}
	for _, n := range r.cluster.Nodes {
		if r.full { // a node deletes files at its next checkpoint, which can take a minute
			dirs = append(dirs, filepath.Join(n.Data, "segments"))
		}
	}
	var ratios []string
	err := r.cluster.Await(ctx, patience, func(ctx context.Context) error {
		harness.Sleep(ctx, 200*time.Millisecond)
		ratios = nil
		for _, dir := range dirs {
			size := sizeOf(dir)
			if ratios = append(ratios, fmt.Sprintf("%.2f", float64(size)/float64(live))); size > 3*live+slackBytes {
				return fmt.Errorf("%s has %d bytes for %d bytes of live data", dir, size, live)
			}
		}
		return nil
	})
	r.Say("the store and any checked nodes take %v times the live data of %d bytes", ratios, live)
	return err
}

// sizeOf ignores the files that are deleted meanwhile.
func sizeOf(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			if info, err := d.Info(); err == nil {
				size += info.Size()
			}
		}
		return nil
	})
	return size
}

// restore loses all nodes, and restores the backup in new ones.
func (r *compactedRun) restore(ctx context.Context, store string) error {
	for _, n := range r.cluster.Nodes {
		n.Kill()
	}
	for _, n := range r.cluster.Nodes {
		if err := n.Wipe(); err != nil {
			return err
		}
	}
	if err := r.connect(ctx); err != nil {
		return err
	}
	_, err := r.cluster.CLI().Run(ctx, "restore --from "+store, "")
	return err
}
