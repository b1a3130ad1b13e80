package kafkaapi_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	core "github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
	"github.com/tapedeck/tapedeck/internal/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/internal/kafkaapi"
)

// A generation has all members only if their joins can wait at the same time.
func TestLargeJoinsWaitTogether(t *testing.T) {
	const members = 60
	var waiting atomic.Int64
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Memory = 256 << 20
		cfg.Intercept = func(req core.Client, handle handler) (core.ClientResult, *model.Error) {
			if _, ok := req.(*core.JoinGroup); ok {
				waiting.Add(1)
				<-t.Context().Done()
			}
			return handle()
		}
	})
	join := kafkatest.Join("g")
	join.Protocols[0].Metadata = make([]byte, 400*80)
	for range members {
		must(c.dial("n1").Send(join))
	}
	eventually(t, "all joins wait", func() bool { return waiting.Load() == members })
}

func TestBatchesThatExpandMoreThanExpected(t *testing.T) {
	c := start(t, 1)
	offset := int64(0)
	for name, codec := range kafkaapi.Codecs {
		header := kmsg.RecordBatch{ProducerID: -1, Attributes: int16(codec.Type)}
		compress := codec.Compress
		if codec.Type == kafka.Gzip { // the size at the end is only that of the last member
			compress = func(raw []byte) []byte {
				return append(codec.Compress(raw[:900_000]), codec.Compress(raw[900_000:])...)
			}
		}
		batch := kafkatest.Batch(header, compress, kmsg.Record{Value: append([]byte(name), make([]byte, 900_000)...)})
		c.produce(kafkatest.Produce("t", 0, batch), 0, offset)
		got := must(kafkatest.Records(c.fetch(kafkatest.Fetch("t", offset))[0].RecordBatches))
		equal(t, fmt.Sprint("bytes of ", name), len(got[0].Value), len(name)+900_000)
		offset++
	}
}
