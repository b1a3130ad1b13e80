package meta

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/meta", map[string]fixtures.Codec{
		"founding": fixtures.Wire[Founding],
		"command":  fixtures.Wire[command],
		"snapshot": func(data []byte) (any, []byte, error) {
			var s state
			if err := wire.Decode(data, &s); err != nil {
				return nil, nil, err
			}
			encoded := wire.Encode(&s)
			return withProducersInASlice(&s), encoded, nil
		},
	})
}

// withProducersInASlice returns the fields of a state under the names that the samples have recorded.
func withProducersInASlice(s *state) any {
	var list []producer
	for p := range s.producers.all() {
		list = append(list, producer{name: p.name, epoch: p.epoch})
	}
	s.producers = producerList{}
	return fixtures.Merged{s, struct{ producers []producer }{list}}
}
