//go:build integration

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

func TestIntegrationOneApplyCompletesARestore(t *testing.T) {
	t.Parallel()
	var posted sync.Map
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		posted.Store(fmt.Sprint(r.URL.Path, " signed: ", r.Header.Get("Webhook-Signature") != ""), true)
	}))
	defer endpoint.Close()
	// A backup keeps only the origin of a URL, so the last two look unchanged after the restore.
	file := configFile(t, fmt.Sprintf(`
topics: [{name: orders, replicas: 1}]
subscriptions:
- {name: orders/path, mode: shared, from: latest, push-url: "%[1]s/in", push-secret-file: secret, push-format: raw}
- {name: orders/signed, mode: shared, push-url: "%[1]s", push-secret-file: secret}
- {name: orders/unsigned, mode: shared, push-url: "%[1]s"}
rules: [{principal: shop, permissions: [publish, consume], resource: orders}]
quotas: [{principal: shop, publish-rate: 5MiB}]`, endpoint.URL))
	must(t, os.WriteFile(filepath.Join(filepath.Dir(file), "secret"), []byte("whsec_"+strings.Repeat("abcd", 8)), 0o600))

	c := startStoredCluster(t, 1, t.TempDir())
	c.ok("", "apply -f "+file)
	before, _, _ := strings.Cut(c.ok("", "dump"), "note:")
	awaitTrue(t, "the subscriptions are saved", func() bool {
		manifests, _ := filepath.Glob(filepath.Join(c.store, "*", "*", "manifest", "*"))
		var saved []byte
		for _, manifest := range manifests {
			data, _ := os.ReadFile(manifest)
			saved = append(saved, data...)
		}
		return strings.Count(string(saved), endpoint.URL) >= 3
	})
	c.stop()

	restored := startStoredCluster(t, 1, c.store)
	restored.fails(restored.restore(""), "posts nothing")
	restored.await("dump", "push-url-file: secrets/orders/path.url", "rules: []", "quotas: []")
	restored.ok("", "apply -f "+file, "made 6 changes")
	restored.ok("", "apply --dry-run --prune * -f "+file)
	if after, _, _ := strings.Cut(restored.ok("", "dump"), "note:"); after != before {
		t.Errorf("the dump was\n%s\nand is\n%s", before, after)
	}
	restored.ok("lamp\n", "pub orders")
	for _, request := range []string{"/in signed: true", "/ signed: true", "/ signed: false"} {
		awaitTrue(t, "the endpoint gets "+request, func() bool {
			_, ok := posted.Load(request)
			return ok
		})
	}
}
