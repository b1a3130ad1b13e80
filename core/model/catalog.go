package model

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Catalog is the cluster's map as meta has applied it on this node: topics,
// subscriptions, groups and where their replicas are. What it returns is
// read-only and valid until the next step.
type Catalog interface {
	// Version is meta's applied index. A request made with a newer version than
	// a node has applied is answered STALE_MAP there.
	Version() uint64
	Topic(name string) (*Topic, bool)
	TopicByID(id TopicID) (*Topic, bool)
	// Subscription is addressed as "topic/name".
	Subscription(ref string) (*Subscription, bool)
	SubscriptionByID(id SubscriptionID) (*Subscription, bool)
	Group(id GroupID) (*Group, bool)
	// Producer is the latest epoch given to an id that was opened.
	Producer(id ProducerID) (Epoch, bool)
	Topics() []*Topic               // by name
	Subscriptions() []*Subscription // by reference
	Groups() []*Group               // by id
	Nodes() []*Node                 // by name
	Brokers() []Broker              // by id

	// DefinitionsVersion moves with every change except the opening of a producer. A cache of topics,
	// subscriptions, groups or nodes stays valid while it is the same.
	DefinitionsVersion() uint64
	// GroupCount is len(Groups()), without making the catalog copy that list for its next change.
	GroupCount() int
	// SubscriptionsOf returns a topic's subscriptions by reference.
	SubscriptionsOf(t *Topic) []*Subscription
	SubscriptionByAlias(alias string) (*Subscription, bool)
	// CountDeadLetterSources returns the number of subscriptions that name a topic for their dead letters.
	CountDeadLetterSources(topic string) int
	// ProducerName says which name and principal an ID was issued for, unless the name is forgotten.
	ProducerName(id ProducerID) (name, owner string, issued bool)
	// ProducerToRenew returns the named producer that a publish with the given ID should renew, if any.
	ProducerToRenew(id ProducerID) (ProducerID, bool)
	Tiering() Tiering
	Reconciler() Reconciler

	// GroupConfig returns an empty configuration for a Kafka group without one.
	GroupConfig(name string) GroupConfig
	// ConfiguredGroups returns the sorted names that have a configuration.
	ConfiguredGroups() []string
	// ShareGroups returns the sorted names that have a subscription. They are valid until the catalog changes.
	ShareGroups() []string
	// ShareSubscriptions returns those of a share group by reference.
	ShareSubscriptions(group string) []*Subscription
}

// Topic is a topic's definition.
type Topic struct {
	ID         TopicID
	Name       string
	Owner      string
	Settings   TopicSettings
	MapVersion uint32    // partition-count version, from 1; raised by adding partitions
	Partitions []GroupID // by partition number
	Created    Wall
	KeyHash    KeyHash

	Labels                Labels
	Token                 uint64        // of the exclusive request that created it
	SubscriptionRetention time.Duration // the longest Retention of its subscriptions
	Detached              bool          // deleted, and kept under another name for its remaining subscriptions

	Cleanup Cleanup
	// KafkaConfig has the configuration that Kafka clients have set, so that it reads back. The core never interprets it.
	KafkaConfig Labels

	// RestoredEnds has, for a staging topic, the end of its log after each restore. Later offsets were reused.
	RestoredEnds []Offset
	// WasDeadLetterTopic is set once a subscription has stopped sending its dead letters here. They may still wait.
	WasDeadLetterTopic bool
}

// KeyHash is the function by which a topic maps keys to partitions. It never changes.
type KeyHash uint8

// Values of KeyHash.
const (
	XXH64   KeyHash = iota // topics created before cluster version 8
	Murmur2                // as the default partitioner of Kafka's Java client
)

// Name returns the name that the manual uses.
func (h KeyHash) Name() string {
	if h == Murmur2 {
		return "murmur2"
	}
	return "xxh64"
}

// Retention returns how long the topic keeps messages, for itself or for a subscription.
func (t *Topic) Retention() time.Duration {
	if t.Cleanup.Policy == CleanupCompact {
		return RetentionForever
	}
	return max(cmp.Or(t.Settings.RetentionTime, DefaultRetention), t.SubscriptionRetention)
}

