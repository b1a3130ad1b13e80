//go:build integration

package main

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
)

// uploadReadAndRestore returns the ID of the source cluster, and the restored cluster, which owns its objects.
func uploadReadAndRestore(t *testing.T, store string) (string, *storedCluster) {
	c := startStoredCluster(t, 1, store)
	c.ok("", createOrders+" --replicas 1")
	want := c.publishAndSave("message", 5, 5)
	evicted := regexp.MustCompile(`"local_?[sS]tart":\s*"5"`)
	awaitTrue(t, "all messages are evicted", func() bool {
		return evicted.MatchString(c.ok("", "topic get orders --json"))
	})
	c.stop()
	c.start() // with an empty cache
	c.ok("", "sub orders/cold --create --max 5", "message 0", "message 4")
	source := c.id()
	c.stop()

	restored := startStoredCluster(t, 1, store)
	restored.ok("", restored.restore("--take-ownership"), "owned by this cluster")
	restored.expectMessages(want)
	return source, restored
}

func TestIntegrationS3Servers(t *testing.T) {
	s3test.Configure(t.Setenv)
	t.Run("rclone", func(t *testing.T) {
		t.Parallel()
		binary, err := s3test.InstallRclone("../..")
		must(t, err)
		server := &s3test.Server{Binary: binary, Dir: t.TempDir()}
		must(t, server.Start())
		t.Cleanup(server.Stop)
		source, restored := uploadReadAndRestore(t, server.URL("prefix"))
		restored.ok("", "topic delete orders --force")
		awaitTrue(t, "only the source's marker remains", func() bool {
			return len(objectsIn(filepath.Join(server.Dir, s3test.Bucket, "prefix", source))) == 1
		})
	})
	t.Run("versioned, without conditional writes", func(t *testing.T) {
		t.Parallel()
		server := httptest.NewServer(&s3test.MockBucket{NoConditions: true, Versioned: true})
		t.Cleanup(server.Close)
		uploadReadAndRestore(t, "s3://bucket?versions=delete&sse=s3&endpoint="+server.URL)
	})
	t.Run("unfit, and down at startup", testUnfitStoreAfterAnOutage)
}

func testUnfitStoreAfterAnOutage(t *testing.T) {
	t.Parallel()
	var up atomic.Bool
	bucket := &s3test.MockBucket{ExactStartAfter: true}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !up.Load() {
			s3test.MockFail(w, http.StatusServiceUnavailable, "SlowDown")
			return
		}
		bucket.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	c := startStoredCluster(t, 1, "s3://bucket?endpoint="+server.URL)
	c.ok("", createOrders+" --replicas 1")
	up.Store(true)
	awaitTrue(t, "the status names the cause", func() bool {
		return strings.Contains(c.ok("", "topic get orders"), "ignores start-after")
	})
}
