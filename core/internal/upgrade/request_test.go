package upgrade

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

const pingTimeout = time.Second

type fakeCatalog struct {
	call.Catalog
	active compat.Version
}

func (c fakeCatalog) Version() uint64                { return uint64(c.active) }
func (c fakeCatalog) ClusterVersion() compat.Version { return c.active }
func (c fakeCatalog) Nodes() []*model.Node           { return []*model.Node{{ID: "a"}, {ID: "b"}} }

// fakeHost is a cluster of version 7 whose nodes a and b support version 8. Waits end at once, in virtual time.
// The named nodes have a fault.
type fakeHost struct {
	silent, outdated, lowDisk model.NodeID
	neverPrepares             model.NodeID

	now              model.Mono
	active, prepared compat.Version
	result           call.ClientResult
	err              *model.Error
}

func (h *fakeHost) serve(c *call.UpgradeCluster) {
	h.active = compat.V7
	h.prepared = compat.V7
	Serve(h, c, pingTimeout)
}

func (h *fakeHost) Now() model.Mono                          { return h.now }
func (h *fakeHost) Catalog() call.Catalog                    { return fakeCatalog{active: h.active} }
func (h *fakeHost) WithFreshCatalog(then func(call.Catalog)) { then(h.Catalog()) }
func (h *fakeHost) Ping(n model.NodeID, _ model.Mono) bool   { return n != h.silent }
func (h *fakeHost) Up(model.NodeID) bool                     { return true }
func (h *fakeHost) DiskLow(n model.NodeID) bool              { return n == h.lowDisk }
func (h *fakeHost) DiskHangs() bool                          { return false }
func (h *fakeHost) PrepareUpgrade(v compat.Version)          { h.prepared = v }

func (h *fakeHost) After(d time.Duration, f func()) {
	h.now = h.now.Add(d)
	f()
}

func (h *fakeHost) Reply(result call.ClientResult, err *model.Error) {
	h.result = result
	h.err = err
}

func (h *fakeHost) WaitCatalog(_ uint64, then func(*model.Error)) {
	if h.neverPrepares != "" {
		then(model.Errorf(model.Unavailable, "the catalog has not changed"))
		return
	}
	h.active = h.prepared
	then(nil)
}

func (h *fakeHost) Versions(n *model.Node) (supported, prepared compat.Version) {
	switch n.ID {
	case h.outdated:
		return compat.V7, compat.V7
	case h.neverPrepares:
		return compat.V8, compat.V7
	}
	return compat.V8, h.prepared
}

func TestOnlyARealUpgradeChangesTheVersion(t *testing.T) {
	for dryRun, want := range map[bool]compat.Version{false: compat.V8, true: compat.V7} {
		h := &fakeHost{}
		h.serve(&call.UpgradeCluster{DryRun: dryRun})
		plan, ok := h.result.(*call.UpgradeClusterResult)
		if !ok || plan.From != compat.V7 || plan.To != compat.V8 {
			t.Errorf("dry run %v: got %+v, error %v", dryRun, h.result, h.err)
		}
		if h.active != want {
			t.Errorf("dry run %v: the version is %d, want %d", dryRun, h.active, want)
		}
	}
}

func TestOneNodeBlocksAnUpgrade(t *testing.T) {
	for want, h := range map[string]*fakeHost{
		"node b is low on disk space":    {lowDisk: "b"},
		"node b is unreachable":          {silent: "b"},
		"node b supports only version 7": {outdated: "b"},
	} {
		h.serve(&call.UpgradeCluster{})
		if h.err == nil || !strings.Contains(h.err.Message, want) || h.prepared != compat.V7 {
			t.Errorf("got %v with version %d prepared; want %q", h.err, h.prepared, want)
		}
		if waited := h.now.Sub(0); h.silent != "" && waited != pingTimeout {
			t.Errorf("the silent node got %v to respond", waited)
		}
	}
}

func TestAnUnfinishedUpgradeNamesTheNodeThatItWaitsFor(t *testing.T) {
	h := &fakeHost{neverPrepares: "b"}
	h.serve(&call.UpgradeCluster{})
	if h.err == nil || h.err.Reason != model.ReasonUnknownOutcome || !strings.Contains(h.err.Message, "for node b;") {
		t.Errorf("got %v", h.err)
	}
}
