//go:build integration

package oracle

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// difference is a deliberate difference from Kafka. Its subject is the row of the manual that says what
// Tapedeck does, and its comment here gives the reason.
type difference struct {
	subject  string
	explains func(m mismatch) bool
	diverges bool // the brokers may have different states afterwards
	isRare   bool // 10,000 sequences can miss it
}

var differences = append(shareDifferences, []difference{
	// They are out of scope.
	{subject: "Transactions", diverges: true, explains: func(m mismatch) bool {
		return m.sent(`TransactionID:|TransactionalID:|CoordinatorType:1|Attributes:(1[6-9]|2\d|3\d)\b`)
	}},
	{subject: "`group.protocol=streams`", explains: func(m mismatch) bool {
		return m.at(`^ApiVersions\.(ApiKeys|SupportedFeatures|FinalizedFeatures.*)$`)
	}},
	// librdkafka would commit nothing after a higher one; see kafka.EpochOfOffset.
	{subject: "Leader epochs of offsets", explains: func(m mismatch) bool {
		return m.at(`^OffsetFetch.*\.LeaderEpoch$`) && m.theirs == 1
	}},
	// Released clients use them.
	{subject: "Old versions", explains: func(m mismatch) bool { return m.at(`^ApiVersions\.ApiKeys\.MinVersion`) }},
	// Tapedeck's nodes replicate with raft, not with Kafka's requests.
	{subject: "Requests of brokers", explains: func(m mismatch) bool {
		isFollower := m.sent(`ReplicaID:7|ReplicaState:{ID:7`) || (m.sent(`ReplicaState:.*Epoch:5`) && m.path == "")
		return isFollower || m.sent(`LastFetchedEpoch:(1|-2)|CoordinatorType:2`)
	}},
	// A converted batch has gzip, which every client reads, or no compression. Nodes keep the producer's codec.
	{subject: "Compression", explains: func(m mismatch) bool {
		const gzip, zstd = 1, 4
		if !m.at(`RecordBatches\.Codec`) {
			return false
		}
		theirs, ours := m.theirs.(int), m.ours.(int)
		mayBeCut := m.sent(`FetchOffset:[1-9]|SessionEpoch:[1-9]`) // a session remembers offsets
		isForOldVersion := theirs == zstd && m.req.GetVersion() < 10
		return m.hasTopicCodec || (theirs != 0 && ours <= gzip && (mayBeCut || isForOldVersion))
	}},
	// Records are stored as messages, which other clients read too.
	{subject: "Batches", explains: func(m mismatch) bool {
		// Kafka reports a timestamp for a repeated batch even if the topic has CreateTime.
		isRetry := m.at(`^Produce.*LogAppendTime`) && m.ours == -1 && !m.hasTimestampType
		return isRetry || m.at(`RecordBatches\.ProducerID`) || (m.at(`RecordBatches$`) && endsEarlier(m)) ||
			fitsOtherPartitions(m) || m.at(`^Produce\.Topics\.Partitions\.(LogStartOffset|ErrorRecords)`)
	}},
	// No client sends them, and Kafka accepts some by accident.
	{subject: "Malformed batches", diverges: true, explains: func(m mismatch) bool {
		isRefused := m.ours == code(kerr.InvalidRecord) || m.ours == code(kerr.CorruptMessage) || m.ours == closed ||
			m.ours == code(kerr.UnsupportedForMessageFormat) || m.ours == code(kerr.UnsupportedCompressionType)
		return m.hasDamagedBatch && (isRefused || (m.at(`ErrorCode$`) && m.theirs != 0 && m.ours != 0))
	}},
	// Tests and development need short sessions.
	{subject: "`session.timeout.ms`", diverges: true, explains: func(m mismatch) bool {
		return m.theirs == code(kerr.InvalidSessionTimeout) && m.sent(`SessionTimeoutMillis:5999`)
	}},
	// A member that was removed must not overwrite the offsets of its successor.
	{subject: "Commits", diverges: true, explains: func(m mismatch) bool {
		return m.at(`^OffsetCommit`) && m.ours == code(kerr.UnknownMemberID) && m.sent(`Generation:-\d MemberID:`)
	}},
	// The missing batch may still be stored; see kafka.ProduceCode.
	{subject: "A gap in a producer's sequence numbers", diverges: true, explains: func(m mismatch) bool {
		isClosedAtGap := m.ours == closed && m.sent(`FirstSequence:[1-9]`) // with acks=0
		return m.at(`^Produce`) && (m.ours == code(kerr.NotEnoughReplicas) || isClosedAtGap)
	}},
	// Tapedeck cannot honor them. Without a limit on timestamps, a replayed or mirrored record can have any.
	{subject: "`unclean.leader.election.enable=true`", diverges: true, explains: func(m mismatch) bool {
		hasOtherDefault := m.at(`Configs\.`) && matches(`/message.timestamp.after.max.ms`, m.within)
		isRefused := m.theirs == code(kerr.InvalidTimestamp) || (m.theirs == closed && m.hasFutureTimestamp) // with acks=0
		return isRefused || hasOtherDefault || m.refusesKey(`message\.timestamp\.\w+\.max|unclean\.leader`)
	}},
	// Nothing can be kept on disk for longer than it is kept at all.
	{subject: "`retention.ms`", diverges: true, explains: func(m mismatch) bool {
		return m.refusesKey(`(local\.)?retention\.ms`)
	}},
	// It would be a second way to keep records forever, in which retention.ms reads back but has no effect.
	{subject: "`cleanup.policy`", diverges: true, isRare: true, explains: func(m mismatch) bool {
		return m.refusesKey(`cleanup\.policy" (Value:""|Op:SUBTRACT)`)
	}},
	// A tombstone would miss the value that its key has left in another partition.
	{subject: "Adding partitions", diverges: true, isRare: true, explains: func(m mismatch) bool {
		return m.at(`^CreatePartitions`) && m.ours == code(kerr.PolicyViolation)
	}},
	// Compaction would delete records that a group has not read.
	{subject: "Turning compaction on", diverges: true, isRare: true, explains: func(m mismatch) bool {
		return m.at(`^(Incremental)?AlterConfigs`) && m.ours == code(kerr.PolicyViolation)
	}},
	// Raft's quorum is fixed. Kafka's default is a setting of the cluster.
	{subject: "`min.insync.replicas`", diverges: true, explains: func(m mismatch) bool {
		return m.refusesKey(`min\.insync`) || (m.at(`Source$|ConfigSynonyms$`) && matches(`/min.insync.replicas`, m.within))
	}},
	// The limit is that of Tapedeck's messages, and memory bounds it.
	{subject: "`max.message.bytes`", diverges: true, explains: func(m mismatch) bool {
		return m.refusesKey(`max\.(decompressed\.)?message\.bytes`) ||
			(m.at(`Value$`) && m.theirs == "1048588" && m.ours == "1048576")
	}},
	// Nodes take flags, so the sources of topic keys are never Kafka's broker keys.
	{subject: "Broker configuration", diverges: true, explains: func(m mismatch) bool {
		// The test's Kafka has no tiered storage.
		if m.theirs == code(kerr.InvalidConfig) && m.sent(`"remote.storage.enable" Value:"true"`) {
			return true
		}
		setByTest := matches(`/(file.delete.delay.ms|segment.index.bytes)`, m.within) // see kafkaSettings
		return (setByTest && m.at(`Configs\.`)) || matches(`^/BROKER`, m.within)
	}},
	// Kafka finds a deleted record if its segment still exists. Release 97a0b851 deletes records of compacted topics.
	{subject: "DeleteRecords", diverges: true, explains: func(m mismatch) bool {
		asksForHighest := m.at(`^ListOffsets.*\.(Offset|Timestamp|LeaderEpoch)$`) && m.sent(`Timestamp:-3`)
		isCompacted := m.at(`^DeleteRecords`) && m.theirs == code(kerr.PolicyViolation)
		return (asksForHighest && m.hasDeletedRecords) || isCompacted
	}},
	// Kafka's choices follow from the order of a hash map, and the old assignments no longer hold.
	{subject: "A rebalance", diverges: true, isRare: true, explains: func(m mismatch) bool {
		hasOtherLeader := m.at(`^JoinGroup\.LeaderID`) && m.hasLostLeader
		hasOtherProtocol := m.at(`^JoinGroup\.Protocol$`) && m.hasTiedVote
		lacksAssignment := m.at(`^DescribeGroups.*MemberAssignment`) && m.ours == "[]" && m.isRebalancing
		return hasOtherLeader || hasOtherProtocol || lacksAssignment
	}},
	// Kafka leaves a member that has restarted with other topics on its old partitions.
	{subject: "Static members", diverges: true, isRare: true, explains: func(m mismatch) bool {
		isRestart := m.at(`^JoinGroup\.Generation`) && m.sent(`InstanceID:`) && m.lacks("MemberID")
		return isRestart && m.ours == m.theirs.(int)+1
	}},
	// Tapedeck balances replicas itself, and raft needs an odd number.
	{subject: "Replication factor", diverges: true, explains: func(m mismatch) bool {
		return m.ours == code(kerr.InvalidReplicaAssignment) && m.sent(`Assignment:\[{`)
	}},
	// Java's producer cannot use a response for the ID 0.
	{subject: "Topic IDs", diverges: true, explains: func(m mismatch) bool {
		return m.at(`^Produce$`) && m.ours == closed && m.req.GetVersion() >= 13 && m.lacks("TopicID")
	}},
	// Kafka's session remembers the topic's name, so its code depends on when the session first met the ID.
	{subject: "Topic IDs", explains: func(m mismatch) bool {
		isByName := m.theirs == code(kerr.UnknownTopicOrPartition) || m.theirs == code(kerr.InconsistentTopicID)
		return len(m.sessionRequests) > 0 && isByName && m.ours == code(kerr.UnknownTopicID)
	}},
	// Names appear in URLs, tables and permission rules.
	{subject: "Names", diverges: true, explains: func(m mismatch) bool {
		hasOddGroup := m.sent(`(Group:|Groups:\[|Key:|Keys:\[|" )("",?|"[^"]*\\n"|"[^"]*ggggg)`) || m.lacks("Group")
		return (hasOddGroup && m.at(`^(Offset|\w*Group|Heartbeat)`)) || (m.at(`^JoinGroup`) && m.lacks("Name"))
	}},
	// Refusing them would break programs that work with a released version.
	{subject: "Tolerated mistakes", diverges: true, explains: tolerated},
	// The checks happen in the gateway and the raft groups, in the order that all of Tapedeck's APIs share.
	{subject: "Choice of error", explains: otherError},
	// Kafka's own treatment differs by API, and follows from the order of its hash maps.
	{subject: "Repeated entries", diverges: true, explains: func(m mismatch) bool {
		return repeats(reflect.ValueOf(m.req)) || removesInstanceTwice(m.req) || m.deletesTopicTwice
	}},
	// An application can then use the same settings against a development cluster.
	{subject: "SASL without authentication", explains: func(m mismatch) bool { return m.at(`^SASL`) }},
	// The two store other bytes in other places.
	{subject: "Log directories", explains: func(m mismatch) bool {
		return m.at(`^DescribeLogDirs\.Dirs\.(Dir|TotalBytes|UsableBytes|Topics\.Partitions\.Size)$`)
	}},
}...)

