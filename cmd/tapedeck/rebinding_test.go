//go:build integration

package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const rebindingPage = `<body><script>
const post = {method: "POST", headers: {"Content-Type": "application/json"}, body: "{}"}
const list = "/tapedeck.v1.AdminService/ListTopics"
Promise.all([fetch("/v1/topics"), fetch(list, post), fetch(list, {...post, referrerPolicy: "no-referrer"})])
  .then(all => document.body.textContent = "statuses " + all.map(r => r.status))
</script>`

// After DNS rebinding, a page and a node share an origin. A proxy that keeps the Host header has the same effect.
func TestIntegrationDevRefusesAReboundPage(t *testing.T) {
	broker, err := url.Parse(startTestCluster(t, 1, "").Nodes[0].URL())
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(broker))
	mux.HandleFunc("/page", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, rebindingPage) })
	site := httptest.NewServer(mux)
	defer site.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for host, want := range map[string]string{"localhost": "200,200,200", "rebound.test": "403,403,403"} {
		out, err := exec.CommandContext(ctx, chromium(t), "--headless", "--no-sandbox", "--disable-gpu", "--no-proxy-server",
			"--disable-background-networking", "--disable-dev-shm-usage", "--virtual-time-budget=10000", "--dump-dom",
			"--host-resolver-rules=MAP "+host+" 127.0.0.1, MAP * ~NOTFOUND",
			strings.Replace(site.URL, "127.0.0.1", host, 1)+"/page").Output()
		if err != nil || !strings.Contains(string(out), "statuses "+want) {
			t.Errorf("a page on %s: %v: %s", host, err, out)
		}
	}
}
