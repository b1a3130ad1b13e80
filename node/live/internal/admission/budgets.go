package admission

import (
	"cmp"
	"math/bits"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/peers"
)

const (
	// minQueueBytes lets a queue hold the largest batch beside others.
	minQueueBytes = 2 * model.MaxRequestBytes
	// minRequestBytes holds the largest request in any encoding, with its decoding overhead.
	minRequestBytes = 4 * model.MaxRequestBytes
	// memoryPerConnection of the memory limit allows one client connection, whose buffers and
	// goroutines take a fraction of that.
	memoryPerConnection = 128 << 10
	// memoryPerReserved of the memory limit allows one connection that has no client slot.
	memoryPerReserved = 1 << 20
	// minRecentBytes remain for the cache of recent messages when every other budget has its share.
	minRecentBytes = 4 << 20
	// minDescriptors is the smallest descriptor budget of storage, clients and the reserve.
	minDescriptors = 8
	// memoryPerBackgroundRead of the memory limit allows one read of scheduled messages and one redrive step.
	// Each holds 1 MiB, or one batch.
	memoryPerBackgroundRead = 64 << 20
)

// Budgets divide a node's memory and file descriptors among their uses. docs/reference/limits.md lists them.
type Budgets struct {
	RequestBytes, ResponseBytes, PacketBytes int64
	Core                                     core.Limits
	PushBytes                                int64 // of the messages that push workers hold
	FetchSessionBytes                        int64 // of Kafka's fetch sessions
	DecoderBytes                             int64 // of the cache of decompressed batches
	loginBytes                               int64 // see Control.Logins

	StorageFiles int
	ClientConns  int
	reserveConns int // incoming: peers, probes, and clients before their first request

	Streams int // open HTTP/2 requests of one client

	TooFewFiles bool // the smallest descriptor budgets exceed the limit
}

// Resources are the limits of a node, and the settings that affect how they are divided.
type Resources struct {
	Memory     int64 // 0 means unlimited
	OpenFiles  int   // 0 means the process's limit
	Peers      int
	StoreFiles int // descriptors of the object store; 0 without one
	PushFiles  int // connections to push endpoints
	TLS        bool
	Limits     core.Limits // zero fields are derived from Memory
}

// NewBudgets divides the resources.
func NewBudgets(cfg Resources) Budgets {
	// share is a fraction of the memory limit, within bounds.
	share := func(divisor, least, most int64) int64 {
		if cfg.Memory <= 0 {
			return most
		}
		return min(max(cfg.Memory/divisor, least), most)
	}
	b := Budgets{
		RequestBytes:  share(16, minRequestBytes, MaxRequestBytes),
		ResponseBytes: share(16, minQueueBytes, MaxResponseBytes),
		PacketBytes:   share(16, minQueueBytes, engine.MaxInboxPacketBytes),
		Streams:       int(share(8*StreamBytes, 1024, 1<<20)),
		PushBytes:     share(32, model.MaxRequestBytes, 256<<20),
		Core:          cfg.Limits,
	}
	b.FetchSessionBytes = share(64, 4<<20, 128<<20)
	b.DecoderBytes = share(16, minQueueBytes, 128<<20)
	b.loginBytes = share(128, 2<<20, 32<<20)
	l, most := &b.Core, core.Config{}.WithDefaults().Limits
	l.JournalQueueBytes = cmp.Or(l.JournalQueueBytes, int(share(16, minQueueBytes, int64(most.JournalQueueBytes))))
	l.SegmentQueueBytes = cmp.Or(l.SegmentQueueBytes, share(16, minQueueBytes, most.SegmentQueueBytes))
	// Recovery reads the journal since the last checkpoint into memory.
	l.CheckpointBytes = cmp.Or(l.CheckpointBytes, share(64, 4<<20, most.CheckpointBytes))
	l.AppendWindowBytes = cmp.Or(l.AppendWindowBytes, int(share(64, 4<<20, int64(most.AppendWindowBytes))))
	l.GroupBytes = cmp.Or(l.GroupBytes, int(share(32, 8<<20, int64(cmp.Or(l.StateBytes, most.StateBytes)/2))))
	l.NodeScheduleBytes = cmp.Or(l.NodeScheduleBytes, int(share(32, model.MaxRequestBytes, int64(most.NodeScheduleBytes))))
	l.TransferBytes = cmp.Or(l.TransferBytes, int(share(32, model.MaxRequestBytes, int64(most.TransferBytes))))
	l.BackgroundReads = cmp.Or(l.BackgroundReads, int(share(memoryPerBackgroundRead, 4, int64(most.BackgroundReads))))
	l.CompactionKeys = cmp.Or(l.CompactionKeys, compactionKeys(share(64, 4<<20, 64<<20)))
	// A leader needs up to 80 bytes for an ID, so they take at most a thirteenth of the memory.
	const memoryPerMessageID = 1 << 10
	l.NodeIDs = cmp.Or(l.NodeIDs, int(max(cfg.Memory, 0)/memoryPerMessageID), most.NodeIDs)

	files := cmp.Or(cfg.OpenFiles, osdisk.DescriptorLimit())
	// For the journal, locks, the listener, outgoing peer connections, DNS and the Go runtime.
	fixed := max(files/16, 24+(3+peers.RelayConnsPerPeer)*cfg.Peers) + cfg.PushFiles
	if cfg.StoreFiles > 0 {
		l.ObjectCacheBytes = cmp.Or(l.ObjectCacheBytes, int(share(16, minQueueBytes, int64(most.ObjectCacheBytes))))
		fixed += cfg.StoreFiles
	}
	if l.RecentBytes == 0 {
		// This cache makes up for the budgets of a small node that exceed their shares. Partly read batches add
		// a quarter to it.
		excess := max(b.RequestBytes-share(16, 0, MaxRequestBytes), 0)
		recent := max(share(8, 0, int64(most.RecentBytes))-excess, minQueueBytes)
		if cfg.Memory > 0 {
			recent = min(recent, (cfg.Memory-b.total(cfg))/5*4)
		}
		l.RecentBytes = int(max(recent, minRecentBytes))
	}
	b.reserveConns = max(min(files/8, int(share(memoryPerReserved, 256, 2048))), minDescriptors+3*cfg.Peers)
	rest := files - fixed - b.reserveConns
	b.TooFewFiles = rest < 2*minDescriptors
	b.StorageFiles = max(rest/8*3, minDescriptors)
	perConnection := int64(memoryPerConnection)
	if cfg.TLS {
		perConnection *= 3 // a stalled connection holds a batch of records in each direction
	}
	b.ClientConns = int(share(perConnection, minDescriptors, int64(max(rest-b.StorageFiles, minDescriptors))))
	return b
}