// endsEarlier reports whether a fetch has stopped at a size limit, or at the end of one of Kafka's segments.
func endsEarlier(m mismatch) bool {
	theirs, ours := m.theirs.([]string), m.ours.([]string)
	common := min(len(theirs), len(ours))
	atSegmentEnd := len(theirs) > 0 && len(theirs) < len(ours)
	return slices.Equal(theirs[:common], ours[:common]) && (m.hasSmallLimit() || atSegmentEnd)
}

// fitsOtherPartitions reports whether an incremental response lacks a partition only because its records did not fit.
// Kafka fills a response with the start of a batch, where Tapedeck has room left for another partition.
func fitsOtherPartitions(m mismatch) bool {
	isIncremental := len(m.sessionRequests) > 0
	if !isIncremental || !m.at(`^Fetch\.Topics(\.Partitions)?$`) {
		return false
	}
	// A partition without records is there for its error or its new bounds, which both brokers must report.
	hasOtherNews := slices.ContainsFunc(m.unmatched, lacksRecords)
	return m.hasSmallLimit() && m.bothHaveRecords && !hasOtherNews
}

func (m mismatch) hasSmallLimit() bool { return m.sent(`MaxBytes:(1|-1|200)\b`) || m.lacks("MaxBytes") }

// hasRecords reports whether any partition in a part of a response has records.
func hasRecords(v reflect.Value) bool {
	return anyField(v, func(name string, v reflect.Value) bool { return name == "RecordBatches" && v.Len() > 0 })
}

