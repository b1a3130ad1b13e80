package kafkaapi

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/kafka"
)

func (r *request) apiVersions(req *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	if req.Version > r.api.maxVersion { // the client reads this in version 0 and tries again
		resp.Version, resp.ErrorCode = 0, int16(kafka.UnsupportedVersion)
	}
	// The node's ID is not compared, because any node can serve any request.
	if req.ClusterID != nil && *req.ClusterID != r.server.node.Engine.ClusterID(r.ctx) {
		resp.ErrorCode = r.code(kafka.RebootstrapRequired)
		return
	}
	for _, key := range slices.Sorted(maps.Keys(r.server.apis)) {
		served := r.server.apis[key]
		resp.ApiKeys = append(resp.ApiKeys,
			kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MinVersion: served.minVersion, MaxVersion: served.maxVersion})
	}
}
