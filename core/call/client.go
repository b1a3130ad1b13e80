package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// Client is a request a client makes of any node; its gateway resolves it. The
// answer to a type X is *XResult where one is defined, else *Empty.
type Client interface{ client() *row }

// ClientResult is a gateway's answer.
type ClientResult interface{}

// AtOnce is the delay of a nack whose messages are to come again without one,
// whatever the subscription's backoff: the shortest there is.
const AtOnce = time.Nanosecond

type (
	// Publish sends messages. With a producer they must fall into one partition.
	Publish struct {
		Topic        string
		Messages     []batch.Message
		HasPartition bool
		Partition    model.Partition
		Producer     model.ProducerID // 0: none
		Epoch        model.Epoch
		Sequence     model.Sequence
		Start        bool
		NoForward    bool // what another node leads is refused with NOT_LEADER

		TopicID model.TopicID // as in PublishBatch
		KeyHash model.KeyHash // that the client takes for the topic's, if it chooses Partition
	}
	// PublishResult has one outcome per message, in order.
	PublishResult struct{ Results []MessageResult }
	// MessageResult is one message's outcome; Err != nil wins.
	MessageResult struct {
		Partition model.Partition
		Offset    model.Offset
		Duplicate bool
		Err       *model.Error
	}

	// PublishBatch sends one encoded batch to one partition: the Go client's way.
	PublishBatch struct {
		Topic     string
		Partition model.Partition
		Batch     []byte // the gateway owns it from then on
		Start     bool
		NoForward bool // as in Publish
		Verified  bool // the host has run batch.Parse and Verify on Batch, and will not use its bytes again
		// TopicID, unless it is 0, makes another topic with the same name count as missing.
		TopicID model.TopicID
		// Times is the result of batch.View.VerifyTimes, if the batch is Verified. It may be 0.
		Times batch.StampFlags
		// KeyHash has placed the keys, if the batch has a map version.
		KeyHash model.KeyHash
		// Deduplicate drops the messages whose IDs the partition remembers. Otherwise they are stored as copies.
		Deduplicate bool
	}
	// PublishBatchResult gives the first message's offset.
	PublishBatchResult struct {
		Base       model.Offset
		AppendTime model.Wall
		Duplicate  bool
		// LogAppendTime says that AppendTime is the timestamp of the messages.
		LogAppendTime bool
		Repeats       []batch.Repeat // as in Appended
	}

	// Fetch reads without a subscription.
	Fetch struct {
		Topic       string
		Partition   model.Partition
		Offset      model.Offset
		MaxMessages uint32 // 0: as many as MaxBytes allows
		MaxBytes    uint32 // 0: 1 MiB
		Wait        time.Duration
		NoForward   bool // as in Publish
		Unpacked    bool // as in Pull

		TopicID model.TopicID // as in PublishBatch
		// KafkaBatches is as in Pull. With Unpacked, it is for a Kafka consumer: a batch.Kafka at or after Offset
		// counts with its stored size and is never cut, so the first one can exceed MaxBytes.
		KafkaBatches bool
		// Unconfirmed lets any replica serve the messages that it has, without a quorum round. The bounds in the result
		// can then be too low. An offset beyond the end is still refused only by a confirmed leader.
		Unconfirmed bool
		// Filter is as in Read. The limits also count the messages that it excludes.
		Filter string
	}
	// FetchResult holds whole batches; only [Offset, Next) of them was asked for. In a compacted
	// topic, offsets can be missing before each of them.
	FetchResult struct {
		Batches       []batch.View
		Offset, Next  model.Offset
		HighWatermark model.Offset
		LogStart      model.Offset
		Compressed    bool // as in ReadResult
		// Filtered is as in ReadResult, if the call has a filter. It can reach beyond Next.
		Filtered []Range
	}

	// OpenProducerCall opens a producer by name; with Fence it also fences older
	// epochs on the named partitions of Topic (all, when none is named).
	OpenProducerCall struct {
		Name       string
		Fence      bool
		Topic      string
		Partitions []model.Partition
		// Anonymous asks for a new ID without a name; see model.AnonymousProducer. A cluster that cannot
		// issue one opens Name, which may otherwise be empty.
		Anonymous bool
		// ReserveEpochs asks for model.ReservedEpochs epochs of a name. Before cluster version 7, the caller gets one.
		ReserveEpochs bool
	}
	// OpenProducerCallResult is the producer's id and epoch.
	OpenProducerCallResult struct {
		ID    model.ProducerID
		Epoch model.Epoch
		// LastEpoch is the last of the reserved epochs, or 0.
		LastEpoch model.Epoch
	}

	// Pull asks a subscription for messages.
	Pull struct {
		Subscription string
		Member       model.MemberID
		Static       bool
		PullSequence uint64
		MaxMessages  uint32 // 0: 1000
		MaxBytes     uint32 // 0: 1 MiB
		Wait         time.Duration
		MaxInFlight  uint32 // messages out with the member at most; 0: the subscription's own limit
		Follows      bool   // part of a stream, and not its first
		Unpacked     bool   // the client gets single messages, so batch framing does not count toward MaxBytes
		Rack         string // the consumer's; replicas there are preferred
		// Started is when the consumer's process began, by its clock; 0: not told.
		Started model.Wall

		Detached *Detached // nil: the leases end with the member's session
		Buffered Buffered  // it needs Detached
		// Ahead marks a pull that was sent before the response to the previous one arrived. It is
		// served after that pull if its response had More, and is otherwise Declined.
		Ahead bool
		// KafkaBatches says that the client reads batch.Kafka, so such a batch can count with its stored size.
		KafkaBatches bool
		// FlowControl has no effect in shared mode without key order.
		FlowControl FlowControl
		// Peek makes the pull only wait. It returns without messages as soon as there are some.
		Peek bool
		// Client is shown with the member.
		Client ClientInfo
		Scope  *Scope // it needs Detached, and no PullSequence
		// Consumer must fit Detached, Buffered and PullSequence.
		Consumer Consumer
		// Prefetches says that a share consumer is still working on messages that it has pulled from this scope.
		Prefetches bool
	}
	// PullResult holds whole batches per range; only [From, To) is delivered.
	PullResult struct {
		Member     model.MemberID
		Generation model.Generation
		Delivery   uint64 // shared: of all of it
		Ranges     []PulledRange
		Skipped    []Range
		// Nearer is a node at which the member's pulls need fewer calls between nodes.
		// Empty: the node asked is as good as any.
		// For a pull with a rack it can also be any node there that has a replica.
		Nearer    model.NodeID
		RackBytes RackBytes
		// More says that there is a backlog, and that this node accepts pulls with Ahead.
		More bool
		// Declined is the whole response to a pull with Ahead that was not served. Its sequence is unused.
		Declined bool
		// Continuations is set in ordered mode.
		Continuations []Continuation
		// WaitLimit is as in Granted, for a caller that waits in several pulls.
		WaitLimit time.Duration
	}
	// PulledRange is what one partition gave.
	PulledRange struct {
		Range
		Batches []batch.View
	}

	// Ack acknowledges cumulatively (UpTo) or single offsets ahead of the cursor.
	Ack struct {
		Subscription string
		Member       model.MemberID
		Generation   model.Generation
		UpTo         []PartitionOffset
		Offsets      []PartitionOffset
		// Deliveries is empty, or has the delivery of each of Offsets. With key ordering,
		// a message is then left out if that lease has ended; see model.ReasonLeaseEnded.
		// Exactly-once delivery requires them.
		Deliveries []uint64
		// WhileLeased refuses the messages whose named leases have ended, as exactly-once delivery does. It needs
		// Deliveries, shared mode and cluster version 6.
		WhileLeased bool
	}
	// AckCallResult has one result per partition named.
	AckCallResult struct {
		Results []AckResult
		Refused []RefusedLease // with exactly-once delivery or WhileLeased
	}

	// Nack gives messages back.
	Nack struct {
		Subscription string
		Member       model.MemberID
		Generation   model.Generation
		Offsets      []PartitionOffset
		Deliveries   []uint64
		Delay        time.Duration // until they come again; AtOnce: none; 0: the subscription's backoff
		Sequence     uint64        // its number among the member's, from which a repeat is known; 0: none
		// Unsent marks shared-mode messages that never reached a consumer.
		// They use no attempt and have no delay.
		Unsent bool
		// Error says why processing failed. It is shortened as by NackError, and a dead letter carries
		// that of its last attempt. With Unsent, it says that the consumer is unavailable: the diagnosis shows
		// it, and from cluster version 8 on the messages back off for up to MaxUnavailableDelay.
		Error string
		// Reject dead-letters the messages at once. It needs a dead-letter topic and cluster version 3.
		Reject bool
		// MemberLost says that the consumer has gone without finishing the messages, so that any of them may be the
		// cause. It has no effect with Unsent or Reject.
		MemberLost bool
	}
	// ExtendLease without offsets is the heartbeat.
	ExtendLease struct {
		Subscription string
		Member       model.MemberID
		Generation   model.Generation
		Offsets      []PartitionOffset
		Deliveries   []uint64
		Extension    time.Duration
	}
	// Seek moves cursors; Partitions empty means all.
	Seek struct {
		Subscription string
		To           model.Start
		Offsets      []PartitionOffset // with StartOffsets
		Snapshot     string            // with StartSnapshot
		Partitions   []model.Partition
	}
	// SeekResult tells where the cursors went.
	SeekResult struct {
		Generation model.Generation
		Cursors    []PartitionOffset
	}
	// LeaveSubscription ends a member's session.
	LeaveSubscription struct {
		Subscription string
		Member       model.MemberID
	}

	// CreateSubscriptionCall defines a subscription; the gateway resolves its start.
	CreateSubscriptionCall struct {
		Topic    string
		Name     string
		Start    model.Start
		Settings model.SubscriptionSettings
		From     string // a subscription of the same topic whose cursors replace Start
		Options  *Options
	}
	// CreateSubscriptionCallResult is the definition as it stands.
	CreateSubscriptionCallResult struct{ Subscription model.Subscription }
	// Admin passes a change to meta as it is: CreateTopic, UpdateTopic,
	// DeleteTopic, UpdateSubscription or DeleteSubscription; answered by *Done.
	Admin struct {
		Request Request
		// Force makes a change of a topic although it would reorder or delete messages.
		Force bool
		// CheckOnly responds after those checks, without the change.
		CheckOnly bool
	}
	// TransferPartition hands the leadership of a partition to its replica on a node.
	TransferPartition struct {
		Topic     string
		Partition model.Partition
		To        model.NodeID
	}
	// GetTopic describes a topic, freshly.
	GetTopic struct {
		Name   string
		Locate *model.Start // if set, the position to resolve in each partition
	}
	// GetTopicResult joins definition and partitions.
	GetTopicResult struct {
		Topic      model.Topic
		Partitions []PartitionStatus
		Tiering    TopicTiering

		SurvivesRackLoss bool
		RackRisk         string // why not; empty if no node has a rack

		DeadLetterSources []string // the topics whose subscriptions send dead letters here, sorted

		// Scheduled is the partition that holds the scheduled messages; nil if the topic never had any.
		Scheduled *PartitionStatus

		AcceptsIDs bool // the cluster version has message IDs
	}
	// PartitionStatus is one partition's; Err tells why the rest is missing.
	PartitionStatus struct {
		Partition     model.Partition
		Leader        model.NodeID
		Replicas      []model.NodeID
		LogStart      model.Offset
		HighWatermark model.Offset
		Bytes         uint64
		AtRisk        bool // fewer live replicas than the topic asks for
		LacksSpace    bool // see GroupStatus
		Err           *model.Error
		Tier          *TierStatus       // nil if the cluster has no object store
		Located       *model.Offset     // the result of GetTopic.Locate
		Compaction    *CompactionStatus // nil unless the topic was ever compacted
		// LossesTolerated is how many more nodes can fail now without stopping the partition.
		LossesTolerated uint32
		Warnings        []string // see Located
		Gaps            Gaps
	}
	// ListTopics lists definitions by name.
	ListTopics struct {
		Page CatalogPage[model.Topic]
		// IDs, without a page, selects these topics in this order. It is a pointer, because the type must stay comparable.
		IDs *[]model.TopicID
	}
	// ListTopicsResult answers ListTopics.
	ListTopicsResult struct{ Topics []model.Topic }
	// GetSubscription describes a subscription, freshly.
	GetSubscription struct {
		Subscription string
		GivenUp      bool // asks for Description.GivenUp, which stays empty before cluster version 8
	}
	// GetSubscriptionResult joins definition, coordinator's state and partitions.
	GetSubscriptionResult struct {
		Subscription model.Subscription
		Description  Description
		Partitions   []SubscriptionPartition
		// MayOvercount says that the lag can include offsets that have no message for the subscription. It is set only
		// if there is a lag.
		MayOvercount bool
		// IsRedriveRecord says that it is the RedriveSubscription of a dead-letter topic, which nobody need consume.
		IsRedriveRecord bool
	}
	// SubscriptionPartition is one partition's share.
	SubscriptionPartition struct {
		CursorState
		HighWatermark model.Offset
		LogStart      model.Offset
		Lag           uint64
		OldestTime    model.Wall // append time at the cursor; 0: nothing unacked
		Err           *model.Error
		Bytes         uint64      // of all retained messages
		Gaps          *Gaps       // nil if there are none; a slice would keep programs from comparing this type
		Unreadable    ReadProblem // if it is set, Obstacle is a fault and Waits has the error
		UntriedTime   model.Wall  // append time at Ready.Untried; 0: there is no such message
		// RecentPublishes covers the last PublishWindow, and TrendPublishes the window of Progress.Trend. They are
		// measured only if a message has waited for Description.Health.Window.
		RecentPublishes, TrendPublishes Advance
	}
	// ListSubscriptions lists definitions, of one topic or all.
	ListSubscriptions struct {
		Topic string
		Page  CatalogPage[model.Subscription]
	}
	// ListSubscriptionsResult answers ListSubscriptions.
	ListSubscriptionsResult struct{ Subscriptions []model.Subscription }
	// GetCluster describes nodes and groups as this node knows them.
	GetCluster struct {
		// Group, if set, limits Groups in the result to this group, without its Term and Complete. The cost then
		// does not depend on the number of partitions.
		Group model.GroupID
	}
	// GetClusterResult answers GetCluster.
	GetClusterResult struct {
		Self       model.NodeID
		DiskHangs  bool // that of Self: it completes nothing
		MapVersion uint64
		Nodes      []NodeStatus
		Groups     []GroupStatus

		ClusterVersion compat.Version // 0: the node has not joined a cluster

		CutLinks []Link // sorted
	}
	// Link is a pair of nodes, of which A has the lower name.
	Link struct{ A, B model.NodeID }
	// NodeStatus is one node's.
	NodeStatus struct {
		model.Node
		Reachable bool
		DiskLow   bool // its disk is nearly full, as far as this node knows
		// SignOfLife says how the address of a node that is not reachable responds, or is empty if nothing does.
		SignOfLife string
		// OtherDirectory means that the node runs, but not on the data directory that the catalog lists.
		OtherDirectory bool

		SupportedVersion, PreparedVersion compat.Version // 0: unknown
	}
	// GroupStatus is one group's; the leader is as this node knows it.
	GroupStatus struct {
		model.Group
		Leader model.NodeID
		Term   uint64
		// Complete is told by the group's leader alone: no replica lacks anything.
		Complete bool
		// LacksSpace means that a partition refuses publishes, because each of its quorums needs a low disk.
		LacksSpace bool
	}
)

func (c *Publish) client() *row                { return rowOf(c) }
func (c *PublishBatch) client() *row           { return rowOf(c) }
func (c *Fetch) client() *row                  { return rowOf(c) }
func (c *OpenProducerCall) client() *row       { return rowOf(c) }
func (c *Pull) client() *row                   { return rowOf(c) }
func (c *Ack) client() *row                    { return rowOf(c) }
func (c *Nack) client() *row                   { return rowOf(c) }
func (c *ExtendLease) client() *row            { return rowOf(c) }
func (c *Seek) client() *row                   { return rowOf(c) }
func (c *LeaveSubscription) client() *row      { return rowOf(c) }
func (c *CreateSubscriptionCall) client() *row { return rowOf(c) }
func (c *Admin) client() *row                  { return rowOf(c) }
func (c *TransferPartition) client() *row      { return rowOf(c) }
func (c *GetTopic) client() *row               { return rowOf(c) }
func (c *ListTopics) client() *row             { return rowOf(c) }
func (c *GetSubscription) client() *row        { return rowOf(c) }
func (c *ListSubscriptions) client() *row      { return rowOf(c) }
func (c *GetCluster) client() *row             { return rowOf(c) }
