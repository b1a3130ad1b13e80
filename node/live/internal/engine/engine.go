package engine

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/net/connectnet"
)

// Engine runs one node's shard. All methods are safe for concurrent use.
type Engine struct {
	*lifecycle
	loop    *loop
	network *connectnet.Net // set by Run

	cluster atomic.Pointer[string]    // see ClusterID
	usage   atomic.Pointer[DiskUsage] // see WatchDisk
}

// New returns an engine that queues events, with up to packetBytes of packets, until Run.
func New(id model.NodeID, h Host, packetBytes int64, log *slog.Logger) *Engine {
	e := &Engine{lifecycle: newLifecycle(id, log)}
	e.loop = newLoop(h, e.send, e.Fail)
	e.loop.packetLimit = packetBytes
	return e
}

// Run starts the shard, which sends its packets to network.
func (e *Engine) Run(network *connectnet.Net) {
	e.network = network
	go e.loop.run()
}

func (e *Engine) send(out outgoing, now bool) {
	switch {
	case out.heartbeat:
		e.network.SendHeartbeat(out.to, out.packet)
	case out.control:
		e.network.SendControl(out.to, out.packet, now)
	case now:
		e.network.SendNow(out.to, out.packet)
	default:
		e.network.Send(out.to, out.packet)
	}
}

// Deliver queues a peer's packet, or drops it if the queue is full.
func (e *Engine) Deliver(from model.NodeID, packet []byte) { e.loop.deliver(from, packet) }

// Event queues an event.
func (e *Engine) Event(ev core.Event) { e.loop.event(ev) }

// Inspect calls f between two steps and waits for it. It returns false if ctx or the engine ends
// first. In that case f may still run later, so the caller must not read what f writes.
func (e *Engine) Inspect(ctx context.Context, f func(*core.Shard)) bool {
	return e.loop.inspect(ctx, func() { f(e.loop.host.Shard()) })
}

// Stats describes the event loop.
type Stats struct {
	QueuedRequests, QueuedPacketBytes, PendingRequests int64
	Steps, DroppedPackets, LateHeartbeats              int64 // since the start
}

// Stats does not wait for the shard.
func (e *Engine) Stats() Stats {
	l := e.loop
	return Stats{l.requests.Load(), l.packetBytes.Load(), l.pending.Load(), l.steps.Load(), l.dropped.Load(),
		l.repeater.missed.Load()}
}

// KnownClusterID returns the last result of ClusterID, without waiting for the shard.
func (e *Engine) KnownClusterID() string {
	if id := e.cluster.Load(); id != nil {
		return *id
	}
	return ""
}

// ClusterID returns the cluster's id, or "" if the node has not joined one yet.
// It waits for the shard only until the id is known.
func (e *Engine) ClusterID(ctx context.Context) string {
	if e.cluster.Load() == nil {
		e.Inspect(ctx, func(shard *core.Shard) {
			if id, ok := shard.ClusterID(); ok {
				e.cluster.Store(new(model.FormatClusterID(id)))
			}
		})
	}
	return e.KnownClusterID()
}

// IsMember reports whether the catalog lists a peer at an address.
func (e *Engine) IsMember(ctx context.Context, peer model.NodeID, address string) bool {
	var listed atomic.Bool
	e.Inspect(ctx, func(shard *core.Shard) {
		listed.Store(slices.ContainsFunc(shard.Nodes(), func(m *model.Node) bool {
			return m.ID == peer && m.Address == address
		}))
	})
	return listed.Load()
}

// HandOver has others lead what this node leads, so that nobody misses it.
func (e *Engine) HandOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, core.HandOverTime)
	defer cancel()
	e.Event(core.Stopping{})
	look := time.NewTicker(5 * time.Millisecond)
	defer look.Stop()
	for over := false; ; {
		var nodes []*model.Node
		if !e.Inspect(ctx, func(s *core.Shard) { over, nodes = s.HandedOver(), slices.Clone(s.Nodes()) }) {
			return
		}
		for _, p := range nodes {
			over = over && e.network.Queued(p.ID) == 0 // answers of the last moment
		}
		if over {
			return
		}
		select {
		case <-look.C:
		case <-e.failed:
			return
		case <-ctx.Done():
			e.log.Warn("stopping before all leaderships were transferred", "waited", core.HandOverTime)
			return
		}
	}
}

// AwaitBackup follows HandOver. It waits until the groups that lose their quorum with this node are backed up.
func (e *Engine) AwaitBackup() {
	ctx, cancel := context.WithTimeout(context.Background(), core.FinalBackupTime)
	defer cancel()
	look := time.NewTicker(5 * time.Millisecond)
	defer look.Stop()
	var isFinal atomic.Bool
	var unsaved atomic.Int64
	inspect := func(s *core.Shard) {
		stats := s.Tier()
		isFinal.Store(!stats.AwaitsBackup)
		unsaved.Store(int64(stats.UnsavedPartitions))
	}
	for e.Inspect(ctx, inspect) && !isFinal.Load() && ctx.Err() == nil {
		<-look.C
	}
	switch {
	case unsaved.Load() > 0:
		e.log.Warn("stopping although the backup lacks messages; start the cluster again to save them",
			"partitions", unsaved.Load())
	case ctx.Err() != nil:
		e.log.Warn("stopping before the backup was confirmed", "waited", core.FinalBackupTime)
	}
}

// endPatience is how long a node that stops waits for its disk without a word.
const endPatience = 5 * time.Second

// Close ends the loop, waits for the disk and the goroutines of Go, and closes the host and store,
// which may be nil.
func (e *Engine) Close(store objectstore.Store) (err error) {
	told := time.AfterFunc(endPatience, func() {
		e.log.Warn("shutdown is waiting for the disk; if it has stalled, kill -9 loses no acknowledged data")
	})
	defer told.Stop()
	e.loop.closeLanes()
	if store != nil {
		_ = store.Close() // aborts requests; the next leader repeats them
	}
	e.loop.objects.Wait()
	if failure := e.loop.host.Close(); failure != nil && e.Failure() == nil {
		err = fmt.Errorf("close the data directory: %w", failure)
	}
	close(e.stopped)
	e.helpers.Wait()
	e.log.Info("node stopped")
	return err
}
