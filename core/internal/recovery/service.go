package recovery

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
)

const (
	// Silence is how long a node must not have been heard before it can be declared lost.
	Silence = 5 * time.Second
	// pollEvery is the time between two looks at work that is waiting.
	pollEvery = 100 * time.Millisecond
	// warnEvery spaces the warnings about such work.
	warnEvery = 10 * time.Second

	// The new history starts beyond any term and index that the lost replicas can have reached. Catalog versions are
	// indexes, and manifests sort by them.
	lostTerms   = 1 << 20
	lostIndexes = 1 << 36
)

// Host is the node.
type Host interface {
	Now() model.Mono
	Uptime() time.Duration
	Self() model.NodeID
	Disk() model.DiskID
	// Catalog is nil until the node has joined a cluster.
	Catalog() model.Catalog
	// Heard returns the data directory of a node that was heard within Silence.
	Heard(n model.NodeID) (model.DiskID, bool)
	// Inspect sends a request to a node, which may be this one. Service.Answer may follow with the same id.
	Inspect(n model.NodeID, id uint64, req *call.InspectReplicas)
	// Propose sends a command to the metadata leader, and calls done later.
	Propose(command call.Request, done func(call.Response, *model.Error))
	// Groups lists the groups that have a replica here, by ID.
	Groups() []model.GroupID
	// Replica returns nil if the group has none here.
	Replica(g model.GroupID) Replica
	// Store returns nil if the node has no object store.
	Store() *tier.Service
	Warn(text string)
}

// Replica is a group's replica on the node.
type Replica interface {
	Raft() *replica.Replica
	// Host is the host of its machine.
	Host() group.Host
	// NewMachine returns another machine of its group, in the initial state.
	NewMachine() group.Machine
	// Files describes how a partition's segment files differ from its state, after an unfinished copy. If they do not
	// reach down to its end, emptiedAt is their start. Otherwise copying means that they reach beyond it.
	Files() (emptiedAt model.Offset, copying bool)
	// Busy reports whether a write of its log or of a snapshot is in progress.
	Busy() bool
	// Install stores the batches that a snapshot adds to a partition, and then installs it. state is its content.
	Install(snapshot *pb.Message, state group.Machine, batches [][]byte)
}

// Service is one node's part in recoveries.
type Service struct {
	host      Host
	next      model.Mono
	warnAt    model.Mono
	lastAsk   uint64
	lostDisks []model.DiskID

	operation *operation // nil unless this node serves a RecoverCluster
	metadata  *metadataTakeover
	takeovers map[model.GroupID]*takeover
}

// New returns a Service without work.
func New(h Host) *Service {
	return &Service{host: h, next: model.Never, takeovers: map[model.GroupID]*takeover{}}
}

// StateOf returns a catalog's record of recoveries, or zero if it has none.
func StateOf(c model.Catalog) call.RecoveryState {
	if s, ok := c.(interface{ Recovery() call.RecoveryState }); ok {
		return s.Recovery()
	}
	return call.RecoveryState{}
}

// IsLost reports whether a data directory was declared lost.
func (s *Service) IsLost(disk model.DiskID) bool { return slices.Contains(s.lostDisks, disk) }

// CatalogChanged must follow the start, and each change of the catalog.
func (s *Service) CatalogChanged() {
	state := StateOf(s.host.Catalog())
	// A replica of the metadata that is being rebuilt starts without any.
	if len(state.LostDisks) >= len(s.lostDisks) {
		s.lostDisks = state.LostDisks
	}
	if len(state.Losses) > 0 {
		s.pollSoon()
	}
}

func (s *Service) pollSoon() { s.next = min(s.next, s.host.Now().Add(pollEvery)) }

// Next is when Tick has something to do.
func (s *Service) Next() model.Mono { return s.next }

// Tick continues the work that is waiting.
func (s *Service) Tick() {
	if s.host.Now() < s.next {
		return
	}
	s.next = model.Never
	if s.metadata != nil {
		s.metadata.advance()
	}
	if s.operation != nil {
		s.operation.advance()
	}
	hasTakeovers := s.advanceTakeovers()
	if s.metadata != nil || s.operation != nil || hasTakeovers {
		s.pollSoon()
	}
}

// warnOfWait says why a recovery makes no progress, unless another such warning is recent.
func (s *Service) warnOfWait(text string) {
	if now := s.host.Now(); now >= s.warnAt {
		s.warnAt = now.Add(warnEvery)
		s.host.Warn(text)
	}
}

// isPending reports whether a loss's group has not finished its recovery.
func isPending(c model.Catalog, loss *call.Loss) bool {
	g, exists := c.Group(loss.Group)
	return exists && g.Change.ID == loss.Change
}
