package world

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// startNewCluster starts nodes of the given releases in a run that was drawn to begin at version 7.
func startNewCluster(t *testing.T, releases ...compat.Version) *World {
	o := config.Calm(1)
	o.Nodes = len(releases)
	o.Operator.Upgrade.From = compat.V7
	w := New(o, View{})
	t.Cleanup(w.CloseEngines)
	for i, n := range w.Nodes {
		n.Release = releases[i]
		n.Start()
	}
	return w
}

// A node records the version of a new cluster before any catalog shows it, and from then on cannot roll back.
func TestRollbackAtEachStepOfBootstrapBreaksNoInvariant(t *testing.T) {
	for _, releases := range [][]compat.Version{{compat.V8}, {compat.V8, compat.V8, compat.V8}} {
		refusals := 0
		for steps, hasCatalog := 0, false; !hasCatalog; steps++ {
			w := startNewCluster(t, releases...)
			for range steps {
				w.Loop.step(time.Minute)
			}
			hasCatalog = w.Versions.founded

			n := w.Nodes[0]
			n.Crash(config.KeepUnsynced)
			n.Release = compat.V7
			n.Start()
			w.Run(time.Second, nil)
			if w.Broken != nil {
				t.Fatalf("%d nodes, rollback after %d steps: %v", len(releases), steps, w.Broken)
			}
			if !hasCatalog {
				refusals += w.Probes[ProbeRollbackRefused]
			}
		}
		if refusals == 0 {
			t.Errorf("%d nodes: no rollback was refused before the first catalog", len(releases))
		}
	}
}

func TestOnlyTheVersionOfTheNewClusterStaysAllowed(t *testing.T) {
	for _, c := range []struct {
		name   string
		first  []compat.Version
		thenN1 compat.Version
		want   compat.Version
	}{
		{"all upgraded", []compat.Version{compat.V8, compat.V8}, compat.V8, compat.V8},
		{"one not upgraded", []compat.Version{compat.V8, compat.V7}, compat.V8, compat.V7},
		{"one rolled back in time", []compat.Version{compat.V8, compat.V8}, compat.V7, compat.V7},
	} {
		w := startNewCluster(t, c.first...)
		n := w.Nodes[0]
		n.Crash(config.KeepUnsynced)
		n.Release = c.thenN1
		n.Start()
		w.Run(5*time.Second, nil)
		if v := w.Versions; w.Broken != nil || !v.founded || v.Allowed != c.want || v.Acknowledged != c.want {
			t.Errorf("%s: got %+v and the violation %v, want version %d", c.name, v, w.Broken, c.want)
		}
	}
}