func (b *Budgets) conversionBytes() int64 { return b.RequestBytes / 2 }

// total returns the sum of all budgets for memory. They are rarely full together, which leaves room for the state of
// partitions and subscriptions, for connections and oversized batches, and for uncollected garbage.
func (b *Budgets) total(cfg Resources) int64 {
	const coordinators, compactionPasses, slotBytes, backgroundReadBytes = 4, 2, 16, 1 << 20
	l := &b.Core
	clients := b.RequestBytes + b.conversionBytes() + b.ResponseBytes + b.loginBytes + b.FetchSessionBytes +
		int64(b.Streams)*StreamBytes
	queues := b.PacketBytes + int64(l.JournalQueueBytes) + l.SegmentQueueBytes
	caches := b.DecoderBytes + int64(l.RecentBytes)/4*5
	keyTable := l.CompactionKeys / 3 * 4 * slotBytes
	background := l.NodeScheduleBytes + l.TransferBytes + l.BackgroundReads*backgroundReadBytes +
		compactionPasses*keyTable + coordinators*l.GroupBytes
	sum := clients + queues + caches + int64(background)
	if cfg.StoreFiles > 0 {
		sum += int64(l.ObjectCacheBytes)
	}
	if cfg.PushFiles > 0 {
		sum += b.PushBytes
	}
	return sum
}

// compactionKeys returns the keys that fit into a pass's memory. Its table has a power of two of 16-byte slots,
// of which it uses three quarters.
func compactionKeys(bytes int64) int {
	slots := 1 << (bits.Len64(uint64(bytes/16)) - 1)
	return slots / 4 * 3
}

// DescriptorCache is a disk.FS that can limit its descriptors, as osdisk.FS does.
type DescriptorCache interface {
	SetMaxOpenFiles(limit int)
	FileStats() osdisk.FileStats
}

// StreamBytes is the memory of an open HTTP/2 request apart from its messages: its stack, headers and buffers.
const StreamBytes = 32 << 10

// ReadMaxBytes is what the transport takes: a request of the allowed size is
// longer in JSON, where bytes are base64. The real limit is applied after decoding.
const ReadMaxBytes = model.MaxLargeRequestBytes/3*4 + 1<<20

// MaxRequestBytes bounds the requests of all calls inside together, those that are still
// coming too, so that memory is; what is beyond is refused, and comes again after a moment.
const MaxRequestBytes = 512 << 20