// CheckAttached returns an error if the topic is detached and so takes no new messages or subscriptions.
func (t *Topic) CheckAttached() *Error {
	if !t.Detached {
		return nil
	}
	return Errorf(FailedPrecondition, "topic %q was deleted and remains only for its existing subscriptions", t.Name)
}

// TopicSettings are what CreateTopic and UpdateTopic set.
type TopicSettings struct {
	Replicas           uint32        // 1, 3 or 5
	RetentionTime      time.Duration // 0: DefaultRetention
	RetentionBytes     uint64        // per partition; 0: unbounded
	LocalRetentionTime time.Duration
	MaxMessageBytes    uint32        // 0: MaxMessageBytes
	TimestampType      TimestampType // 0: CreateTime
	IDWindow           time.Duration // 0: DefaultIDWindow
}

// RetentionForever is the retention time of a topic whose messages never expire by age.
const RetentionForever time.Duration = math.MaxInt64

// NoLocalRetention removes a topic's local retention time in a request. It needs cluster version 4.
const NoLocalRetention time.Duration = math.MinInt64

// Mode is a subscription's way to share messages out.
type Mode uint8

// Modes.
const (
	ModeOrdered Mode = 0
	ModeShared  Mode = 1
)

// StartKind is where a subscription begins, or a seek goes.
type StartKind uint8

// Kinds of start.
const (
	StartEarliest StartKind = 0
	StartLatest   StartKind = 1
	StartTime     StartKind = 2
	StartOffsets  StartKind = 3 // seek only
	StartSnapshot StartKind = 4 // seek only

	// The first message whose event time, or append time if it has none, is at least Start.Time.
	StartEventTime StartKind = 5
	// Only for call.LocatePartitions: the first message with at least a Kafka timestamp, or with the highest.
	StartTimestamp    StartKind = 6
	StartMaxTimestamp StartKind = 7
)

// Start is a requested place to begin.
type Start struct {
	Kind StartKind
	Time Wall // with StartTime and StartEventTime
}

// SubscriptionSettings are what CreateSubscription and UpdateSubscription set.
// Zero durations mean the defaults.
type SubscriptionSettings struct {
	Mode               Mode
	KeyOrdered         bool
	AckDeadline        time.Duration
	SessionTimeout     time.Duration
	MaxAttempts        uint32 // 0: without end
	DeadLetterTopic    string
	MinBackoff         time.Duration
	MaxBackoff         time.Duration
	MaxInFlightMember  uint32 // messages; 0: the default
	MaxInFlight        uint32
	Filter             string
	ExpireWhenUnusedIn time.Duration // 0: never
	Push               Push

	// These need cluster version 6.
	CircuitBreaker Toggle
	StuckAfter     time.Duration // 0: DefaultStuckAfter
	// ExactlyOnce is Pub/Sub's exactly-once delivery. It admits only pulls with call.Buffered.
	ExactlyOnce Toggle
	// ShareGroup is the Kafka share group that uses the subscription, and Automatic says that the group has created it.
	// Only call.BindShareGroup names them in a request.
	ShareGroup string
	Automatic  Toggle

	// These need cluster version 7. PubSubName becomes the Alias, and DeclaredGroup the ShareGroup.
	PubSubName    string
	DeclaredGroup string
	// MaxBacklogWait is how long a message may wait before that is an alarm. 0: the diagnosis's own times apply.
	MaxBacklogWait time.Duration

	// PushContentType describes the payloads that push posts as they are. It needs cluster version 8.
	PushContentType string
}

// Toggle is a setting that is on or off. In a request, 0 leaves it as it is. Off is stored as 0.
type Toggle uint8

// Values of a Toggle.
const (
	On  Toggle = 1
	Off Toggle = 2
)

// String returns "on" or "off".
func (t Toggle) String() string {
	if t == On {
		return "on"
	}
	return "off"
}

// DefaultStuckAfter is how long a handler may run before the diagnosis calls it hung.
const DefaultStuckAfter = 5 * time.Minute

