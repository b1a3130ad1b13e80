// Package probe names the points in the core that are worth reaching: rare turns
// of which a test that never takes them proves nothing. A simulator counts them;
// in production nobody does.
//
// Duties: a point only says that it was passed. Nothing may depend on whether it
// is counted, and a point costs nothing but a comparison where it is not.
package probe

// Point is a place in the code, by what happens there.
type Point string

// Func counts; nil counts nothing.
type Func func(Point)

// Hit counts a point that is passed.
func (f Func) Hit(p Point) {
	if f != nil {
		f(p)
	}
}

// The log and its leader.
const (
	LeaderLostUncommitted  Point = "leader lost between append and commit"
	LeaderLostReads        Point = "leader lost with reads waiting for a quorum"
	ReadsWithoutQuorum     Point = "reads given up for want of a quorum"
	ReadAheadOfApply       Point = "read confirmed ahead of what is applied"
	TooMuchUncommitted     Point = "proposal refused, too much is uncommitted"
	VoteWaits              Point = "vote request waits for the disk"
	LeaderForgotten        Point = "silent leader forgotten"
	ClaimReleased          Point = "follower released from a claim that had ended"
	LinkCut                Point = "link found cut"
	LinkStalled            Point = "link found stalled"
	FollowerReminded       Point = "follower reminded of its leader"
	TailReplaced           Point = "durable tail of a log replaced"
	SnapshotSent           Point = "snapshot made for a replica that is behind"
	SnapshotInstalled      Point = "snapshot installed"
	SnapshotLost           Point = "snapshot on its way taken for lost"
	PiecesJoined           Point = "raft message joined from pieces"
	PieceRepeated          Point = "piece of a raft message sent again"
	OpenSegmentSkipped     Point = "open segment recovered without reading all of it"
	ClosedSegmentSkipped   Point = "closed segment recovered without opening it"
	SnapshotDecodedLater   Point = "a worker decodes a leader's snapshot"
	SnapshotBeforeChange   Point = "a group changes before the checkpoint has reached it"
	CheckpointDuringWrites Point = "checkpoint with log writes under way"
	MembersChanged         Point = "membership change applied"
	ReplicaNeeded          Point = "replica stays, others of its group are away"
	ReplicaOut             Point = "replica replaced that is out though it is named"
	JointLeftLate          Point = "joint membership left after a hand-over that failed"
	LeadershipHandedOver   Point = "leadership handed over"
	RecentForgotten        Point = "applied entries forgotten, all groups keep too much"
)

// Copies of segments.
const (
	CopyBegun         Point = "copy begun before a snapshot"
	CopyRedirected    Point = "copy goes on at another leader"
	CopyTriedAgain    Point = "copy tried again after silence"
	StoreEmptied      Point = "store emptied, the log begins later"
	StoreCaughtUp     Point = "store to be emptied had caught up"
	CheckpointWaits   Point = "checkpoint waits for a snapshot or an emptied store"
	DamageFound       Point = "damaged batch found in a segment"
	DamageRepaired    Point = "damaged batch repaired from another replica"
	DamageNotRepaired Point = "damaged batch that nobody can repair"
	ScrubPassed       Point = "scrub read over everything stored"
	AppendsHeldBack   Point = "appends held back, segments are behind"
)

// Nodes.
const (
	FormerLife      Point = "packet for a former life of its receiver"
	PacketDamaged   Point = "packet arrived damaged"
	OtherFolder     Point = "node comes back with another folder"
	TwoFolders      Point = "two folders under one name at a time"
	SetBackTold     Point = "node told that its folder is an old copy"
	SetBackHeard    Point = "node learns that its folder is an old copy"
	RemovalTold     Point = "node is told that it was removed"
	RemovalHeard    Point = "node learns that it was removed"
	ReplicaDropped  Point = "replica dropped as the catalog says"
	MetaBeginsAgain Point = "replica of meta begins again on its node"
	NodeJoins       Point = "node let join"
	ClockNotTrusted Point = "wall clock not trusted"
	DiskLow         Point = "disk nearly full"
	DiskRoom        Point = "disk has room again"
	DiskHangs       Point = "disk hangs, others are to lead"
	LeaderYields    Point = "leadership handed over with entries under way"
	BatchesRefused  Point = "replica refuses batches for lack of space"
	StoreTrimmed    Point = "segments deleted ahead of a snapshot"
	OthersDisksLow  Point = "publish refused for other replicas' disks"
)

// Partitions.
const (
	RetryRemembered     Point = "retry answered from memory"
	RetryWithRepeats    Point = "retry of a batch with repeated IDs"
	RepeatsRemoved      Point = "batch stored without its repeated IDs"
	BatchOfRepeats      Point = "batch has only repeated IDs"
	IDsForgotten        Point = "message IDs forgotten"
	IDsFull             Point = "message IDs at their limit"
	RetryAfterFailover  Point = "retry answered by a leader that did not append it"
	RetryJoins          Point = "retry joins the first attempt under way"
	SequenceTooOld      Point = "retry older than what is remembered"
	SequenceGap         Point = "sequence gap refused"
	BatchWaits          Point = "batch waits for its predecessor"
	BatchFollows        Point = "predecessor came, the batch follows"
	BatchWaitedInVain   Point = "predecessor did not come in time"
	EpochFenced         Point = "fenced epoch refused"
	StaleMap            Point = "batch split by an old number of partitions refused"
	TimeHeld            Point = "append time held where the clock went back"
	TimeUntrusted       Point = "append time without a trusted clock"
	ReadStored          Point = "read from segments"
	ReadParked          Point = "read waits for the next message"
	ReadOvertaken       Point = "log start passed a read under way"
	SegmentRolledBySize Point = "segment rolled by size"
	SegmentRolledByAge  Point = "segment rolled by age"
	Trimmed             Point = "segments trimmed"
)

