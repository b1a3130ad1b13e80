package batch

import (
	"hash/crc32"

	"github.com/tapedeck/tapedeck/core/model"
)

// WithProducer returns a copy of the batch with another producer and epoch.
func (v View) WithProducer(id model.ProducerID, epoch model.Epoch) View {
	v = v.Clone()
	le.PutUint64(v[48:], uint64(id))
	le.PutUint64(v[56:], uint64(epoch))
	le.PutUint32(v[32:], crc32.Checksum(v[36:], castagnoli))
	return v
}
