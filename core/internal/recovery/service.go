package recovery

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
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
	// askAgainAfter is the time between two requests to a node that has not responded.
	askAgainAfter = 500 * time.Millisecond
	// warnEvery spaces the warnings about work that is waiting.
	warnEvery = 10 * time.Second

	// The new history starts beyond any term and index that the lost replicas can have reached. Catalog versions are
	// indexes, and manifests sort by them.
	lostTerms   = 1 << 20
	lostIndexes = 1 << 36
)

// Host is the node.
type Host interface {
	Now() model.Mono
	Wall() model.Wall
	Uptime() time.Duration
	Self() model.NodeID
	Disk() model.DiskID
	// Catalog is nil until the node has joined a cluster.
	Catalog() call.Catalog
	// NextGroup is the ID that the catalog's next partition gets.
	NextGroup() model.GroupID
	// Contact returns the evidence that a node runs, which may be this one. Its Disk is set if it was heard within
	// Silence.
	Contact(n model.NodeID) call.Contact
	// Peers lists the other nodes that this one knows of, members or not.
	Peers() []model.NodeID
	// Connect makes this node try to reach another, and returns for how long it has been trying.
	Connect(n model.Node) time.Duration
	// Ask sends a request to another node. Service.Answer may follow with the same id.
	Ask(n model.NodeID, id uint64, req call.Request)
	// Propose sends a command to the metadata leader, and calls done later.
	Propose(command call.Request, done func(call.Response, *model.Error))
	// UseVersion allows data of a cluster version in the node's directory and packets, if its release supports that.
	UseVersion(v compat.Version) bool
	// Groups lists the groups that have a replica here, by ID.
	Groups() []model.GroupID
	// Replica returns nil if the group has none here.
	Replica(g model.GroupID) Replica
	// Damaged lists the offsets that the replicas here are known to be unable to read.
	Damaged() []call.DamagedRange
	// Verify starts reading the files of a replica here, unless that is recent. It reports whether the reading and the
	// first attempts at repair have ended.
	Verify(g model.GroupID) bool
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
	NewMachine() Machine
	// Files describes how a partition's segment files differ from its state, after an unfinished copy. If they do not
	// reach down to its end, emptiedAt is their start. Otherwise copying means that they reach beyond it.
	Files() (emptiedAt model.Offset, copying bool)
	// Busy reports whether a write of its log or of a snapshot is in progress.
	Busy() bool
	// Install stores the batches that a snapshot adds to a partition, and then installs it. state is its content.
	Install(snapshot *pb.Message, state group.Machine, batches [][]byte)
}

// Machine is the state machine of a group.
type Machine interface {
	group.Machine
	// BackupState encodes what the object store keeps of the group.
	BackupState() []byte
}

// Service is one node's part in recoveries.
type Service struct {
	host      Host
	next      model.Mono
	warnAt    model.Mono
	lastAsk   uint64
	lostDisks []model.DiskID
	// firstGroupAfter has, for each lost disk, a group ID from which all groups were created after its declaration.
	firstGroupAfter map[model.DiskID]model.GroupID

	operation *operation         // nil unless this node serves a request
	startup   *startupRequest    // nil unless one is open
	shown     *call.RecoveryPlan // the last plan that an operator got through this node, or nil
	takeovers map[model.GroupID]*takeover
}

// New returns a Service without work.
func New(h Host) *Service {
	return &Service{
		host:            h,
		next:            model.Never,
		firstGroupAfter: map[model.DiskID]model.GroupID{},
		takeovers:       map[model.GroupID]*takeover{},
	}
}

// StateOf returns a catalog's record of recoveries. The catalog may be nil.
func StateOf(c call.Catalog) call.RecoveryState {
	if c == nil {
		return call.RecoveryState{}
	}
	return c.Recovery()
}

// IsBetween reports whether a recovery of the metadata lies between two versions of the catalog.
func IsBetween(earlier, later uint64) bool { return later > earlier+lostIndexes/2 }

// IsLost reports whether a data directory was declared lost.
func (s *Service) IsLost(disk model.DiskID) bool { return slices.Contains(s.lostDisks, disk) }

// CatalogChanged must follow the start, and each change of the catalog.
func (s *Service) CatalogChanged() {
	state := StateOf(s.host.Catalog())
	// A replica of the metadata that is being rebuilt starts without any.
	if len(state.LostDisks) >= len(s.lostDisks) {
		s.lostDisks = state.LostDisks
	}
	s.noteLostDisks()
	if len(state.Losses) > 0 {
		s.pollSoon()
	}
}

func (s *Service) pollNow() { s.next = s.host.Now() }

func (s *Service) pollSoon() { s.next = min(s.next, s.host.Now().Add(pollEvery)) }

// Next is when Tick has something to do.
func (s *Service) Next() model.Mono { return s.next }

// Tick continues the work that is waiting.
func (s *Service) Tick() {
	if s.host.Now() < s.next {
		return
	}
	s.next = model.Never
	s.advanceStartup()
	if s.operation != nil {
		s.operation.advance()
	}
	hasTakeovers := s.advanceTakeovers()
	if s.startup != nil || s.operation != nil || hasTakeovers {
		s.pollSoon()
	}
}

// Answer takes the response to Host.Ask.
func (s *Service) Answer(id uint64, resp call.Response, err *model.Error) {
	if s.operation != nil {
		s.operation.take(id, resp, err)
	}
}

// ask returns the ID of the request.
func (s *Service) ask(n model.NodeID, req call.Request) uint64 {
	s.lastAsk++
	s.host.Ask(n, s.lastAsk, req)
	return s.lastAsk
}

// warnOfWait says why a recovery makes no progress, unless another such warning is recent.
func (s *Service) warnOfWait(text string) {
	if now := s.host.Now(); now >= s.warnAt {
		s.warnAt = now.Add(warnEvery)
		s.host.Warn(text)
	}
}

// isPending reports whether a loss's group has not finished its recovery.
func isPending(c call.Catalog, loss *call.Loss) bool {
	g, exists := c.Group(loss.Group)
	return exists && g.Change.ID == loss.Change
}

// unavailable is the error for a state that passes by itself. Clients repeat the request.
func unavailable(format string, args ...any) *model.Error {
	err := model.Errorf(model.Unavailable, format, args...)
	err.RetryAfter = askAgainAfter
	return err
}

// blocked is the error for a state that an operator must end. A request from the node's start waits for that.
func blocked(format string, args ...any) *model.Error {
	err := refused(format, args...)
	err.RetryAfter = askAgainAfter
	return err
}

// refused is the error for a request that is wrong.
func refused(format string, args ...any) *model.Error {
	return model.Errorf(model.FailedPrecondition, format, args...)
}