// lacksRecords reports whether any partition in a part of a response has none.
func lacksRecords(v reflect.Value) bool {
	return anyField(v, func(name string, v reflect.Value) bool { return name == "RecordBatches" && v.Len() == 0 })
}

func tolerated(m mismatch) bool {
	if m.hasException {
		return true
	}
	switch req := m.req.(type) {
	case *kmsg.ProduceRequest:
		hasBaseOffset := m.sent(`FirstOffset:5`) && (m.theirs == code(kerr.InvalidRecord) || m.theirs == closed)
		hasEarlyZstd := req.Version < 7 && m.sent(`Attributes:4\b`)
		return hasBaseOffset || (hasEarlyZstd && (m.theirs == code(kerr.UnsupportedCompressionType) || m.theirs == closed))
	case *kmsg.ListOffsetsRequest, *kmsg.OffsetForLeaderEpochRequest:
		return m.theirs == code(kerr.FencedLeaderEpoch) && m.sent(`CurrentLeaderEpoch:-2`)
	case *kmsg.DescribeConfigsRequest: // an unknown type fails only its own resource
		return m.theirs == code(kerr.InvalidRequest) && (m.lacks("ResourceType") || m.sent(`ResourceType:UNKNOWN`))
	case *kmsg.CreateACLsRequest, *kmsg.DeleteACLsRequest: // an unknown type fails only its own entry
		return m.theirs == closed && (m.lacks("ResourceType") || m.sent(`ResourceType:UNKNOWN`))
	case *kmsg.ApiVersionsRequest:
		return m.theirs == code(kerr.InvalidRequest) || (m.theirs == code(kerr.RebootstrapRequired) && req.NodeID == 9)
	case *kmsg.FetchRequest:
		addsZeroID := req.Version >= 13 && req.SessionEpoch > 0 && m.lacks("TopicID") // it gets UNKNOWN_TOPIC_ID
		return req.IsolationLevel > 1 || (addsZeroID && m.theirs == closed)
	case *kmsg.JoinGroupRequest: // a sole member may change its protocols, and a first join only gets an ID
		return m.theirs == code(kerr.InconsistentGroupProtocol)
	case *kmsg.SyncGroupRequest:
		return req.Version >= 5 && (req.Protocol == nil || req.ProtocolType == nil)
	case *kmsg.InitProducerIDRequest:
		return m.theirs == code(kerr.InvalidRequest)
	case *kmsg.CreatePartitionsRequest:
		return m.theirs == code(kerr.InvalidReplicaAssignment) && m.sent(`Assignment:\[\]`)
	case *kmsg.MetadataRequest:
		isUnnamed := func(t kmsg.MetadataRequestTopic) bool { return t.Topic == nil && t.TopicID == [16]byte{} }
		return (req.Version < 12 && m.sent(`TopicID:`)) || slices.ContainsFunc(req.Topics, isUnnamed)
	}
	return false
}

