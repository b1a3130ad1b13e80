package gateway

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// listingCatalog counts how often all topics are listed.
type listingCatalog struct {
	call.Catalog
	listings *int
}

func (c listingCatalog) Topics() []*model.Topic {
	*c.listings++
	return c.Catalog.Topics()
}

type listingHost struct {
	*fake
	listings int
}

func (h *listingHost) Catalog() call.Catalog { return listingCatalog{h.fake.Catalog(), &h.listings} }

func TestLocatingAMissingTopicSearchesForNoSimilarName(t *testing.T) {
	h := &listingHost{fake: newFake(t)}
	g := New(h.g.cfg, h)
	l := &locator{g: g}
	if _, err := l.lookUp(&call.Position{Topic: "order"}); err == nil || err.Code != model.NotFound || h.listings > 0 {
		t.Errorf("got %v after %d searches", err, h.listings)
	}
}

func TestOnePrincipalsPollsLeaveRoomForOthers(t *testing.T) {
	f := newFake(t)
	f.g.cfg.MaxRequests = 400
	var ids []uint64
	last := uint64(0)
	admitted := func(principal string) (n int) {
		for ; ; n++ {
			last++
			f.g.Request(last, &call.Authenticated{Caller: auth.Caller{Principal: principal, Builtin: auth.Admin},
				Call: &call.Fetch{Topic: "orders", Wait: time.Minute}}, model.Never)
			if _, refused := f.replies[last]; refused {
				return n
			}
			ids = append(ids, last)
		}
	}
	if got := []int{admitted("a"), admitted("b")}; !slices.Equal(got, []int{300, 60}) {
		t.Errorf("a and b got %v places", got)
	}
	for i := range 50 {
		admitted(fmt.Sprint(i))
	}
	if len(f.g.requests) > 375 {
		t.Errorf("polls have %d of 400 places", len(f.g.requests))
	}
	for _, id := range ids {
		f.g.Cancel(id)
	}
	if len(f.g.access.requests) != 0 {
		t.Errorf("still counted: %v", f.g.access.requests)
	}
}

// Clients check the health of each node that they wait for, so the check must not visit every partition.
func TestStatusOfOneGroupVisitsNoOther(t *testing.T) {
	f := newFake(t)
	f.leaders[model.MetaGroup] = "b"
	f.request(1, &call.GetCluster{Group: model.MetaGroup})
	groups := f.result(1).(*call.GetClusterResult).Groups
	if len(groups) != 1 || groups[0].ID != model.MetaGroup || groups[0].Leader != "b" {
		t.Errorf("got %+v, want the metadata group with its leader", groups)
	}
	if f.statuses != 0 {
		t.Error("the status of all replicas was collected")
	}
}
