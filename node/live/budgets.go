package live

import (
	"cmp"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/osdisk"
)

const (
	// minQueueBytes lets a queue hold the largest batch beside others.
	minQueueBytes = 2 * model.MaxRequestBytes
	// minRequestBytes holds the largest request in any encoding, with its decoding overhead.
	minRequestBytes = 4 * model.MaxRequestBytes
	// memoryPerConnection of the memory limit allows one client connection, whose buffers and
	// goroutines take a fraction of that.
	memoryPerConnection = 128 << 10
	// minDescriptors is the smallest descriptor budget of storage, clients and the reserve.
	minDescriptors = 8
	// relayConnsPerPeer limits concurrent relayed requests. Further ones wait.
	relayConnsPerPeer = 2
	// objectStoreDescriptors covers the requests that a node sends to the object store at a time.
	objectStoreDescriptors = 64
)

// budgets divide a node's memory and file descriptors among their uses. docs/reference/limits.md lists them.
type budgets struct {
	requestBytes, responseBytes, packetBytes int64
	core                                     core.Limits

	storageFiles int
	clientConns  int
	reserveConns int // incoming: peers, probes, and clients before their first request

	tooFewFiles bool // the smallest descriptor budgets exceed the limit
}

func newBudgets(cfg Config) budgets {
	// share is a fraction of the memory limit, within bounds.
	share := func(divisor, least, most int64) int64 {
		if cfg.Memory <= 0 {
			return most
		}
		return min(max(cfg.Memory/divisor, least), most)
	}
	// The shares add up to 7/16, or 9/16 with an object store. The rest is for copies made while decoding and
	// encoding, for the state of partitions and subscriptions, and for garbage between collections.
	b := budgets{
		requestBytes:  share(16, minRequestBytes, maxTakenBytes),
		responseBytes: share(16, minQueueBytes, maxAnswerBytes),
		packetBytes:   share(16, minQueueBytes, maxInboxPacketBytes),
		core:          cfg.Limits,
	}
	l, most := &b.core, core.Config{}.WithDefaults().Limits
	l.RecentBytes = cmp.Or(l.RecentBytes, int(share(8, minQueueBytes, int64(most.RecentBytes))))
	l.JournalQueueBytes = cmp.Or(l.JournalQueueBytes, int(share(16, minQueueBytes, int64(most.JournalQueueBytes))))
	l.SegmentQueueBytes = cmp.Or(l.SegmentQueueBytes, share(16, minQueueBytes, most.SegmentQueueBytes))
	// Recovery reads the journal since the last checkpoint into memory.
	l.CheckpointBytes = cmp.Or(l.CheckpointBytes, share(64, 4<<20, most.CheckpointBytes))

	files := cmp.Or(cfg.OpenFiles, osdisk.DescriptorLimit())
	// For the journal, locks, the listener, outgoing peer connections, DNS and the Go runtime.
	fixed := max(files/16, 24+(3+relayConnsPerPeer)*len(cfg.Peers))
	if cfg.ObjectStore != nil {
		l.ObjectCacheBytes = cmp.Or(l.ObjectCacheBytes, int(share(8, minQueueBytes, int64(most.ObjectCacheBytes))))
		fixed += cfg.ObjectStoreDescriptors()
	}
	b.reserveConns = max(min(files/8, 2048), minDescriptors+3*len(cfg.Peers))
	rest := files - fixed - b.reserveConns
	b.tooFewFiles = rest < 2*minDescriptors
	b.storageFiles = max(rest/8*3, minDescriptors)
	perConnection := int64(memoryPerConnection)
	if cfg.TLS != nil {
		perConnection *= 3 // a stalled connection holds a batch of records in each direction
	}
	b.clientConns = int(share(perConnection, minDescriptors, int64(max(rest-b.storageFiles, minDescriptors))))
	return b
}

// ObjectStoreDescriptors returns the number of file descriptors that the node reserves for
// ObjectStore. Open the store with this limit.
func (cfg Config) ObjectStoreDescriptors() int {
	return min(cmp.Or(cfg.OpenFiles, osdisk.DescriptorLimit())/4, objectStoreDescriptors)
}

// descriptorCache is a disk.FS that can limit its descriptors, as osdisk.FS does.
type descriptorCache interface {
	SetMaxOpenFiles(limit int)
	FileStats() osdisk.FileStats
}

// requestBudget counts the bytes of requests in progress.
type requestBudget struct {
	atomic.Int64
	limit int64
}

// smallRequestBytes is the size up to which a request may use the last eighth of the budget, so
// that bulk publishers cannot lock out pulls, acks and small publishes.
const smallRequestBytes = 64 << 10

// maxOverhead caps the charge for decoding a request, so that any valid request fits on an idle node.
func (b *requestBudget) maxOverhead() int64 { return max(0, min(b.limit/2, b.limit/8*7-readMaxBytes)) }

// take adds bytes, or releases them if negative, for a request that has size bytes so far.
// They count even if it returns errTakenFull.
func (b *requestBudget) take(bytes, size int64) error {
	limit := b.limit
	if size > smallRequestBytes {
		limit -= limit / 8
	}
	if b.Add(bytes) > limit && bytes > 0 {
		return errTakenFull
	}
	return nil
}
