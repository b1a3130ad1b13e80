package kafkaapi

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/internal/kafka"
)

// Tapedeck has only the classic group protocol. Like a Kafka that has the others turned off, it advertises their
// heartbeats and refuses them. librdkafka would otherwise wait for ever for a coordinator that has the request.

// advertisedFromVersion5 are left out while the cluster can roll back. franz-go chooses a group's protocol by the
// versions that it remembers of any node, and falls back only after a refusal, which an older node cannot send.
var advertisedFromVersion5 = []kmsg.Key{kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat}

var (
	errConsumerProtocol = kafka.Errorf(kafka.UnsupportedVersion,
		"Tapedeck does not support group.protocol=consumer; use group.protocol=classic")
	errShareGroups = kafka.Errorf(kafka.UnsupportedVersion, "Tapedeck does not support share groups")
)

func (r *request) consumerGroupHeartbeat(_ *kmsg.ConsumerGroupHeartbeatRequest,
	resp *kmsg.ConsumerGroupHeartbeatResponse,
) {
	resp.ErrorCode, resp.ErrorMessage = r.fail(errConsumerProtocol)
}

func (r *request) shareGroupHeartbeat(_ *kmsg.ShareGroupHeartbeatRequest, resp *kmsg.ShareGroupHeartbeatResponse) {
	resp.ErrorCode, resp.ErrorMessage = r.fail(errShareGroups)
}

// atVersion5 reports whether the local catalog has cluster version 5, which never ends.
func (s *Server) atVersion5(ctx context.Context) bool {
	if !s.isAtVersion5.Load() {
		result, _ := s.node.Engine.Submit(ctx, &call.GetRouting{}, 0)
		if routing, ok := result.(*call.GetRoutingResult); ok && routing.ClusterVersion >= compat.V5 {
			s.isAtVersion5.Store(true)
		}
	}
	return s.isAtVersion5.Load()
}
