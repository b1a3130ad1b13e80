package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
)

func TestObjectStoreAtStartup(t *testing.T) {
	s3test.Configure(t.Setenv)
	failing := func(status int, code string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "<Error><Code>"+code+"</Code></Error>", status)
		}))
		t.Cleanup(server.Close)
		return "s3://bucket?endpoint=" + server.URL
	}
	withSecret := strings.Replace(failing(500, "InternalError"), "//", "//id:"+s3test.SecretKey+"@", 1)
	for url, want := range map[string]string{
		failing(404, "NoSuchBucket"):          "bucket bucket does not exist",
		failing(403, "SignatureDoesNotMatch"): "the secret access key is wrong",
		"file://" + t.TempDir() + "/a/b":      "no such file or directory",
		withSecret:                            "must not contain credentials",
		"x" + withSecret:                      "expected file://DIR or s3://",
	} {
		code, out := tapedeck(t, "", "dev", "--listen", "127.0.0.1:0", "--object-store", url)
		if code != 1 || !strings.Contains(out, want) || strings.Contains(out, s3test.SecretKey) {
			t.Errorf("%s: exit code %d: %s", url, code, out)
		}
	}
}

func TestLocalRetentionWithoutAStore(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create a --replicas 1 --local-retention 6h", "warning:")
	s.ok("", "topic update a --local-retention 2d", "local-retention: 6h -> 2d", "warning:")
	s.ok("", "topic get a", "warning:")
	s.fails("topic update a --local-retention 8d", "retention")
}
