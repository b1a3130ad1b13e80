package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// fakeHost answers each opening with the next of opened. It is also the catalog, in which every name is due.
type fakeHost struct {
	renewingCatalog
	opened []call.OpenProducerCallResult
	names  []string
	result call.ClientResult
	sent   []func()
}

type renewingCatalog struct {
	call.Catalog
	version compat.Version
}

func (c renewingCatalog) ClusterVersion() compat.Version { return c.version }

func (c renewingCatalog) ProducerToRenew(id model.ProducerID) (model.ProducerID, bool) {
	return id, true
}

func (h *fakeHost) Catalog() call.Catalog                          { return h.catalog }
func (h *fakeHost) Reply(result call.ClientResult, _ *model.Error) { h.result = result }
func (h *fakeHost) RequireFeature(_ compat.Feature, then func())   { then() }
func (h *fakeHost) SendDetached(_ call.Request, done func())       { h.sent = append(h.sent, done) }

func (h *fakeHost) OpenName(name string, then func(*call.OpenProducerCallResult)) {
	h.names = append(h.names, name)
	then(&h.opened[len(h.names)-1])
}

func TestOpenAnonymous(t *testing.T) {
	type results = []call.OpenProducerCallResult
	anonymous, _ := model.AnonymousProducer(8, 1)
	for name, c := range map[string]struct {
		version  compat.Version
		opened   results
		lastName string
		want     model.ProducerID
	}{
		"first issuer":  {compat.V3, results{{ID: 8, Epoch: 1}}, "anonymous-producers.0", anonymous},
		"used up":       {compat.V7, results{{ID: 1, Epoch: 1 << 24}, {ID: 8, Epoch: 1}}, "anonymous-producers.1", anonymous},
		"no ID fits":    {compat.V7, results{{ID: 1 << 40, Epoch: 1}, {ID: 1<<40 + 1, Epoch: 1}}, "random", 1<<40 + 1},
		"older cluster": {compat.V2, results{{ID: 8, Epoch: 1}}, "random", 8},
	} {
		h := &fakeHost{catalog: renewingCatalog{version: c.version}, opened: c.opened}
		new(ProducerNames).OpenAnonymous(h, &call.OpenProducerCall{Name: "random", Anonymous: true})
		got := h.result.(*call.OpenProducerCallResult)
		if got.ID != c.want || h.names[len(h.names)-1] != c.lastName {
			t.Errorf("%s: got %+v after opening %v", name, got, h.names)
		}
	}
}

func TestRenewalsAreLimited(t *testing.T) {
	var s ProducerNames
	h := &fakeHost{}
	for publish := range model.ProducerID(4 * maxRenewals) {
		if id, isDue := s.Due(h.catalog, 1+publish/2); isDue {
			s.Renew(h, id)
		}
	}
	if len(h.sent) != maxRenewals {
		t.Fatalf("%d renewals were sent", len(h.sent))
	}
	h.sent[0]()
	if _, isDue := s.Due(h.catalog, 1); !isDue {
		t.Error("a renewal that has ended bars the next one")
	}
}
