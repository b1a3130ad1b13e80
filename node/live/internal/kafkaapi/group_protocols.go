package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/kafka"
)

// Tapedeck has only the classic group protocol. Like a Kafka that has the others turned off, it advertises their
// heartbeats and refuses them. librdkafka would otherwise wait for ever for a coordinator that has the request.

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
