package kafkatest

import (
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Events returns records with JSON values that compress like those of an application. Record i has the key "key-i",
// the header "n" with the value i, and the timestamp delta i.
func Events(count int) []kmsg.Record {
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // test data
	records := make([]kmsg.Record, count)
	for i := range records {
		value := fmt.Appendf(nil, `{"event":"order_updated","order":%d,"customer":"customer-%d","status":%q,`+
			`"shipping":{"method":"standard","warehouse":"eu-central-%d"},"total":{"currency":"EUR","cents":%d}}`,
			i, random.IntN(1000), []string{"created", "paid", "shipped"}[random.IntN(3)], random.IntN(4), random.IntN(1e5))
		records[i] = kmsg.Record{Key: fmt.Append(nil, "key-", i), Value: value, TimestampDelta64: int64(i),
			Headers: []kmsg.Header{{Key: "n", Value: fmt.Append(nil, i)}}}
	}
	return records
}
