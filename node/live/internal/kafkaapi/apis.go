package kafkaapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// api is one request type. Its versions are [minVersion, maxVersion].
type api struct {
	minVersion, maxVersion int16
	serve                  func(*request)
	maxBytes               int  // of a request; 0: defaultRequestBytes
	open                   bool // needs no authentication
}

// apis returns the table of served APIs. Clients infer a broker's release from the highest versions, so those are all
// Kafka 4.4's.
func apis() map[kmsg.Key]api {
	return map[kmsg.Key]api{
		kmsg.ApiVersions:      open(handle(0, 5, (*request).apiVersions)),
		kmsg.SASLHandshake:    open(handle(0, 1, (*request).saslHandshake)),
		kmsg.SASLAuthenticate: open(handle(0, 2, (*request).saslAuthenticate)),
		// librdkafka needs version 0 in the list. As in Kafka, the message formats of versions 0 to 2 are refused.
		kmsg.Produce:         handle(0, 13, (*request).produce),
		kmsg.InitProducerID:  handle(0, 5, (*request).initProducerID),
		kmsg.Fetch:           handle(4, 18, (*request).fetch),
		kmsg.ListOffsets:     handle(1, 11, (*request).listOffsets),
		kmsg.Metadata:        handle(0, 13, (*request).metadata),
		kmsg.FindCoordinator: handle(0, 6, (*request).findCoordinator),

		kmsg.DescribeCluster:            handle(0, 2, (*request).describeCluster),
		kmsg.DescribeTopicPartitions:    handle(0, 0, (*request).describeTopicPartitions),
		kmsg.DescribeLogDirs:            handle(1, 5, (*request).describeLogDirs),
		kmsg.ListPartitionReassignments: handle(0, 0, (*request).listReassignments),
		kmsg.OffsetForLeaderEpoch:       handle(2, 4, (*request).offsetForLeaderEpoch),
		kmsg.DescribeACLs:               handle(1, 3, (*request).describeACLs),
		kmsg.CreateACLs:                 handle(1, 3, (*request).createACLs),
		kmsg.DeleteACLs:                 handle(1, 3, (*request).deleteACLs),

		kmsg.JoinGroup:      handle(0, 9, (*request).joinGroup),
		kmsg.SyncGroup:      handle(0, 5, (*request).syncGroup),
		kmsg.Heartbeat:      handle(0, 4, (*request).heartbeat),
		kmsg.LeaveGroup:     handle(0, 5, (*request).leaveGroup),
		kmsg.OffsetCommit:   handle(0, 10, (*request).offsetCommit),
		kmsg.OffsetFetch:    handle(0, 10, (*request).offsetFetch),
		kmsg.OffsetDelete:   handle(0, 0, (*request).offsetDelete),
		kmsg.DescribeGroups: handle(0, 6, (*request).describeGroups),
		kmsg.ListGroups:     handle(0, 5, (*request).listGroups),
		kmsg.DeleteGroups:   handle(0, 3, (*request).deleteGroups),

		kmsg.ConsumerGroupHeartbeat: handle(0, 1, (*request).consumerGroupHeartbeat),
		kmsg.ConsumerGroupDescribe:  handle(0, 1, (*request).consumerGroupDescribe),

		kmsg.ShareGroupHeartbeat:       handle(1, 1, (*request).shareGroupHeartbeat),
		kmsg.ShareGroupDescribe:        handle(1, 1, (*request).shareGroupDescribe),
		kmsg.ShareFetch:                handle(1, 2, (*request).shareFetch),
		kmsg.ShareAcknowledge:          handle(1, 2, (*request).shareAcknowledge),
		kmsg.DescribeShareGroupOffsets: handle(0, 1, (*request).describeShareGroupOffsets),
		kmsg.AlterShareGroupOffsets:    handle(0, 0, (*request).alterShareGroupOffsets),
		kmsg.DeleteShareGroupOffsets:   handle(0, 0, (*request).deleteShareGroupOffsets),

		kmsg.CreateTopics:            handle(0, 7, (*request).createTopics),
		kmsg.DeleteTopics:            handle(0, 6, (*request).deleteTopics),
		kmsg.CreatePartitions:        handle(0, 3, (*request).createPartitions),
		kmsg.DeleteRecords:           handle(0, 2, (*request).deleteRecords),
		kmsg.DescribeConfigs:         handle(0, 4, (*request).describeConfigs),
		kmsg.AlterConfigs:            handle(0, 2, (*request).alterConfigs),
		kmsg.IncrementalAlterConfigs: handle(0, 1, (*request).incrementalAlterConfigs),
		kmsg.ListConfigResources:     handle(0, 1, (*request).listConfigResources),
	}
}

// isListing reports whether the size of a request's response depends on how much the cluster holds.
func isListing(req kmsg.Request) bool {
	switch req := req.(type) {
	case *kmsg.DeleteACLsRequest:
		return true
	case *kmsg.MetadataRequest:
		return wantsAllTopics(req)
	case *kmsg.CreateTopicsRequest:
		return len(req.Topics) > maxParallel // each topic's whole configuration is returned
	case *kmsg.OffsetFetchRequest:
		wantsAll := func(g kmsg.OffsetFetchRequestGroup) bool { return g.Topics == nil }
		return (req.Version < 8 && req.Topics == nil) || slices.ContainsFunc(req.Groups, wantsAll)
	case *kmsg.DescribeGroupsRequest, *kmsg.ListGroupsRequest, *kmsg.DescribeConfigsRequest, *kmsg.DescribeACLsRequest,
		*kmsg.DescribeLogDirsRequest, *kmsg.DescribeTopicPartitionsRequest, *kmsg.ListPartitionReassignmentsRequest,
		*kmsg.ConsumerGroupDescribeRequest, *kmsg.ShareGroupDescribeRequest, *kmsg.DescribeShareGroupOffsetsRequest,
		*kmsg.ListConfigResourcesRequest:
		return true
	}
	return false
}

// handle adapts a handler, which fills in a response that has kmsg's defaults.
func handle[Q kmsg.Request, R kmsg.Response](minVersion, maxVersion int16, f func(*request, Q, R)) api {
	return api{minVersion: minVersion, maxVersion: maxVersion,
		serve: func(r *request) { f(r, r.body.(Q), r.response.(R)) }}
}

func open(a api) api {
	a.open = true
	return a
}
