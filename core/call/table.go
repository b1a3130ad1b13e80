package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file declares every call once. Type row explains the columns, and TestEveryRowIsComplete says
// which of them a call needs. A released kind, and the version of a released call, never change.

const v1, v2, v3 = compat.V1, compat.V2, compat.V3

// clientCalls lists the calls that end at the gateway of the client's node.
func clientCalls() []row {
	return []row{
		// Publishing.
		{call: is[Publish](), since: v1, result: is[PublishResult](),
			effect: writes, wait: noWait, access: custom, audit: never},
		{call: is[PublishBatch](), since: v1, result: is[PublishBatchResult](),
			effect: writes, wait: noWait, access: custom, audit: never},
		{call: is[OpenProducerCall](), since: v1, result: is[OpenProducerCallResult](),
			effect: writes, wait: noWait, access: custom, audit: never},
		{call: is[Schedule](), since: v3, feature: scheduling, result: is[ScheduleResult](),
			effect: writes, wait: noWait, access: custom, audit: never},
		{call: is[CancelScheduled](), since: v3, feature: scheduling, result: is[CancelScheduledResult](),
			effect: writes, wait: noWait, audit: never,
			access: needs(auth.Publish, func(c *CancelScheduled) string { return c.Topic })},
		{call: is[ListScheduled](), since: v3, feature: scheduling, result: is[ListScheduledResult](),
			effect: reads, wait: noWait, audit: never,
			access: needs(auth.Consume, func(c *ListScheduled) string { return c.Topic })},

		// Consuming.
		{call: is[Fetch](), since: v1, result: is[FetchResult](),
			effect: reads, audit: never,
			wait:   from(func(c *Fetch) time.Duration { return c.Wait }),
			access: needs(auth.Consume, func(c *Fetch) string { return c.Topic })},
		{call: is[LocatePartitions](), since: v1, result: is[LocatePartitionsResult](),
			effect: reads, access: custom, audit: never,
			wait: from(func(c *LocatePartitions) time.Duration { return c.Wait })},
		{call: is[Pull](), since: v1, result: is[PullResult](),
			effect: updatesSession, audit: never,
			wait:   from(func(c *Pull) time.Duration { return c.Wait }),
			access: needs(auth.Consume, func(c *Pull) string { return c.Subscription })},
		{call: is[Ack](), since: v1, result: is[AckCallResult](),
			effect: writes, wait: noWait, audit: never,
			access: needs(auth.Consume, func(c *Ack) string { return c.Subscription })},
		{call: is[Nack](), since: v1, result: is[Empty](),
			effect: writes, wait: noWait, audit: never,
			access: needs(auth.Consume, func(c *Nack) string { return c.Subscription })},
		{call: is[ExtendLease](), since: v1, result: is[Empty](),
			effect: writes, wait: noWait, audit: never,
			access: needs(auth.Consume, func(c *ExtendLease) string { return c.Subscription })},
		{call: is[ChangeLeases](), since: compat.V6, result: is[AckCallResult](), feature: "exactly-once delivery",
			effect: writes, wait: noWait, audit: never,
			access: needs(auth.Consume, func(c *ChangeLeases) string { return c.Subscription })},
		{call: is[ExtendUnread](), since: compat.V6, result: is[UnreadExtended](), feature: "extending unread messages",
			effect: writes, wait: noWait, audit: never,
			access: needs(auth.Consume, func(c *ExtendUnread) string { return c.Subscription })},
		{call: is[MemberHeartbeat](), since: v1, result: is[MemberHeartbeatResult](),
			effect: writes, wait: noWait, audit: never,
			access: needs(auth.Consume, func(c *MemberHeartbeat) string { return c.Subscription })},
		{call: is[LeaveSubscription](), since: v1, result: is[Empty](),
			effect: writes, wait: noWait, audit: never,
			access: needs(auth.Consume, func(c *LeaveSubscription) string { return c.Subscription })},

		// Subscriptions.
		{call: is[CreateSubscriptionCall](), since: v1, result: is[CreateSubscriptionCallResult](),
			effect: writes, wait: noWait, access: custom, audit: always},
		{call: is[GetSubscription](), since: v1, result: is[GetSubscriptionResult](),
			effect: reads, wait: noWait, audit: never,
			access: seesSubscription(func(c *GetSubscription) string { return c.Subscription })},
		{call: is[ListSubscriptions](), since: v1, result: is[ListSubscriptionsResult](),
			effect: reads, wait: noWait, access: custom, audit: never},
		{call: is[Seek](), since: v1, result: is[SeekResult](),
			effect: writes, wait: noWait, audit: always,
			access: needs(auth.Manage, func(c *Seek) string { return c.Subscription })},
		{call: is[PauseSubscription](), since: compat.V6, feature: pausing, result: is[DeliveryPaused](),
			effect: writes, wait: noWait, audit: always,
			access: needs(auth.Manage, func(c *PauseSubscription) string { return c.Subscription })},
		{call: is[SkipMessage](), since: compat.V6, feature: skipping, result: is[SkipMessageResult](),
			effect: writes, wait: noWait, access: custom, audit: always, fields: skipMessageFields()},
		{call: is[Snapshot](), since: v1, result: is[SnapshotsResult](),
			effect: writes, wait: noWait, audit: always,
			access: needs(auth.Manage, func(c *Snapshot) string { return c.Subscription })},
		{call: is[ListSnapshots](), since: v1, result: is[SnapshotsResult](),
			effect: reads, wait: noWait, audit: never,
			access: seesSubscription(func(c *ListSnapshots) string { return c.Subscription })},
		{call: is[Redrive](), since: v3, feature: "redrive", result: is[RedriveResult](),
			wait:   noWait,
			effect: readsIf(func(c *Redrive) bool { return c.DryRun }),
			audit:  from(func(c *Redrive) bool { return !c.DryRun }),
			// The gateway also checks each target topic.
			access: needs(auth.Consume, func(c *Redrive) string { return c.Topic + "/" + RedriveSubscription })},
		{call: is[DismissDeadLetters](), since: v3, feature: "dismissing dead letters", result: is[DeadLettersDismissed](),
			effect: writes, wait: noWait, audit: always,
			access: needs(auth.Consume, func(c *DismissDeadLetters) string { return c.Topic + "/" + RedriveSubscription })},
		{call: is[GetRedrive](), since: v1, result: is[GetRedriveResult](),
			effect: reads, wait: noWait, audit: never,
			access: seesTopic(func(c *GetRedrive) string { return c.Topic })},

		// Kafka's share groups.
		{call: is[BindShareGroup](), since: compat.V6, feature: shareGroups, result: is[ShareBinding](),
			wait: noWait, access: custom,
			effect: readsIf(func(c *BindShareGroup) bool { return !c.Create }),
			audit:  from(func(c *BindShareGroup) bool { return c.Create })},
		{call: is[GetGroupConfig](), since: v1, result: is[GroupConfigResult](),
			effect: reads, wait: noWait, access: custom, audit: never},

		// Topics.
		{call: is[GetTopic](), since: v1, result: is[GetTopicResult](),
			effect: reads, wait: noWait, audit: never,
			access: seesTopic(func(c *GetTopic) string { return c.Name })},
		{call: is[ListTopics](), since: v1, result: is[ListTopicsResult](),
			effect: reads, wait: noWait, access: filtered, audit: never},
		{call: is[Lookup](), since: v1, result: is[LookupResult](),
			effect: reads, wait: noWait, access: custom, audit: never},
		{call: is[GetRouting](), since: v1, result: is[GetRoutingResult](),
			effect: reads, access: filtered, audit: never,
			wait: from(func(c *GetRouting) time.Duration { return c.Wait })},
		{call: is[DeleteRecords](), since: v3, feature: "deleting records", result: is[LogStart](),
			effect: writes, wait: noWait, audit: always,
			access: needs(auth.Manage, func(c *DeleteRecords) string { return c.Topic })},

		// The cluster.
		{call: is[Admin](), since: v1, result: is[Done](),
			effect: writes, wait: noWait, audit: from(func(c *Admin) bool { return !c.CheckOnly }),
			access: from(func(c *Admin) Access { return accessOfCommand(c.Request) })},
		{call: is[GetCluster](), since: v1, result: is[GetClusterResult](),
			effect: reads, wait: noWait, access: monitor, audit: never},
		{call: is[TransferPartition](), since: v1, result: is[Empty](),
			effect: writes, wait: noWait, access: admin, audit: always},
		{call: is[UpgradeCluster](), since: v1, result: is[UpgradeClusterResult](),
			wait: noWait, access: admin,
			effect: readsIf(func(c *UpgradeCluster) bool { return c.DryRun }),
			audit:  from(func(c *UpgradeCluster) bool { return !c.DryRun })},
		{call: is[GetPolicy](), since: v1, result: is[auth.Policy](),
			effect: reads, wait: noWait, access: admin, audit: never},
		{call: is[CheckAccess](), since: v1, result: is[auth.Policy](),
			effect: reads, wait: noWait, access: custom, audit: never},
	}
}

