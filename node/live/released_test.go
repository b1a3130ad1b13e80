package live_test

import (
	"encoding/json"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/node/livetest"
	"github.com/tapedeck/tapedeck/tools/released"
)

// requestRoute sends JSON to a route, given as "METHOD /path".
func requestRoute(t *testing.T, address, route, body string) (status int, response string) {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(text)
}

func TestReleasedRoutes(t *testing.T) {
	address := livetest.Start(t, 1).Addresses()[0]
	served := func(route string) bool {
		status, body := requestRoute(t, address, strings.NewReplacer("{", "", "}", "").Replace(route), "{}")
		var failure struct {
			Code  string
			Paths []string // only the response to an unknown path lists the known ones
		}
		if json.Unmarshal([]byte(body), &failure) != nil {
			return status != http.StatusNotFound && status != http.StatusMethodNotAllowed
		}
		return failure.Code != "unimplemented" && failure.Paths == nil
	}
	for _, route := range released.List(t, "routes") {
		if !served(route) {
			t.Errorf("%s was released and is no longer served", route)
		}
	}
	for _, route := range []string{"GET /v1/unknown", "PUT /v1/topics", "POST /tapedeck.v1.AdminService/Unknown"} {
		if served(route) {
			t.Errorf("the test does not detect that %s is missing", route)
		}
	}
}

// The cluster has a peer, a topic and both kinds of subscription, so that every
// metric has a sample.
func TestReleasedMetrics(t *testing.T) {
	addresses := livetest.Start(t, 2).Addresses()
	for _, step := range [][2]string{
		{"AdminService/CreateTopic", `{"name": "orders", "partitions": 1, "replicas": 1}`},
		{"AdminService/CreateSubscription", `{"topic": "orders", "name": "ordered"}`},
		{"AdminService/CreateSubscription", `{"topic": "orders", "name": "shared", "mode": "MODE_SHARED"}`},
		{"PubSubService/Publish", `{"topic": "orders", "messages": [{"payload": "bQ=="}]}`},
		{"PubSubService/Pull", `{"subscription": "orders/ordered", "member": "m"}`},
		{"PubSubService/Pull", `{"subscription": "orders/shared", "member": "m"}`},
	} {
		if status, body := requestRoute(t, addresses[0], "POST /tapedeck.v1."+step[0], step[1]); status != http.StatusOK {
			t.Fatalf("%s: %d %s", step[0], status, body)
		}
	}
	label := regexp.MustCompile(`(\w+)="`)
	var current []string
	for _, address := range addresses {
		_, page := requestRoute(t, address, "GET /metrics", "")
		for line := range strings.SplitSeq(page, "\n") {
			if rest, ok := strings.CutPrefix(line, "# TYPE tapedeck_"); ok {
				current = append(current, "tapedeck_"+rest)
			} else if name, labels, _ := strings.Cut(line, "{"); strings.HasPrefix(name, "tapedeck_") {
				for _, match := range label.FindAllStringSubmatch(labels, -1) {
					current = append(current, name+" label "+match[1])
				}
			}
		}
	}
	released.Check(t, "metrics", current)
}

// These metrics have samples only with an object store, TLS, racks or heavy load, so the
// test looks for their names in the source.
func TestReleasedOptionalMetrics(t *testing.T) {
	var current []string
	name := regexp.MustCompile(`"(tapedeck_\w+)"`)
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, match := range name.FindAllSubmatch(source, -1) {
			current = append(current, string(match[1]))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	released.Check(t, "optional-metrics", current)
}
