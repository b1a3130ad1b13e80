package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/kafka"
)

// Like a Kafka that has share groups turned off, Tapedeck advertises their heartbeat and refuses it. librdkafka would
// otherwise wait for ever for a coordinator that has the request.

var errShareGroups = kafka.Errorf(kafka.UnsupportedVersion, "Tapedeck does not support share groups")

func (r *request) shareGroupHeartbeat(_ *kmsg.ShareGroupHeartbeatRequest, resp *kmsg.ShareGroupHeartbeatResponse) {
	resp.ErrorCode, resp.ErrorMessage = r.fail(errShareGroups)
}
