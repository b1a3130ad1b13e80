//go:build integration

package oracle

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareCircumstances are what a difference of share groups may depend on, apart from the request.
type shareCircumstances struct {
	hasSeveralMembers bool // the group has had
	hasGap            bool // an earlier request has acknowledged one
	acksUnheldRecord  bool // the request does
	// Of the records that a ShareFetch can get, the most deliveries that one has used, and the group's limit.
	usedDeliveries, deliveryLimit int16
}

// shareDifferences are rows of the manual's table of share groups.
var shareDifferences = []difference{
	// Any node serves any partition of a subscription, so dividing them would only idle members. The limits
	// that take its place do not apply to these sequences, which fetch one partition.
	{subject: "Assignment", explains: func(m mismatch) bool {
		isRepeated := m.at(`^ShareGroupHeartbeat\.Assignment$`) && m.theirs == nil
		isDivided := m.at(`^ShareGroup.*\.Assignment\.TopicPartitions\.Partitions$`) && m.ours == "[0 1]"
		return isRepeated || (isDivided && m.hasSeveralMembers) || m.at(`^ShareGroupDescribe\.Groups\.Assignor$`)
	}},
	// A subscription leases messages, not batches, and isolates a last attempt by its own rule.
	{subject: "Acquiring", diverges: true, explains: func(m mismatch) bool {
		if m.at(`^ShareFetch\.Topics$`) { // the last attempt waits for a member without other records
			return len(m.ours.([]string)) == 0 && m.usedDeliveries == m.deliveryLimit-1
		}
		if !m.at(`^ShareFetch\.Topics\.Partitions\.Records$`) {
			return false
		}
		req := m.req.(*kmsg.ShareFetchRequest)
		theirs, ours := m.theirs.(string), m.ours.(string)
		isAtLimit := len(strings.Fields(ours)) == int(req.MaxRecords)
		cutsBatch := req.ShareAcquireMode != recordLimitMode && strings.HasPrefix(theirs, ours)
		hasOtherOrder := m.usedDeliveries > 0
		isThrottled := 2*m.usedDeliveries >= m.deliveryLimit // Kafka then acquires fewer
		return (isAtLimit && (cutsBatch || hasOtherOrder)) || isThrottled
	}},
	// Clients send a gap for a record that they did not get, which must not discard it. Kafka checks no offset
	// below the group's start.
	{subject: "Acknowledgements", diverges: true, explains: func(m mismatch) bool {
		returnsGap := m.hasGap && m.at(`^ShareFetch\.Topics(\.Partitions\.Records)?$`)
		return returnsGap || (m.acksUnheldRecord && m.theirs == 0 && m.ours == code(kerr.InvalidRecordState))
	}},
	{subject: "Acknowledgements", explains: func(m mismatch) bool {
		isBeyondEnd := m.theirs == code(kerr.InvalidRequest) && m.sent(`AcknowledgeTypes:\[[12]\]`)
		hasOtherCode := m.acksUnheldRecord && m.ours == code(kerr.InvalidRecordState) &&
			(isBeyondEnd || m.theirs == code(kerr.UnknownTopicOrPartition))
		return hasOtherCode || (m.hasGap && m.at(`^DescribeShareGroupOffsets.*\.(StartOffset|Lag)$`))
	}},
	// The keys are settings of subscriptions, and nodes take flags.
	{subject: "Group configuration", explains: func(m mismatch) bool {
		if !m.at(`^DescribeConfigs\.Resources\.Configs`) || !strings.HasPrefix(m.within, "/GROUP_CONFIG") {
			return false
		}
		setByTest := matches(`assignment\.interval|assignor\.offload`, m.within) // see kafkaSettings
		hasOtherDefault := (m.theirs == "2000" && m.ours == "10000") ||
			(matches(`copy\.record`, m.within) && m.ours == "true")
		return setByTest || hasOtherDefault || m.at(`ConfigSynonyms$`) || lacksOnlyUnusedKeys(m)
	}},
	// Kafka would drop the dead letters, or their contents.
	{subject: "Group configuration", diverges: true, explains: func(m mismatch) bool {
		return m.refusesKey(`errors\.deadletterqueue\.topic\.name" Value:"dlq\.missing`) ||
			m.refusesKey(`errors\.deadletterqueue\.copy\.record\.enable" Value:"false`)
	}},
	// As in the consumer protocol. Clients join again after this code.
	{subject: "Unknown members", explains: func(m mismatch) bool {
		isMissing := m.theirs == code(kerr.GroupIDNotFound) && m.sent(`-missing"`)
		return m.at(`^ShareGroupHeartbeat`) && isMissing && m.ours == code(kerr.UnknownMemberID)
	}},
	// A subscription has a cursor on every partition from its creation on. Kafka reports what it has last stored.
	{subject: "Start offsets", explains: func(m mismatch) bool {
		hasAllPartitions := m.at(`^DescribeShareGroupOffsets\.Groups\.Topics\.Partitions$`) &&
			len(m.ours.([]string)) > len(m.theirs.([]string))
		isNewer := m.at(`^DescribeShareGroupOffsets.*\.StartOffset$`) && m.ours.(int) > m.theirs.(int)
		return hasAllPartitions || isNewer || (m.at(`^DescribeShareGroupOffsets.*\.(StartOffset|Lag)$`) && m.theirs == -1)
	}},
}

func lacksOnlyUnusedKeys(m mismatch) bool {
	for _, config := range m.unmatched {
		if !matches(`^streams\.|\.assignor\.offload\.enable$`, identityOf(config)) {
			return false
		}
	}
	return len(m.unmatched) > 0
}
