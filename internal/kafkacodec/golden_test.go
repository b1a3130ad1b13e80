package kafkacodec

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "internal/kafkacodec", map[string]fixtures.Codec{"stored batch": recodeStoredBatch})
}

// recodeStoredBatch unpacks a batch.Kafka, and stores the Kafka batch in its body again.
func recodeStoredBatch(data []byte) (any, []byte, error) {
	const sizePrefixBytes = 4
	v, err := batch.Parse(data)
	if err != nil {
		return nil, nil, err
	}
	messages, err := v.Messages(unpack)
	if err != nil {
		return nil, nil, err
	}
	again, invalid := store(v.Body()[sizePrefixBytes:], batch.Kafka, v.Base())
	if invalid != nil {
		return nil, nil, errors.New(invalid.Message)
	}
	again.StampWith(v.Base(), v.AppendTime(), batch.TimesOf(messages))
	for i := range messages {
		m := &messages[i]
		m.Key = abbreviate(m.Key)
		for j, a := range m.Attributes {
			m.Attributes[j].Value = hex.EncodeToString(abbreviate([]byte(a.Value)))
		}
	}
	return messages, again, nil
}

// abbreviate replaces a long value by its digest, which keeps the samples small.
func abbreviate(value []byte) []byte {
	if len(value) <= 256 {
		return value
	}
	sum := sha256.Sum256(value)
	return sum[:]
}
