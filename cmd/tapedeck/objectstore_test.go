package main

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/disk/objectstore/s3test"
	"github.com/tapedeck/tapedeck/internal/s3mock"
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
	var log strings.Builder
	outage := storageFlags{ObjectStore: failing(503, "SlowDown"), Segment: 1 << 20, SegmentAge: time.Hour}
	if err := outage.checkStorage(slog.New(slog.NewTextHandler(&log, nil))); err != nil {
		t.Error(err)
	}
	expectText(t, log.String(), "starting anyway")
}

func TestLocalRetentionWithoutAStore(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").nodes[0].URL()}
	s.ok("", "topic create a --replicas 1 --local-retention 6h", "warning:")
	s.ok("", "topic update a --local-retention 2d", "local-retention: 6h -> 2d", "warning:")
	s.ok("", "topic get a", "warning:")
	s.fails("topic update a --local-retention 8d", "retention")
}

func storeFlags(t *testing.T, handler http.Handler, options string) *storageFlags {
	s3test.Configure(t.Setenv)
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return &storageFlags{ObjectStore: "s3://bucket?endpoint=" + server.URL + options, Segment: 1 << 20,
		SegmentAge: time.Hour}
}

func TestTheStartupCheckCoversARestore(t *testing.T) {
	for _, c := range []struct {
		bucket                    *s3mock.Bucket
		options, refusal, warning string
	}{
		{bucket: &s3mock.Bucket{}},
		{bucket: &s3mock.Bucket{NoConditions: true}},
		{bucket: &s3mock.Bucket{Unordered: true}, refusal: "byte order"},
		{bucket: &s3mock.Bucket{ExactStartAfter: true}, refusal: "start-after"},
		{bucket: &s3mock.Bucket{NoRanges: true}, refusal: "range"},
		{bucket: &s3mock.Bucket{V1Only: true}, refusal: "list=v1"},
		{bucket: &s3mock.Bucket{V1Only: true}, options: "&list=v1"},
		{bucket: &s3mock.Bucket{NoEncryption: true}, options: "&sse=s3", refusal: "encrypt"},
		{bucket: &s3mock.Bucket{Versioned: true}, warning: "frees no space"},
		{bucket: &s3mock.Bucket{Versioned: true}, options: "&versions=delete"},
	} {
		var log strings.Builder
		flags := storeFlags(t, c.bucket, c.options)
		flags.checkTimeout = time.Minute
		err := flags.checkStorage(slog.New(slog.NewTextHandler(&log, nil)))
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) ||
			(log.Len() == 0) != (c.warning == "") || !strings.Contains(log.String(), c.warning) {
			t.Errorf("%+v: got %v and the log %q", c, err, &log)
		}
		if n := c.bucket.Versions(); n > 0 && c.warning == "" {
			t.Errorf("%+v: the check left %d objects", c, n)
		}
	}
}
