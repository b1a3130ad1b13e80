package dlq

import (
	"fmt"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestReturnPartition(t *testing.T) {
	// The hash puts this key into partition 1 of 2, and into 3 of 4.
	var key []byte
	among := func(count uint32) model.Partition { return batch.PartitionFor(key, count, model.XXH64) }
	for i := 0; key == nil || among(4) != 3 || among(3) == 2; i++ {
		key = fmt.Append(nil, i)
	}
	placed := batch.Attribute{Name: AttributePlacedBy, Value: Publisher}
	old := batch.Attribute{Name: deadletter.NativePrefix + "append-time", Value: "1970-01-01T00:00:00Z"}
	for name, test := range map[string]struct {
		origin     string
		attribute  batch.Attribute
		mapVersion uint32
		want       model.Partition
	}{
		"placed by Kafka":                     {"1", placed, 1, 1},
		"placed by Kafka before 0.7.0":        {"1", batch.Attribute{}, 1, 1},
		"placed by Kafka, and the topic grew": {"1", placed, 2, 1},
		"hashed, and the topic grew":          {"1", batch.Attribute{}, 2, 3},
		"no partition count explains it":      {"2", batch.Attribute{}, 2, 2},
		"hashed in a deleted topic":           {"1", old, 1, 3},
		"the partition does not exist":        {"4", placed, 1, 3},
		"no origin":                           {"", placed, 1, 3},
	} {
		topic := &model.Topic{Partitions: make([]model.GroupID, 4), MapVersion: test.mapVersion, Created: 1}
		letter := &batch.Message{Key: key, Attributes: []batch.Attribute{
			{Name: deadletter.NativePrefix + "partition", Value: test.origin}, test.attribute}}
		if got := ReturnPartition(letter, topic); got != test.want {
			t.Errorf("%s: partition %d, want %d", name, got, test.want)
		}
	}
}
