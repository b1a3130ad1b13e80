package kafkaapi

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
)

// A client remembers versions, epochs, topic IDs and fetch sessions, and takes them to other nodes. Until an upgrade
// is finalized, those can run the release of the cluster's version. So a node hands out only what that release does.

// maxAtVersion3 has the APIs of cluster version 3, with their highest versions. The higher ones are still served, for
// clients whose configuration names a Kafka release.
var maxAtVersion3 = map[kmsg.Key]int16{
	kmsg.ApiVersions: 3, kmsg.SASLHandshake: 1, kmsg.SASLAuthenticate: 1,
	kmsg.Produce: 8, kmsg.InitProducerID: 1, kmsg.Fetch: 11, kmsg.ListOffsets: 5, kmsg.Metadata: 8,
	kmsg.FindCoordinator: 2, kmsg.JoinGroup: 9, kmsg.SyncGroup: 3, kmsg.Heartbeat: 3, kmsg.LeaveGroup: 3,
	kmsg.OffsetCommit: 7, kmsg.OffsetFetch: 5, kmsg.OffsetDelete: 0,
	kmsg.DescribeGroups: 4, kmsg.ListGroups: 5, kmsg.DeleteGroups: 1,
	kmsg.CreateTopics: 4, kmsg.DeleteTopics: 3, kmsg.CreatePartitions: 1, kmsg.DeleteRecords: 1,
	kmsg.DescribeConfigs: 2, kmsg.AlterConfigs: 1, kmsg.IncrementalAlterConfigs: 0,
	// That release lacks this one, but no client sends it without an epoch. Right after the upgrade, franz-go can get
	// an epoch from one node and need the request at another, whose versions it has not renewed yet.
	kmsg.OffsetForLeaderEpoch: 4,
}

// advertisedFrom has the APIs that are left out while the cluster can roll back to a release without them. franz-go
// chooses a group's protocol by the versions that it remembers of any node, and falls back only after a refusal, which
// an older node cannot send.
var advertisedFrom = map[kmsg.Key]compat.Version{
	kmsg.ConsumerGroupHeartbeat: compat.V5, kmsg.ShareGroupHeartbeat: compat.V5, kmsg.ConsumerGroupDescribe: compat.V6,
	kmsg.CreateACLs: compat.V6, kmsg.DeleteACLs: compat.V6, kmsg.ListConfigResources: compat.V6,
	kmsg.ShareGroupDescribe: compat.V6, kmsg.ShareFetch: compat.V6, kmsg.ShareAcknowledge: compat.V6,
	kmsg.DescribeShareGroupOffsets: compat.V6, kmsg.AlterShareGroupOffsets: compat.V6,
	kmsg.DeleteShareGroupOffsets: compat.V6,
}

var errVersionsOutdated = errors.New("the cluster was upgraded since the client asked for the API versions")

// atLeast reports whether the cluster has reached a version, as far as this node knows.
func (s *Server) atLeast(ctx context.Context, version compat.Version) bool {
	return compat.Version(s.knownVersion.Load()) >= version || s.clusterVersion(ctx) >= version
}

// clusterVersion returns the version in this node's catalog.
func (s *Server) clusterVersion(ctx context.Context) compat.Version {
	known := compat.Version(s.knownVersion.Load())
	if known == compat.Latest() {
		return known
	}
	result, _ := s.node.Engine.Submit(ctx, &call.GetRouting{}, 0)
	routing, ok := result.(*call.GetRoutingResult)
	if !ok {
		return known
	}
	s.knownVersion.Store(uint32(routing.ClusterVersion)) // a late store of an older one only costs another call
	return routing.ClusterVersion
}

func (r *request) apiVersions(req *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	if req.Version > r.api.maxVersion { // the client reads this in version 0 and tries again
		resp.Version, resp.ErrorCode = 0, int16(kafka.UnsupportedVersion)
	}
	// The node's ID is not compared, because any node can serve any request.
	if req.ClusterID != nil && *req.ClusterID != r.server.node.Engine.ClusterID(r.ctx) {
		resp.ErrorCode = r.code(kafka.RebootstrapRequired)
		return
	}
	version := r.server.clusterVersion(r.ctx)
	r.conn.advertised = max(version, compat.V1)
	resp.ApiKeys = advertise(r.server.apis, version)
}

func advertise(apis map[kmsg.Key]api, version compat.Version) (keys []kmsg.ApiVersionsResponseApiKey) {
	for _, key := range slices.Sorted(maps.Keys(apis)) {
		highest, exists := maxAtVersion3[key]
		if version >= compat.V4 {
			highest, exists = apis[key].maxVersion, version >= advertisedFrom[key]
		}
		if exists {
			keys = append(keys,
				kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MinVersion: apis[key].minVersion, MaxVersion: highest})
		}
	}
	return keys
}

// renewVersions makes a client ask for the API versions again after an upgrade, as a restart of Kafka would. Clients
// take no epoch from an old version of Metadata. Once franz-go has one from a new connection, it ignores the leaders
// that it hears of on the old ones. An admin client without ConsumerGroupDescribe reports a converted group as dead.
func (r *request) renewVersions(clusterVersion compat.Version) {
	wasAddedSince := func(added compat.Version) bool { return r.conn.advertised < added && added <= clusterVersion }
	if r.conn.advertised != 0 && (wasAddedSince(compat.V4) || wasAddedSince(compat.V6)) {
		r.closeAfter = &refusal{"upgraded", errVersionsOutdated}
	}
}

// offsetEpoch returns the leader epoch of a topic's records and offsets.
func (r *request) offsetEpoch(id model.TopicID) int32 {
	if !r.server.atLeast(r.ctx, compat.V4) {
		return kafka.NoEpoch
	}
	return kafka.FirstEpoch(id)
}
