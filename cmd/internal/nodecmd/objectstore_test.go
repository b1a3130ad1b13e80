package nodecmd

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
)

func storeFlags(t *testing.T, handler http.Handler, options string) *storageFlags {
	s3test.Configure(t.Setenv)
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return &storageFlags{ObjectStore: "s3://bucket?endpoint=" + server.URL + options, Segment: 1 << 20,
		SegmentAge: time.Hour}
}

func TestTheStartupCheckCoversARestore(t *testing.T) {
	for _, c := range []struct {
		bucket                    *s3test.MockBucket
		options, refusal, warning string
	}{
		{bucket: &s3test.MockBucket{}},
		{bucket: &s3test.MockBucket{NoConditions: true}},
		{bucket: &s3test.MockBucket{Unordered: true}, refusal: "byte order"},
		{bucket: &s3test.MockBucket{ExactStartAfter: true}, refusal: "start-after"},
		{bucket: &s3test.MockBucket{NoRanges: true}, refusal: "range"},
		{bucket: &s3test.MockBucket{V1Only: true}, refusal: "list=v1"},
		{bucket: &s3test.MockBucket{V1Only: true}, options: "&list=v1"},
		{bucket: &s3test.MockBucket{NoEncryption: true}, options: "&sse=s3", refusal: "encrypt"},
		{bucket: &s3test.MockBucket{Versioned: true}, warning: "frees no space"},
		{bucket: &s3test.MockBucket{Versioned: true}, options: "&versions=delete"},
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

func TestAnUnavailableStoreDoesNotPreventTheStart(t *testing.T) {
	outage := storeFlags(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
	}), "")
	var log strings.Builder
	if err := outage.checkStorage(slog.New(slog.NewTextHandler(&log, nil))); err != nil {
		t.Error(err)
	}
	if !strings.Contains(log.String(), "starting anyway") {
		t.Errorf("the log is %q", &log)
	}
}
