package partition

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/partition", map[string]fixtures.Codec{
		"command": fixtures.Wire[command],
		"snapshot": func(data []byte) (any, []byte, error) {
			m := New(Config{})
			if err := m.Restore(data); err != nil {
				return nil, nil, err
			}
			view := struct {
				state     state
				producers []producer
			}{state: m.st}
			view.state.producers = producers{}
			for p := range m.st.producers.all() {
				view.producers = append(view.producers,
					producer{id: p.id, epoch: p.epoch, next: p.next, last: p.last, ring: p.ring})
			}
			return view, m.Snapshot(), nil
		},
	})
}
