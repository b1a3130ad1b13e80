package s3store

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
)

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func mock(t *testing.T, handler http.HandlerFunc) *Store {
	s3test.Configure(t.Setenv)
	s, err := Open("s3://bucket/prefix?endpoint="+serve(t, handler), 2)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func get(s *Store) error {
	_, err := s.Get("key", 4, make([]byte, 8))
	return err
}

func TestInvalidURLsAreNotQuoted(t *testing.T) {
	for _, url := range []string{
		"s3://id:hunter2@bucket", "s3://id:hunter2/x@bucket", "s3://id:hunter2", "s3://", "s3://bucket/a/../b",
		"s3://bucket?secret=hunter2", "s3://bucket?endpoint=", "s3://bucket?endpoint=hunter2", "s3://127.0.0.1:1/bucket",
		"s3://bucket?endpoint=http://id:hunter2%40127.0.0.1", "s3://bucket?region=hunter2/", "s3://bucket#hunter2",
	} {
		if _, err := parseURL(url); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestErrorResponses(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string // empty: the body is not XML
		want   error  // nil: temporary
	}{
		{404, "NoSuchKey", objectstore.ErrNotFound}, {404, "NoSuchBucket", objectstore.ErrConfig},
		{403, "SignatureDoesNotMatch", objectstore.ErrConfig}, {301, "PermanentRedirect", objectstore.ErrConfig},
		{404, "", nil}, {400, "", nil}, {503, "SlowDown", nil},
	} {
		var requests atomic.Int32
		s := mock(t, func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			body := fmt.Sprint(r.Header)
			if c.code != "" {
				body = fmt.Sprintf("<Error><Code>%s</Code><Message>%s</Message></Error>", c.code, body)
			}
			http.Error(w, body, c.status)
		})
		t.Setenv("AWS_SESSION_TOKEN", "hunter2")
		err := get(s)
		permanent := errors.Is(err, objectstore.ErrConfig) || errors.Is(err, objectstore.ErrNotFound)
		if err == nil || (permanent || c.want != nil) && !errors.Is(err, c.want) ||
			strings.Contains(err.Error(), "hunter2") || requests.Load() != 1 {
			t.Errorf("%+v: %v after %d requests", c, err, requests.Load())
		}
	}
}

func TestBrokenDownloadsFail(t *testing.T) {
	for want, contentRange := range map[string]string{"unexpected EOF": "bytes 4-11/20", "ignored": ""} {
		err := get(mock(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Last-Modified", http.TimeFormat)
			w.Header().Set("Content-Range", contentRange)
			w.Header().Set("Content-Length", "8")
			_, _ = io.WriteString(w, "half")
		}))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestCloseAbortsRequests(t *testing.T) {
	arrived := make(chan struct{})
	s := mock(t, func(_ http.ResponseWriter, r *http.Request) { close(arrived); <-r.Context().Done() })
	go func() { <-arrived; _ = s.Close() }()
	if err := get(s); !errors.Is(err, objectstore.ErrClosed) {
		t.Error(err)
	}
}

func TestCredentialSources(t *testing.T) {
	var lookups atomic.Int32
	roles := serve(t, func(w http.ResponseWriter, r *http.Request) {
		lookups.Add(1)
		if r.URL.Path != "/role" {
			http.NotFound(w, r)
			return
		}
		_, _ = io.WriteString(w, `{"AccessKeyId":"container","SecretAccessKey":"hunter2"}`)
	})
	s3test.Configure(t.Setenv)
	file := t.TempDir() + "/credentials"
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", roles)
	check := func(content, wantID string, wantConfigError bool, wantLookups int32) {
		t.Helper()
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		v, err := new(chain).Retrieve()
		if n := lookups.Swap(0); v.AccessKeyID != wantID || errors.Is(err, objectstore.ErrConfig) != wantConfigError ||
			strings.Contains(fmt.Sprint(err), "hunter2") || n != wantLookups {
			t.Errorf("got %q, %v after %d lookups", v.AccessKeyID, err, n)
		}
	}
	const profile = "[default]\naws_access_key_id=file\naws_secret_access_key=hunter2\n"
	check(profile, s3test.AccessKey, false, 0)
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	check(profile, "file", false, 0)
	check("[default]\naws_secret_access_key hunter2\n", "", true, 0)
	check("", "", true, 0) // the metadata lookup is disabled
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", roles+"/down")
	check("", "", false, 1)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", roles+"/role")
	check("", "container", false, 1)
	t.Setenv("AWS_PROFILE", "misspelled")
	check(profile, "", true, 0)
}
