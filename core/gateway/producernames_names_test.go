package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

// fakeHost answers each opening with the next of opened.
type fakeHost struct {
	opened []call.OpenProducerCallResult
	names  []string
	result call.ClientResult
	sent   []func()
}

// In a renewingCatalog, every name is due.
type renewingCatalog struct{ grouptest.EmptyCatalog }

func (c renewingCatalog) ProducerToRenew(id model.ProducerID) (model.ProducerID, bool) {
	return id, true
}

func (h *fakeHost) Catalog() call.Catalog                          { return renewingCatalog{} }
func (h *fakeHost) Reply(result call.ClientResult, _ *model.Error) { h.result = result }
func (h *fakeHost) SendDetached(_ call.Request, done func())       { h.sent = append(h.sent, done) }

func (h *fakeHost) OpenName(name string, then func(*call.OpenProducerCallResult)) {
	h.names = append(h.names, name)
	then(&h.opened[len(h.names)-1])
}

func TestOpenAnonymous(t *testing.T) {
	type results = []call.OpenProducerCallResult
	anonymous, _ := model.AnonymousProducer(8, 1)
	for name, c := range map[string]struct {
		opened   results
		lastName string
		want     model.ProducerID
	}{
		"first issuer": {results{{ID: 8, Epoch: 1}}, "anonymous-producers.0", anonymous},
		"used up":      {results{{ID: 1, Epoch: 1 << 24}, {ID: 8, Epoch: 1}}, "anonymous-producers.1", anonymous},
		"no ID fits":   {results{{ID: 1 << 40, Epoch: 1}, {ID: 1<<40 + 1, Epoch: 1}}, "random", 1<<40 + 1},
	} {
		h := &fakeHost{opened: c.opened}
		new(producerNames).openAnonymous(h, &call.OpenProducerCall{Name: "random", Anonymous: true})
		got := h.result.(*call.OpenProducerCallResult)
		if got.ID != c.want || h.names[len(h.names)-1] != c.lastName {
			t.Errorf("%s: got %+v after opening %v", name, got, h.names)
		}
	}
}

func TestRenewalsAreLimited(t *testing.T) {
	var s producerNames
	h := &fakeHost{}
	for publish := range model.ProducerID(4 * maxRenewals) {
		if id, isDue := s.Due(h.Catalog(), 1+publish/2); isDue {
			s.Renew(h, id)
		}
	}
	if len(h.sent) != maxRenewals {
		t.Fatalf("%d renewals were sent", len(h.sent))
	}
	h.sent[0]()
	if _, isDue := s.Due(h.Catalog(), 1); !isDue {
		t.Error("a renewal that has ended bars the next one")
	}
}