// In changes of a subscription 0 leaves a setting as it is; these take it away.
const (
	Unlimited    uint32        = math.MaxUint32 // a limit, or the attempts and with them the dead-letter topic
	NeverExpires time.Duration = math.MaxInt64
)

// Subscription is a subscription's definition; its cursors live at its coordinator.
type Subscription struct {
	ID          SubscriptionID
	Topic       TopicID
	TopicName   string
	Name        string
	Start       Start
	StartsAt    []Offset // resolved at creation, by partition; later partitions start at 0
	Settings    SubscriptionSettings
	Coordinator GroupID
	Created     Wall
	Changed     uint64 // catalog version of its creation, or of the last change or creation that found it there

	Labels    Labels
	Token     uint64        // of the exclusive request that created it
	Alias     string        // an optional second name, unique in the cluster
	Retention time.Duration // the topic's retention time is at least this long
	// DetachedTopic is the current name of its topic if that is detached. TopicName is then the
	// former name, which another topic may have taken.
	DetachedTopic string
	// PushChanged is the catalog version of the last change of Settings.Push, from cluster version 6 on. Backups keep
	// it, so a recovery can tell whether a survivor's URL and secret are current.
	PushChanged uint64
}

// Ref is how clients address it: "topic/name".
func (s *Subscription) Ref() string { return s.TopicName + "/" + s.Name }

// SplitRef cuts "topic/name" and validates both names.
func SplitRef(field, ref string) (topic, name string, err *Error) {
	topic, name, ok := strings.Cut(ref, "/")
	if !ok {
		return "", "", Invalid(field, "%q is not of the form topic/name", ref)
	}
	if err := ValidateTopicName(field, topic); err != nil {
		return "", "", err
	}
	if err := ValidateName(field, name); err != nil {
		return "", "", err
	}
	return topic, name, nil
}

// GroupKind is what a raft group replicates.
type GroupKind uint8

// Kinds of group.
const (
	GroupMeta        GroupKind = 1
	GroupCoordinator GroupKind = 2
	GroupPartition   GroupKind = 3
)

// Group is a raft group and where its replicas are meant to be.
type Group struct {
	ID        GroupID
	Kind      GroupKind
	Topic     TopicID     // partition groups
	Partition Partition   // partition groups
	Replicas  []Replica   // the first is the preferred leader
	Founders  []ReplicaID // the first voters, for replicas that begin late
	Change    Change      // of its members, under way
	Pinned    bool        // an operator moved a replica, so balancing leaves the group alone

	KafkaLeader KafkaLeader // partition groups; only the catalog has it
}

// Change is a change of a group's members under way. Meta decides it, the
// group's leader carries it out by raft's membership changes, meta records the
// end. One at a time per group.
//
// A replica that moves to another node is added as a learner, caught up, and
// swapped in by one joint change. One that is replaced on its own node (the
// folder was wiped, or is to be rebuilt) is first removed: the node must not
// hold two replicas of a group, and a voter that lost its log must not vote.
type Change struct {
	ID     uint64    // 0: none; never reused
	Add    Replica   // ID 0: none; Learner says what it is to be in the end
	Remove ReplicaID // 0: none
	// Removed says that Remove is out of the group: its node drops it.
	Removed bool
	// Canceled: Add's node is to be drained or removed, or the group cannot spare the
	// replica that Add is to replace. An Add that does not vote yet is given up, be its
	// node alive or not.
	Canceled bool
}

// Member finds a replica by id, one being added included.
func (g *Group) Member(id ReplicaID) (Replica, bool) {
	for _, r := range g.Replicas {
		if r.ID == id {
			return r, true
		}
	}
	if g.Change.ID != 0 && g.Change.Add.ID == id && id != 0 {
		return g.Change.Add, true
	}
	return Replica{}, false
}

// On finds the replica that a data folder of a node is to hold now: the old one
// until it is out of the group, the one being added otherwise.
func (g *Group) On(n NodeID, d DiskID) (Replica, bool) {
	for _, r := range g.Replicas {
		if r.Node == n && r.Disk == d && !(g.Change.Removed && g.Change.Remove == r.ID) {
			return r, true
		}
	}
	if a := g.Change.Add; g.Change.ID != 0 && a.ID != 0 && a.Node == n && a.Disk == d {
		return a, true
	}
	return Replica{}, false
}

