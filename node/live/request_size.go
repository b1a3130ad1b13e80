package live

import (
	"context"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// requestTooLong refuses a request that was not read, so its topic is unknown.
func requestTooLong() *model.Error {
	return model.Invalid("request", "is too long; at most %d bytes are allowed: send it in parts "+
		"(topics with large messages allow %d)", model.MaxRequestBytes, model.MaxLargeRequestBytes)
}

// checkSize applies the size limit of a decoded request, which can depend on its topic.
func (t *taken) checkSize(ctx context.Context, request any, size int) *model.Error {
	limit := model.MaxRequestBytes
	if t.adapted {
		limit = model.MaxLargeRequestBytes // the gateway applies the topic's limit
	} else if r, ok := request.(interface{ GetTopic() string }); ok {
		// The local catalog may lag, so only a fresh read can refuse a request.
		for _, fresh := range [...]bool{false, true} {
			if size <= limit {
				break
			}
			result, err := t.node.ask(ctx, &call.Lookup{Topic: r.GetTopic(), Fresh: fresh}, 0)
			if err != nil && err.Code != model.NotFound {
				return err
			}
			if found, ok := result.(*call.LookupResult); ok {
				limit = model.RequestLimit(int(found.Topic.Settings.MaxMessageBytes))
			}
		}
	}
	if size > limit {
		return model.Invalid("request", "has %d bytes; at most %d are allowed: send it in parts", size, limit)
	}
	return nil
}