// otherErrors has the codes of which Kafka and Tapedeck may choose different ones.
var otherErrors = map[kmsg.Key]struct{ theirs, ours []*kerr.Error }{
	kmsg.Produce: {
		theirs: []*kerr.Error{kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.InvalidRecord},
		ours:   []*kerr.Error{kerr.InvalidTopicException, kerr.InvalidRequiredAcks, kerr.UnsupportedCompressionType},
	},
	kmsg.OffsetCommit: {
		theirs: []*kerr.Error{kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.IllegalGeneration,
			kerr.GroupIDNotFound},
		ours: []*kerr.Error{kerr.UnknownMemberID, kerr.RebalanceInProgress, kerr.FencedInstanceID, kerr.IllegalGeneration},
	},
	kmsg.DeleteRecords: {
		theirs: []*kerr.Error{kerr.UnknownTopicOrPartition},
		ours:   []*kerr.Error{kerr.InvalidTopicException},
	},
	kmsg.DescribeConfigs: {
		theirs: []*kerr.Error{kerr.InvalidTopicException},
		ours:   []*kerr.Error{kerr.UnknownTopicOrPartition},
	},
	kmsg.AlterConfigs: {
		theirs: []*kerr.Error{kerr.InvalidConfig},
		ours:   []*kerr.Error{kerr.InvalidTopicException, kerr.InvalidRequest},
	},
	kmsg.IncrementalAlterConfigs: {
		theirs: []*kerr.Error{kerr.InvalidConfig},
		ours:   []*kerr.Error{kerr.InvalidTopicException, kerr.InvalidRequest},
	},
	kmsg.OffsetDelete: {
		theirs: []*kerr.Error{kerr.UnknownTopicOrPartition},
		ours:   []*kerr.Error{kerr.GroupSubscribedToTopic},
	},
	kmsg.SyncGroup: {
		theirs: []*kerr.Error{kerr.UnknownMemberID, kerr.FencedInstanceID},
		ours:   []*kerr.Error{kerr.InconsistentGroupProtocol},
	},
	kmsg.JoinGroup: {
		theirs: []*kerr.Error{kerr.UnknownMemberID},
		ours:   []*kerr.Error{kerr.InconsistentGroupProtocol},
	},
}