// Lost says that no membership this group can be in has a majority of its voters
// on data folders that are still their nodes': it has no leader and will have
// none, so none of its changes can be carried out, unless such a folder comes
// back. A group of one replica is lost with one folder. nodes are the catalog's,
// by name.
func (g *Group) Lost(nodes []*Node) bool {
	adds := g.Change.ID != 0 && g.Change.Add.ID != 0 && !g.Change.Add.Learner
	return g.Stranded(nodes) && !(adds && g.canLead(nodes, true, false)) &&
		!(adds && g.Change.Remove != 0 && g.canLead(nodes, true, true))
}

// Stranded says the same of the memberships without the replica that is being
// added: if that one is no voter yet, it never will be.
func (g *Group) Stranded(nodes []*Node) bool {
	removes := g.Change.ID != 0 && g.Change.Remove != 0
	return !g.canLead(nodes, false, false) && !(removes && g.canLead(nodes, false, true))
}

// canLead says that a majority of the voters can be there, in a membership with
// the replica that is being added or without, and likewise with the one removed.
func (g *Group) canLead(nodes []*Node, added, removed bool) bool {
	voters, there := 0, 0
	count := func(r Replica) {
		voters++
		if !folderGone(nodes, r) {
			there++
		}
	}
	for _, r := range g.Replicas {
		if !r.Learner && !(removed && r.ID == g.Change.Remove) && !(added && r.ID == g.Change.Add.ID) {
			count(r)
		}
	}
	if added {
		count(g.Change.Add)
	}
	return there > voters/2
}

// GoesOnWithout says that a majority of the voters is there when one that works is
// taken out.
func (g *Group) GoesOnWithout(id ReplicaID, there func(Replica) bool) bool {
	voters, up := 0, 0
	for _, r := range g.Replicas {
		switch {
		case r.Learner && r.ID == id:
			return true
		case r.Learner, r.ID == id:
			continue
		case there(r):
			up++
		}
		voters++
	}
	return up > voters/2
}

// folderGone says that a replica's node is known with another data folder.
func folderGone(nodes []*Node, r Replica) bool {
	i, ok := slices.BinarySearchFunc(nodes, r.Node, func(n *Node, id NodeID) int { return cmp.Compare(n.ID, id) })
	return ok && nodes[i].Disk != r.Disk
}

// LostText says of a lost group what is lost, with which nodes' folders, and what
// a person can do.
func LostText(c Catalog, g *Group) string {
	var nodes []string
	for _, r := range g.Replicas {
		if folderGone(c.Nodes(), r) {
			nodes = append(nodes, string(r.Node))
		}
	}
	return fmt.Sprintf("%s is lost: too few replicas remain because nodes %s no longer have their data directories; "+
		"start the node with its old directory (node rebuild keeps it as refused-N; move that out of the new one first), "+
		"or delete the topic, or accept the loss with tapedeck cluster recover", GroupText(c, g), strings.Join(nodes, ", "))
}

// GroupText names a group by what people know of it.
func GroupText(c Catalog, g *Group) string {
	switch g.Kind {
	case GroupMeta:
		return "the cluster's metadata"
	case GroupCoordinator:
		return fmt.Sprintf("subscription coordinator %d", g.ID)
	}
	if t, ok := c.TopicByID(g.Topic); ok {
		return fmt.Sprintf("partition %d of topic %q", g.Partition, t.Name)
	}
	return fmt.Sprintf("group %d", g.ID)
}

// Replica is one member of a group. It belongs to a data folder, not only to a
// node's name: a wiped node is another disk and never plays the old replica.
type Replica struct {
	ID      ReplicaID
	Node    NodeID
	Disk    DiskID
	Learner bool // does not vote
	Joined  bool // added to a running group: starts empty and waits for the leader
}

// Node is a process of the cluster.
type Node struct {
	ID      NodeID
	Disk    DiskID
	Address string // host:port where it serves clients and peers
	// Draining: its replicas move to other nodes, and none comes. Leaving: it is
	// being removed from the cluster.
	Draining, Leaving bool
	NodeState
}
