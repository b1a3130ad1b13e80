package kafkaapi

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// A response with the configurations of topics is a thousand times as large as its request.
const (
	// maxDescribed bounds the configurations in a response.
	maxDescribed = 10_000
	// configBytes estimates the memory of one configuration while its response is built.
	configBytes = 8 << 10
	// configEntryBytes is the memory of one key or synonym, apart from its texts.
	configEntryBytes = 128
	// maxUnreservedConfigs are built in the turn of a listing. Larger responses reserve their memory.
	maxUnreservedConfigs = 128
)

var (
	errTooManyDescribed = kafka.Errorf(kafka.InvalidRequest, "a request can name at most %d resources", maxDescribed)
	errConfigsTooLarge  = kafka.Errorf(kafka.InvalidRequest,
		"the configurations exceed this node's memory for responses; name fewer resources or keys")
)

// configCount returns the number of configurations that the response to a request can have.
func configCount(req kmsg.Request) int {
	switch req := req.(type) {
	case *kmsg.DescribeConfigsRequest:
		return min(len(req.Resources), maxDescribed)
	case *kmsg.CreateTopicsRequest:
		return min(len(req.Topics), maxDescribed)
	}
	return 0
}

// reserveConfigs waits for the memory to build a response with many configurations.
func (r *request) reserveConfigs(count int) (release func()) {
	responses := r.server.node.Control.Responses
	// Two of the highest charge never fit, so the largest responses are built one at a time.
	charge := min(count*configBytes, responses.Largest()/16*9)
	memory := responses.Hold(engine.ClientOf(r.ctx))
	memory.Await(r.ctx, charge, charge) // if r.ctx ends, the handler's calls fail at once
	return memory.Release
}

// configRoom bounds the memory of one DescribeConfigs response. It is safe for concurrent use.
type configRoom struct{ left atomic.Int64 }

func (r *request) newConfigRoom() *configRoom {
	room := &configRoom{}
	room.left.Store(2 * r.server.node.Control.Budgets.ResponseBytes) // the encoded response takes less than half
	return room
}

// check returns the error of the resource with an index, if the response has no room for it.
func (c *configRoom) check(index int) *kafka.Error {
	switch {
	case index >= maxDescribed:
		return errTooManyDescribed
	case c.left.Load() <= 0:
		return errConfigsTooLarge
	}
	return nil
}

// use counts an entry of the response. Texts count twice, for the growing buffer that encodes them.
func (c *configRoom) use(req *kmsg.DescribeConfigsRequest, e kafka.ConfigEntry) {
	size := configEntryBytes + 2*(len(e.Name)+len(e.Value))
	if req.IncludeSynonyms {
		size *= 2
	}
	if req.IncludeDocumentation {
		size += 2 * len(e.Doc)
	}
	c.left.Add(-int64(size))
}