// forwardedCalls lists the client calls that the gateway also sends to a raft group.
func forwardedCalls() []row {
	groupWait := constant(MaxGroupWait)
	return []row{
		{call: is[JoinGroup](), kind: 225, since: v3, feature: consumerGroups,
			response: is[GroupJoined](), result: is[GroupJoined](), fields: joinFields(),
			effect: updatesSession, wait: groupWait, access: custom, audit: never,
			repeatable: from(func(c *JoinGroup) bool { return c.Revision == 0 })},
		// A client that gets no error assumes that it has seen every change, so a change is not repeated.
		{call: is[ConsumerHeartbeat](), kind: 203, since: compat.V6, feature: consumerProtocol,
			response: is[ConsumerAssignment](), result: is[ConsumerAssignment](),
			effect: updatesSession, wait: noWait, access: custom, audit: from((*ConsumerHeartbeat).Leaves),
			repeatable: from(func(c *ConsumerHeartbeat) bool { return c.Revision == 0 })},
		{call: is[SyncGroup](), kind: 227, since: v3, feature: consumerGroups,
			response: is[GroupSynced](), result: is[GroupSynced](), fields: groupPrincipal(),
			effect: updatesSession, repeatable: always, wait: groupWait, access: custom, audit: never},
		{call: is[GroupHeartbeat](), kind: 229, since: v3, feature: consumerGroups,
			response: is[Done](), result: is[Done](),
			effect: reads, repeatable: always, wait: noWait, access: custom, audit: never},
		// Without a member ID, an operator removes a static member. A repeat could remove its successor.
		// With an ID, an operator's request looks like the member's own, so all are audited.
		{call: is[LeaveGroup](), kind: 230, since: v3, feature: consumerGroups,
			response: is[Done](), result: is[Done](),
			effect: updatesSession, wait: noWait, access: custom, audit: always,
			repeatable: from(func(c *LeaveGroup) bool { return c.Member != "" })},
		// A commit without a member resets or deletes offsets, or comes from a consumer that assigns its
		// own partitions. The two cannot be told apart.
		{call: is[CommitOffsets](), kind: 231, since: v3, feature: consumerGroups,
			response: is[Done](), result: is[OffsetsCommitted](), fields: commitFields(),
			effect: writes, repeatable: never, wait: noWait, access: custom,
			audit: from(func(c *CommitOffsets) bool { return c.Delete || c.Member == "" })},
		{call: is[DeleteGroup](), kind: 232, since: v3, feature: consumerGroups,
			response: is[Done](), result: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: custom, audit: always},
		{call: is[GetGroup](), kind: 233, since: v3, feature: consumerGroups,
			response: is[GroupDescription](), result: is[GroupDescription](),
			effect: reads, repeatable: always, wait: noWait, access: custom, audit: never},
		{call: is[ListGroups](), kind: 235, since: v3, feature: ungated, fields: listGroupsFields(),
			response: is[GroupList](), result: is[GroupList](),
			effect: reads, repeatable: always, wait: noWait, access: filtered, audit: never},
		{call: is[ListGroupPage](), since: v1, result: is[GroupList](),
			effect: reads, wait: noWait, access: filtered, audit: never},

		{call: is[Restore](), kind: 99, since: v2, feature: "tiered storage",
			response: is[RestoreStatus](), result: is[RestoreStatus](),
			effect: writes, repeatable: always, wait: noWait, access: admin, audit: always},
		{call: is[GetRebalance](), kind: 119, since: v2, feature: "rebalancing",
			response: is[RebalanceStatus](), result: is[RebalanceStatus](),
			effect: reads, repeatable: always, wait: noWait, access: monitor, audit: never},
		{call: is[RecoverCluster](), kind: 161, since: compat.V5, feature: recovery,
			response: is[RecoveryStatus](), result: is[RecoveryStatus](),
			repeatable: always, wait: noWait, access: from(accessOfRecovery),
			effect: readsIf(func(c *RecoverCluster) bool { return !c.Confirm }),
			audit:  from(func(c *RecoverCluster) bool { return c.Confirm })},
	}
}

