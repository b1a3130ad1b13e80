package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

const idA, idB = "00000000000000aa", "00000000000000bb"

func TestAdmit(t *testing.T) {
	opaque := report{opaque: true}
	for name, c := range map[string]struct {
		pin         string
		first, next report // first comes from a configured address
		configured  bool
		want        string
	}{
		"same id":                    {"", report{id: idA}, report{id: idA}, false, "ok"},
		"other id":                   {"", report{id: idA}, report{id: idB}, true, "mismatch"},
		"wiped node":                 {"", report{id: idA}, report{}, true, "unknown"},
		"discovered node decides":    {"", opaque, report{id: idB}, false, "unknown"},
		"discovered server":          {"", report{id: idA}, opaque, false, "unknown"},
		"restrictive proxy":          {"", report{id: idA}, opaque, true, "ok"},
		"pinned, restrictive proxy":  {idA, opaque, opaque, true, "unknown"},
		"pinned, refusal is ignored": {idA, report{id: idB}, report{id: idB}, true, "mismatch"},
	} {
		cluster, err := newClusterIdentity(c.pin)
		if err != nil {
			t.Fatal(err)
		}
		_ = cluster.admit("first", true, c.first)
		got := "ok"
		if refusal := cluster.admit("next", c.configured, c.next); refusal != nil {
			got = map[bool]string{true: "mismatch", false: "unknown"}[refusal.Mismatch]
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestProxySwitchesToAnotherCluster(t *testing.T) {
	for _, keepAlive := range []bool{true, false} {
		var backend atomic.Pointer[string]
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			id := *backend.Load()
			w.Header().Set(model.ClusterIDHeader, id)
			if want := r.Header.Get(model.ClusterIDHeader); want != "" && want != id {
				w.WriteHeader(http.StatusBadRequest)
			}
		}))
		t.Cleanup(proxy.Close)
		proxy.Config.SetKeepAlivesEnabled(keepAlive)
		cluster, err := newClusterIdentity("")
		if err != nil {
			t.Fatal(err)
		}
		endpoint := cluster.Endpoint(proxy.URL,
			identityOptions{Configured: true, HTTP: &http.Client{Transport: http.DefaultTransport}, OwnTransport: true})
		for _, id := range []string{idA, idB, idA} {
			backend.Store(&id)
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, proxy.URL, nil)
			if err != nil {
				t.Fatal(err)
			}
			res, err := endpoint.Do(req)
			if err == nil {
				_ = res.Body.Close()
			}
			var refusal *identityError
			if id == idA && err != nil || id == idB && !errors.As(err, &refusal) {
				t.Errorf("keep-alive %v, cluster %s: %v", keepAlive, id, err)
			}
		}
	}
}