// Gateways.
const (
	TriedAgain          Point = "call tried again after an unknown outcome"
	OutcomeUnknown      Point = "call given up with an unknown outcome"
	HintFollowed        Point = "hint to a leader followed"
	ReadNear            Point = "read from the replica here, whoever leads"
	NotForwarded        Point = "client sent on to a leader, not forwarded"
	RefusedAfterUnknown Point = "refusal after an unknown try is not passed on"
	NoLeader            Point = "no leader found in time"
	SplitAnew           Point = "publish split anew after partitions were added"
	PullReplayed        Point = "pull given again what it gave before"
	PullOvertaken       Point = "place in the subscription lost between grant and delivery"
	PullAnew            Point = "grant of a former coordinator asked for anew"
	PullSkips           Point = "pull told of messages that retention took"
	PullOverlapped      Point = "pull served that was sent ahead of the previous response"
	PullNearer          Point = "pull told which node leads all that it reads"
	GrantIncremental    Point = "grant lists only the changed partitions"
	ReportDeferred      Point = "watcher learns of a commit from its own replica"
	FollowerLate        Point = "watcher gets a report because its replica is late"
	WatchMoved          Point = "watched partition is not led by the node asked"
	WatchReplaced       Point = "watch session fails"
)

// Subscriptions.
const (
	SubscriptionExpired Point = "subscription expired"
	NackProposed        Point = "numbered nack replicated"
	StateFull           Point = "coordinator without room for acks ahead"
	MemberTaken         Point = "pull refused, a later process has the member's name"
	PartitionReleased   Point = "moving partition released by its owner"
	SeekAwaitsHandlers  Point = "key-ordered delivery waits for handlers after a seek"
)

// Upgrades.
const (
	UpgradePreparing  Point = "node prepares for an upgrade"
	UpgradeFinalizing Point = "metadata leader finalizes an upgrade"
	OlderNodeRejected Point = "node with an older release rejected"
)

// Tiered storage.
const (
	ObjectAdded    Point = "object added to a partition"
	ObjectsPaged   Point = "objects moved to a page"
	SegmentEvicted Point = "segment evicted"
	SegmentsMerged Point = "segment list merged"
	EvictedTrimmed Point = "evicted messages trimmed"
	ReadEvicted    Point = "read from the object store"
	SeekEvicted    Point = "time seek in the object store"
	AgeEstimated   Point = "message age estimated without the object store"
)

// Points are all of them.
func Points() []Point {
	return []Point{
		ObjectAdded, ObjectsPaged, SegmentEvicted, SegmentsMerged, EvictedTrimmed, ReadEvicted, SeekEvicted, AgeEstimated,
		LeaderLostUncommitted, LeaderLostReads, ReadsWithoutQuorum, ReadAheadOfApply,
		TooMuchUncommitted, VoteWaits, LeaderForgotten, TailReplaced, SnapshotSent, SnapshotInstalled,
		SnapshotLost, CheckpointDuringWrites, SnapshotBeforeChange, SnapshotDecodedLater, ClosedSegmentSkipped,
		MembersChanged, ReplicaNeeded, ReplicaOut, JointLeftLate, LeadershipHandedOver,
		ClaimReleased, FollowerReminded, LinkCut, LinkStalled, PiecesJoined, PieceRepeated, OpenSegmentSkipped,
		RecentForgotten, UpgradePreparing, UpgradeFinalizing, OlderNodeRejected,
		CopyBegun, CopyRedirected, CopyTriedAgain, StoreEmptied, StoreCaughtUp, CheckpointWaits, DamageFound, DamageRepaired,
		DamageNotRepaired, ScrubPassed, AppendsHeldBack,
		FormerLife, PacketDamaged, OtherFolder, TwoFolders, SetBackTold, SetBackHeard, RemovalTold, RemovalHeard,
		ReplicaDropped, MetaBeginsAgain,
		NodeJoins, ClockNotTrusted, DiskLow, DiskRoom, DiskHangs, LeaderYields, OthersDisksLow,
		BatchesRefused, StoreTrimmed,
		RetryRemembered, RetryAfterFailover, RetryJoins, SequenceTooOld, SequenceGap, BatchWaits, BatchFollows,
		RetryWithRepeats, RepeatsRemoved, BatchOfRepeats, IDsForgotten, IDsFull,
		BatchWaitedInVain, EpochFenced, StaleMap, TimeHeld, TimeUntrusted, ReadStored, ReadParked,
		ReadOvertaken, SegmentRolledBySize, SegmentRolledByAge, Trimmed,
		TriedAgain, OutcomeUnknown, HintFollowed, ReadNear, NotForwarded, RefusedAfterUnknown, NoLeader, SplitAnew,
		PullReplayed, PullOvertaken, PullAnew, PullSkips, PullNearer, PullOverlapped,
		GrantIncremental, ReportDeferred, FollowerLate, WatchMoved, WatchReplaced,
		SubscriptionExpired, NackProposed, StateFull,
		MemberTaken, PartitionReleased, SeekAwaitsHandlers,
	}
}