func otherError(m mismatch) bool {
	allowed := otherErrors[kmsg.Key(m.req.Key())]
	isAmong := func(value any, errs []*kerr.Error) bool {
		return slices.ContainsFunc(errs, func(err *kerr.Error) bool { return value == code(err) })
	}
	// One of the two reports the fault for the whole request, and the other for each partition.
	atOtherLevel := m.at(`^OffsetDelete\.ErrorCode`) &&
		((m.theirs == 0 && m.ours == code(kerr.GroupIDNotFound)) || (m.theirs == code(kerr.NonEmptyGroup) && m.ours == 0))
	// FENCED_INSTANCE_ID is fatal to librdkafka, which sends no member ID after its session has timed out.
	lacksMemberID := m.theirs == code(kerr.FencedInstanceID) && m.ours == code(kerr.UnknownMemberID) && m.lacks("MemberID")
	if atOtherLevel || lacksMemberID {
		return true
	}
	return m.at(`ErrorCode$`) && isAmong(m.theirs, allowed.theirs) && isAmong(m.ours, allowed.ours)
}

func explain(m mismatch) *difference {
	at := slices.IndexFunc(differences, func(d difference) bool { return d.explains(m) })
	if at < 0 {
		return nil
	}
	return &differences[at]
}

func code(err *kerr.Error) any { return int(err.Code) }

// at matches the API's name and the path of the field.
func (m mismatch) at(pattern string) bool {
	return matches(pattern, kmsg.NameForKey(m.req.Key())+m.path)
}

// sent matches the request as show formats it.
func (m mismatch) sent(pattern string) bool {
	return m.inAnyRequest(func(req kmsg.Request) bool { return matches(pattern, show(req)) })
}

// inAnyRequest tests the request, and the earlier ones of its fetch session, whose partitions it still has.
func (m mismatch) inAnyRequest(test func(kmsg.Request) bool) bool {
	return test(m.req) || slices.ContainsFunc(m.sessionRequests, test)
}

// refusesKey reports whether only Tapedeck has refused a request that sets a key.
func (m mismatch) refusesKey(pattern string) bool {
	return m.theirs == 0 && m.ours == code(kerr.InvalidConfig) && m.sent(`Name:"(`+pattern+`)`)
}

var patterns sync.Map

func matches(pattern, text string) bool {
	compiled, ok := patterns.Load(pattern)
	if !ok {
		compiled = regexp.MustCompile(pattern)
		patterns.Store(pattern, compiled)
	}
	return compiled.(*regexp.Regexp).MatchString(text)
}

// lacks reports whether a field whose name ends so is zero somewhere in the request.
func (m mismatch) lacks(suffix string) bool {
	isMissing := func(name string, v reflect.Value) bool { return strings.HasSuffix(name, suffix) && v.IsZero() }
	return m.inAnyRequest(func(req kmsg.Request) bool { return anyField(reflect.ValueOf(req), isMissing) })
}

// repeats reports whether a list of a request names something twice.
func repeats(req reflect.Value) bool {
	return anyField(req, func(name string, v reflect.Value) bool {
		if v.Kind() != reflect.Slice || v.Type().Elem().Kind() == reflect.Uint8 || name == "AcknowledgeTypes" {
			return false
		}
		seen := map[string]bool{}
		for _, element := range v.Seq2() {
			seen[identityOf(element)] = true
		}
		return len(seen) < v.Len()
	})
}

// deletesByNameAndID reports whether a DeleteTopics gives a topic in both ways. names has the topic of each ID.
func deletesByNameAndID(req kmsg.Request, names map[[16]byte]string) bool {
	deletion, ok := req.(*kmsg.DeleteTopicsRequest)
	if !ok {
		return false
	}
	for _, byID := range deletion.Topics {
		name, isKnown := names[byID.TopicID]
		hasName := func(t kmsg.DeleteTopicsRequestTopic) bool { return t.Topic != nil && *t.Topic == name }
		if isKnown && byID.Topic == nil && slices.ContainsFunc(deletion.Topics, hasName) {
			return true
		}
	}
	return false
}

// removesInstanceTwice reports whether a LeaveGroup names a static member by its instance ID, and then again.
func removesInstanceTwice(req kmsg.Request) bool {
	leave, ok := req.(*kmsg.LeaveGroupRequest)
	if !ok {
		return false
	}
	seen := map[string]bool{}
	for _, m := range leave.Members {
		instance, _, _ := strings.Cut(m.MemberID, "-") // Kafka's member IDs start with it
		if m.InstanceID != nil {
			instance = *m.InstanceID
		}
		if seen[instance] && matches(`^i\d$`, instance) {
			return true
		}
		seen[instance] = true
	}
	return false
}

func anyField(v reflect.Value, test func(name string, v reflect.Value) bool) bool {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() && (test(f.Name, value) || anyField(value, test)) {
				return true
			}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for _, element := range v.Seq2() {
			if anyField(element, test) {
				return true
			}
		}
	}
	return false
}