// partitionRequests lists the requests that nodes send to a partition.
func partitionRequests() []row {
	return []row{
		// The producer's sequence identifies a repeated batch.
		{call: is[Append](), kind: 1, since: v1, response: is[Appended](), fields: appendFields(),
			effect: writes, wait: noWait,
			repeatable: from(func(r *Append) bool { return batch.View(r.Batch).Producer() != 0 })},
		{call: is[Read](), kind: 3, since: v1, response: is[ReadResult](),
			fields: readFields(func(r *Read) *Read { return r }),
			effect: reads, repeatable: always,
			wait: from(func(r *Read) time.Duration { return r.Wait }),
			variants: []variant{
				variantOf(212, v3, func(r *Read) bool { return r.Stored }, func() *Read { return &Read{Stored: true} }),
				variantOf(149, v3, func(r *Read) bool { return r.MaxMessages != 0 },
					func() *Read { return &Read{MaxMessages: 1} }),
			}},
		{call: is[FollowerRead](), kind: 125, since: v2, response: is[ReadResult](),
			fields: readFields(func(r *FollowerRead) *Read { return &r.Read }),
			effect: reads, repeatable: always,
			wait: from(func(r *FollowerRead) time.Duration { return r.Wait }),
			variants: []variant{
				variantOf(150, v3, func(r *FollowerRead) bool { return r.MaxMessages != 0 },
					func() *FollowerRead { return &FollowerRead{Read{MaxMessages: 1}} }),
			}},
		// A lost response can hold changes, so the watcher makes one attempt and then replaces its session.
		{call: is[UpdateWatch](), kind: 153, since: compat.V5, response: is[Empty](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[PollWatch](), kind: 154, since: compat.V5, response: is[WatchChanges](),
			effect: reads, repeatable: always,
			wait: from(func(r *PollWatch) time.Duration { return r.Wait })},
		{call: is[Locate](), kind: 5, since: v1, response: is[Located](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[Fence](), kind: 7, since: v1, response: is[Empty](),
			effect: writes, repeatable: always, wait: noWait},
		{call: is[TransferLeader](), kind: 86, since: v1, response: is[Empty](),
			effect: writes, repeatable: always, wait: noWait},
		{call: is[DescribeTier](), kind: 97, since: v2, response: is[TierStatus](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[ReportDamage](), kind: 220, since: compat.V5, response: is[Empty](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[ImportLog](), kind: 104, since: v2, response: is[ImportLog](),
			effect: writes, repeatable: always, wait: noWait},
		{call: is[Transfer](), kind: 180, since: v3, response: is[Transferred](), fields: transferFields(),
			effect: writes, repeatable: never, wait: noWait},
		{call: is[ListOpen](), kind: 182, since: v3, response: is[OpenOffsets](), fields: listOpenFields(),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[LogStart](), kind: 211, since: v3, response: is[LogStart](),
			effect: writes, repeatable: always, wait: noWait},
		{call: is[RollSegment](), kind: 239, since: v3, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait},
		{call: is[DescribeCompaction](), kind: 240, since: v3, response: is[CompactionStatus](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[FindTimeSpan](), kind: 250, since: compat.V4, response: is[FoundTimeSpan](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[IndexTimeSpans](), kind: 252, since: compat.V4, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait},
		{call: is[EvictChunks](), kind: 245, since: compat.V4, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait},
	}
}

// coordinatorRequests lists the requests that nodes send to a coordinator.
func coordinatorRequests() []row {
	return []row{
		{call: is[Grant](), kind: 32, since: v1, response: is[Granted](), fields: grantFields(),
			effect: updatesSession, repeatable: always,
			wait: from(func(r *Grant) time.Duration { return r.Wait }),
			variants: []variant{
				variantOf(144, v2, func(r *Grant) bool { return r.Detached != nil },
					func() *Grant { return &Grant{Detached: &Detached{}} }),
			}},
		{call: is[WatchGrant](), kind: 146, since: v2, response: is[GrantWatched](), fields: watchGrantFields(),
			effect: reads, repeatable: always,
			wait: from(func(r *WatchGrant) time.Duration { return r.Wait })},
		{call: is[Deliver](), kind: 34, since: v1, response: is[Delivered](), fields: deliverFields(),
			effect: updatesSession, repeatable: always, wait: noWait,
			variants: []variant{
				variantOf(171, v3, func(r *Deliver) bool { return len(r.Ends) > 0 },
					func() *Deliver { return &Deliver{Ends: []PartitionOffset{{}}} }),
				variantOf(145, v2, func(r *Deliver) bool { return r.Detached != nil },
					func() *Deliver { return &Deliver{Detached: &Detached{}} }),
			}},
		{call: is[AckCursors](), kind: 36, since: v1, response: is[Acked](),
			effect: writes, repeatable: always, wait: noWait, fields: ackCursorsFields()},
		// A repeated nack without a sequence number would count two attempts. Its lease ends anyway.
		{call: is[NackCursors](), kind: 44, since: v1, response: is[Acked](), fields: nackCursorsFields(),
			effect: writes, wait: noWait,
			repeatable: from(func(r *NackCursors) bool { return r.Sequence != 0 }),
			variants: []variant{
				variantOf(170, v3, func(r *NackCursors) bool { return r.Detail != nil },
					func() *NackCursors { return &NackCursors{Detail: &NackDetail{}} }),
				variantOf(148, v3, func(r *NackCursors) bool { return r.Unsent },
					func() *NackCursors { return &NackCursors{Unsent: true} }),
			}},
		{call: is[ExtendLeases](), kind: 45, since: v1, response: is[Acked](),
			effect: updatesSession, repeatable: always, wait: noWait},
		{call: is[ExtendUnreadLeases](), kind: 159, since: compat.V6, response: is[UnreadExtended](),
			effect: updatesSession, repeatable: always, wait: noWait},
		{call: is[Heartbeat](), kind: 41, since: v1, response: is[Empty](),
			effect: updatesSession, repeatable: always, wait: noWait},
		{call: is[ReportMember](), kind: 151, since: compat.V5, response: is[Assignment](),
			effect: updatesSession, repeatable: always, wait: noWait, fields: reportMemberFields()},
		{call: is[Leave](), kind: 40, since: v1, response: is[Empty](),
			effect: updatesSession, repeatable: always, wait: noWait},
		// A repeated seek would undo the acks that followed the first one.
		{call: is[MoveCursors](), kind: 38, since: v1, response: is[Moved](),
			effect: writes, repeatable: never, wait: noWait},
		// A late repeat could undo another operator's pause or resume, or skip a message again after a seek.
		{call: is[PauseDelivery](), kind: 156, since: compat.V6, response: is[DeliveryPaused](),
			effect: writes, repeatable: never, wait: noWait},
		{call: is[SkipDelivery](), kind: 158, since: compat.V6, response: is[Empty](), fields: skipDeliveryFields(),
			effect: writes, repeatable: never, wait: noWait},
		// A repeated deletion could remove a newer snapshot of the same name.
		{call: is[KeepCursors](), kind: 46, since: v1, response: is[KeptCursors](),
			effect: writes, repeatable: never, wait: noWait},
		{call: is[ListCursors](), kind: 47, since: v1, response: is[KeptCursors](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[Describe](), kind: 42, since: v1, response: is[Description](), fields: describeFields(),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[ImportCursors](), kind: 105, since: v2, response: is[Moved](),
			effect: writes, repeatable: always, wait: noWait},
		{call: is[AnnounceLogStart](), kind: 190, since: compat.V7, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait},
		{call: is[ImportGroup](), kind: 237, since: v3, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait},
	}
}

// metadataRequests lists the requests to the metadata leader that are not written to its log.
func metadataRequests() []row {
	return []row{
		{call: is[Barrier](), kind: 72, since: v1, response: is[Done](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[NodeReport](), kind: 116, since: v2, response: is[Done](), fields: nodeReportFields(),
			effect: reads, repeatable: always, wait: noWait},
		// Every node answers these for itself.
		{call: is[InspectReplicas](), kind: 164, since: compat.V5, response: is[ReplicaReport](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[InspectNode](), kind: 172, since: compat.V6, response: is[NodeInspection](),
			effect: reads, repeatable: always, wait: noWait},
		{call: is[LeadRecovery](), kind: 174, since: compat.V6, response: is[RecoveryPlan](),
			effect: readsIf(func(r *LeadRecovery) bool { return !r.Request.Confirm }), repeatable: always, wait: noWait},
	}
}

// metadataCommands lists the requests that become entries of the metadata log. Clients send them in
// an Admin, which is always audited.
//
// A repeated update or deletion could undo what others did in between. Creations and reports are
// repeatable, because they name the state that they are based on.
func metadataCommands() []row {
	withPush := model.SubscriptionSettings{Push: model.Push{URL: model.NoPush}}
	return []row{
		// Topics.
		{call: is[CreateTopic](), kind: 64, since: v1, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait,
			fields: topicSettings(func(r *CreateTopic) *model.TopicSettings { return &r.Settings }),
			access: needs(auth.Manage, func(r *CreateTopic) string { return r.Name })},
		{call: is[UpdateTopic](), kind: 65, since: v1, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait,
			fields: topicSettings(func(r *UpdateTopic) *model.TopicSettings { return &r.Settings }),
			access: needs(auth.Manage, func(r *UpdateTopic) string { return r.Name })},
		{call: is[ResizeTopic](), kind: 121, since: v2, feature: "changing the replication factor", response: is[Done](),
			effect: writes, repeatable: never, wait: noWait,
			fields: topicSettings(func(r *ResizeTopic) *model.TopicSettings { return &r.Settings }),
			access: needs(auth.Manage, func(r *ResizeTopic) string { return r.Name })},
		{call: is[DeleteTopic](), kind: 66, since: v1, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait,
			fields: deletedTopicID(),
			access: needs(auth.Manage, func(r *DeleteTopic) string { return r.Name })},
		{call: is[DetachTopic](), kind: 129, since: v2, feature: "keeping the subscriptions of a deleted topic",
			response: is[Done](), effect: writes, repeatable: never, wait: noWait,
			access: needs(auth.Manage, func(r *DetachTopic) string { return r.Name })},
		{call: is[CreateStaging](), kind: 184, since: v3, feature: scheduling, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[WithOptions](), kind: withOptionsKind, since: v2, feature: "using labels, aliases or exclusive creation",
			response: is[Done](), effect: writes, wait: noWait, access: custom,
			repeatable: from(func(r *WithOptions) bool { return PropertiesOf(r.Request).Repeatable() }),
			variants: []variant{
				variantOf(withCleanupKind, v3, func(r *WithOptions) bool { return r.Cleanup != model.Cleanup{} },
					func() *WithOptions {
						return &WithOptions{Options: Options{Cleanup: model.Cleanup{Policy: model.CleanupDelete}}}
					}),
				variantOf(withPushOptionsKind, v3, hasPush[WithOptions],
					func() *WithOptions { return &WithOptions{Request: &UpdateSubscription{Settings: withPush}} }),
			}},

		// Subscriptions.
		{call: is[CreateSubscription](), kind: 67, since: v1, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly,
			fields: subscriptionSettings(func(r *CreateSubscription) *model.SubscriptionSettings { return &r.Settings }),
			variants: []variant{
				variantOf(200, v3, hasPush[CreateSubscription],
					func() *CreateSubscription { return &CreateSubscription{Settings: withPush} }),
			}},
		{call: is[UpdateSubscription](), kind: 68, since: v1, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: custom,
			fields: updateSubscriptionFields(),
			variants: []variant{
				variantOf(201, v3, hasPush[UpdateSubscription],
					func() *UpdateSubscription { return &UpdateSubscription{Settings: withPush} }),
			}},
		{call: is[DeleteSubscription](), kind: 69, since: v1, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait,
			access: needs(auth.Manage, func(r *DeleteSubscription) string { return r.Subscription })},
		{call: is[ExpireSubscription](), kind: 74, since: v1, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[ConfigureGroup](), kind: 205, since: compat.V6, feature: groupConfig, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: custom},
		{call: is[UnbindShareGroup](), kind: 206, since: compat.V6, feature: shareGroups, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: custom},

		// Producers and access control. A caller that counts its attempts to open a producer can tell
		// from the epoch whether another one has opened the name, so the gateway must not add attempts.
		{call: is[OpenProducer](), kind: 70, since: v1, response: is[ProducerOpened](),
			fields: openProducerFields(func(r *OpenProducer) *bool { return &r.ReserveEpochs }),
			effect: writes, repeatable: never, wait: noWait, access: nodesOnly},
		{call: is[OpenOwnedProducer](), kind: 109, since: v2, feature: "access control", response: is[ProducerOpened](),
			fields: openProducerFields(func(r *OpenOwnedProducer) *bool { return &r.ReserveEpochs }),
			effect: writes, repeatable: never, wait: noWait, access: nodesOnly},
		{call: is[RenewProducer](), kind: 110, since: compat.V7, feature: "renewing a producer name",
			response: is[Done](), effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[ChangePolicy](), kind: 108, since: v2, feature: "access control", response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: admin, fields: changePolicyFields()},

		// Nodes and replicas.
		{call: is[JoinNode](), kind: 80, since: v1, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: admin},
		{call: is[DrainNode](), kind: 81, since: v1, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: admin},
		{call: is[RemoveNode](), kind: 82, since: v1, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: admin},
		{call: is[RebuildNode](), kind: 83, since: v1, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: admin},
		{call: is[MovePartition](), kind: 84, since: v1, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: admin},
		{call: is[ReportChange](), kind: 85, since: v1, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: admin},
		{call: is[ReportOut](), kind: 87, since: v1, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: admin},
		{call: is[SetClusterVersion](), kind: 88, since: v2, feature: ungated, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: admin},
		{call: is[Reconcile](), kind: 117, since: v2, feature: ungated, response: is[Done](), fields: reconcileFields(),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[UpdateRebalance](), kind: 118, since: v2, feature: "rebalancing", response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: admin},
		{call: is[RegisterBroker](), kind: 210, since: v3, feature: "the Kafka listener", response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: admin},
		// A repeat that is late can name a deposed leader, which its successor then corrects.
		{call: is[SetKafkaLeaders](), kind: 213, since: compat.V5, feature: ungated, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},

		// Recovery of a lost quorum. A repeated ClearLosses could hide a later loss.
		{call: is[ClearLosses](), kind: 163, since: compat.V5, feature: recovery, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: admin},
		{call: is[ConfirmAccess](), kind: 176, since: compat.V6, feature: suspendedAccess, response: is[Done](),
			effect: writes, repeatable: never, wait: noWait, access: admin},
		{call: is[DeclareLost](), kind: 166, since: compat.V5, feature: recovery, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[ChooseSurvivors](), kind: 167, since: compat.V5, feature: recovery, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[ReportSurvivors](), kind: 168, since: compat.V5, feature: recovery, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},

		// Tiered storage and restore.
		{call: is[EnableTiering](), kind: 96, since: v2, feature: ungated, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[BeginRestore](), kind: 101, since: v2, feature: ungated, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[FinishRestore](), kind: 102, since: v2, feature: ungated, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[OwnSource](), kind: 103, since: v2, feature: ungated, response: is[Done](),
			effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
		{call: is[OwnAncestor](), kind: 160, since: v3, feature: "taking ownership of an earlier source",
			response: is[Done](), effect: writes, repeatable: always, wait: noWait, access: nodesOnly},
	}
}

// responses lists the responses that travel between nodes, except those that are also requests.
func responses() []row {
	return []row{
		{call: is[Empty](), kind: 0, since: v1},
		{call: is[Appended](), kind: 2, since: v1, fields: appendedFields()},
		{call: is[ReadResult](), kind: 4, since: v1, fields: readResultFields()},
		{call: is[Located](), kind: 6, since: v1, fields: locatedFields()},
		{call: is[Granted](), kind: 33, since: v1, fields: grantedFields()},
		{call: is[Delivered](), kind: 35, since: v1, fields: deliveredFields()},
		{call: is[Acked](), kind: 37, since: v1, fields: ackedFields()},
		{call: is[Moved](), kind: 39, since: v1},
		{call: is[Description](), kind: 43, since: v1, fields: descriptionFields()},
		{call: is[KeptCursors](), kind: 48, since: v1},
		{call: is[ProducerOpened](), kind: 71, since: v1},
		{call: is[Done](), kind: 73, since: v1},
		{call: is[TierStatus](), kind: 98, since: v2, fields: tierStatusFields()},
		{call: is[RestoreStatus](), kind: 100, since: v2},
		{call: is[RebalanceStatus](), kind: 120, since: v2, fields: rebalanceStatusFields()},
		{call: is[GrantWatched](), kind: 147, since: v2},
		{call: is[Assignment](), kind: 152, since: compat.V5, fields: assignmentFields()},
		{call: is[WatchChanges](), kind: 155, since: compat.V5},
		{call: is[DeliveryPaused](), kind: 157, since: compat.V6},
		{call: is[UnreadExtended](), kind: 169, since: compat.V6},
		{call: is[RecoveryStatus](), kind: 162, since: compat.V5, fields: recoveryStatusFields()},
		{call: is[ReplicaReport](), kind: 165, since: compat.V5},
		{call: is[NodeInspection](), kind: 173, since: compat.V6},
		{call: is[RecoveryPlan](), kind: 175, since: compat.V6},
		{call: is[MessagesSkipped](), kind: 177, since: compat.V7},
		{call: is[Transferred](), kind: 181, since: v3},
		{call: is[OpenOffsets](), kind: 183, since: v3, fields: openOffsetsFields()},
		{call: is[GroupJoined](), kind: 226, since: v3, fields: joinedFields()},
		{call: is[ConsumerAssignment](), kind: 204, since: compat.V6},
		{call: is[GroupSynced](), kind: 228, since: v3},
		{call: is[GroupDescription](), kind: 234, since: v3, fields: groupDescriptionFields()},
		{call: is[GroupList](), kind: 236, since: v3, fields: groupListFields()},
		{call: is[CompactionStatus](), kind: 241, since: v3},
		{call: is[FoundTimeSpan](), kind: 251, since: compat.V4},
	}
}

// Names of the features that several calls share.
const (
	scheduling     = "scheduling messages"
	consumerGroups = "using consumer groups"
	recovery       = "recovering a lost quorum"

	suspendedAccess = "suspending access after a recovery"
)
