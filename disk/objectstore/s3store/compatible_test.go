package s3store

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
)

func openMock(t *testing.T, handler http.Handler, options string) *Store {
	t.Helper()
	s3test.Configure(t.Setenv)
	s, err := Open("s3://bucket/prefix?endpoint="+serve(t, handler.ServeHTTP)+options, 2)
	expect(t, err, nil, "")
	return s
}

func expect(t *testing.T, err, want error, text string) {
	t.Helper()
	if !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, want, text)
	}
}

func put(t *testing.T, s *Store, keys ...string) {
	t.Helper()
	for _, key := range keys {
		expect(t, s.Put(key, strings.NewReader("0123456789"), 10), nil, "")
	}
}

func TestErrorCodesAreReported(t *testing.T) {
	for code, permanent := range map[string]bool{
		"KMS.DisabledException": true, "KMS.ThrottlingException": false, "XAmzContentSHA256Mismatch": false,
		"SSLRequired": false, "cap_exceeded": false, "NotImplemented": true, "SecondLevelDomainForbidden": true,
		"InvalidObjectState": true, "InvalidArgument": true, "RequestTimeTooSkewed": false,
	} {
		err := get(mock(t, func(w http.ResponseWriter, _ *http.Request) { s3test.MockFail(w, http.StatusBadRequest, code) }))
		if err == nil || !strings.Contains(err.Error(), code) || errors.Is(err, objectstore.ErrConfig) != permanent {
			t.Errorf("%s: %v", code, err)
		}
	}
	for _, secret := range []string{s3test.AccessKey, s3test.SecretKey} {
		err := get(mock(t, func(w http.ResponseWriter, _ *http.Request) {
			s3test.MockFail(w, http.StatusBadRequest, secret)
		}))
		if err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("a credential as the code: %v", err)
		}
	}
}

func TestPutWithoutConditions(t *testing.T) {
	s := openMock(t, &s3test.MockBucket{NoConditions: true}, "")
	put(t, s, "key", "key")
	expect(t, get(s), nil, "")
}

func TestPutWithoutConditionsAndStatus400(t *testing.T) {
	bucket := new(s3test.MockBucket)
	s := mock(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("If-None-Match") != "" {
			s3test.MockFail(w, http.StatusBadRequest, "NotImplemented")
			return
		}
		bucket.ServeHTTP(w, r)
	})
	put(t, s, "key", "key")
	expect(t, get(s), nil, "")
}

// Each node tests the store by creating the cluster's marker again, and they can all do so in the same second.
func TestALimitOnTheWritesOfAKeyIsNoOutage(t *testing.T) {
	for code, status := range map[string]int{"SlowDown": http.StatusTooManyRequests,
		"ServiceUnavailable": http.StatusTooManyRequests, "ConditionalRequestConflict": http.StatusConflict} {
		bucket := new(s3test.MockBucket)
		put(t, openMock(t, bucket, ""), "marker")
		s := mock(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				s3test.MockFail(w, status, code)
				return
			}
			bucket.ServeHTTP(w, r)
		})
		expect(t, s.Put("marker", strings.NewReader("x"), 1), objectstore.ErrExists, "")
		if err := s.Put("new", strings.NewReader("x"), 1); err == nil || errors.Is(err, objectstore.ErrExists) {
			t.Errorf("%s: a refused write of a new key returned %v", code, err)
		}
	}
}

func TestAnotherMissingFeatureKeepsTheCondition(t *testing.T) {
	bucket, refusals := new(s3test.MockBucket), make(chan string, 2)
	refusals <- "NotImplemented"
	refusals <- "NotImplemented"
	s := mock(t, func(w http.ResponseWriter, r *http.Request) {
		select {
		case code := <-refusals:
			s3test.MockFail(w, http.StatusNotImplemented, code)
		default:
			bucket.ServeHTTP(w, r)
		}
	})
	expect(t, s.Put("key", strings.NewReader("x"), 1), objectstore.ErrConfig, "NotImplemented")
	put(t, s, "key")
	expect(t, s.Put("key", strings.NewReader("x"), 1), objectstore.ErrExists, "")
}

func TestWrongListingsFail(t *testing.T) {
	for want, bucket := range map[string]*s3test.MockBucket{
		"byte order": {Unordered: true}, "start-after": {ExactStartAfter: true}, "list=v1": {V1Only: true},
	} {
		t.Run(want, func(t *testing.T) {
			s := openMock(t, bucket, "")
			put(t, s, "d", "c", "a")
			_, err := s.List("", "b", 10)
			expect(t, err, objectstore.ErrConfig, want)
		})
	}
}

func TestListV1(t *testing.T) {
	s := openMock(t, &s3test.MockBucket{V1Only: true}, "&list=v1")
	put(t, s, "d", "c", "a")
	if found, err := s.List("", "b", 1); err != nil || len(found) != 1 || found[0].Key != "c" {
		t.Errorf("got %v, %v", found, err)
	}
}

// A proxy's page must look neither like an empty store nor like a corrupt object.
func TestAMaintenancePageIsAnOutage(t *testing.T) {
	s := mock(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", http.TimeFormat)
		_, _ = io.WriteString(w, "<!DOCTYPE html><html><body>Back soon</body></html>")
	})
	_, listErr := s.List("", "", 1)
	_, getErr := s.Get("key", 0, make([]byte, 8))
	for _, err := range []error{listErr, getErr} {
		if err == nil || !strings.Contains(err.Error(), "not an S3 response") || errors.Is(err, objectstore.ErrConfig) {
			t.Errorf("got %v", err)
		}
	}
}

func TestLastModifiedIsOptional(t *testing.T) {
	s := openMock(t, &s3test.MockBucket{NoLastModified: true}, "")
	put(t, s, "key")
	expect(t, get(s), nil, "")
}

func TestAddressing(t *testing.T) {
	s3test.Configure(t.Setenv)
	seen := make(chan string, 1)
	address := strings.TrimPrefix(serve(t, func(_ http.ResponseWriter, r *http.Request) { seen <- r.Host + r.URL.Path }),
		"http://")
	for options, want := range map[string]string{
		"": "s3.example/bucket/key", "&addressing=path": "s3.example/bucket/key",
		"&addressing=virtual": "bucket.s3.example/key",
	} {
		s, err := Open("s3://bucket?endpoint=http://s3.example"+options, 1)
		expect(t, err, nil, "")
		s.transport.Proxy = nil
		s.transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		if put(t, s, "key"); <-seen != want {
			t.Errorf("%q: the request was not for %s", options, want)
		}
	}
}

func TestEncryption(t *testing.T) {
	const key, header = "arn:aws:kms:eu-west-1:1:key/k", "X-Amz-Server-Side-Encryption"
	for options, want := range map[string]string{
		"&sse=s3": "AES256 ", "&sse=kms": "aws:kms ", "&sse=kms&kms-key=" + key: "aws:kms " + key,
	} {
		bucket := new(s3test.MockBucket)
		s := openMock(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			got := r.Header.Get(header) + " " + r.Header.Get(header+"-Aws-Kms-Key-Id")
			if put := r.Method == http.MethodPut; put && got != want || !put && got != " " {
				t.Errorf("%s: %s with %q", options, r.Method, got)
			}
			bucket.ServeHTTP(w, r)
		}), options)
		put(t, s, "key")
		expect(t, get(s), nil, "")
	}
	s := openMock(t, &s3test.MockBucket{NoEncryption: true}, "&sse=s3")
	expect(t, s.Put("key", strings.NewReader("x"), 1), objectstore.ErrConfig, "encrypt")
}

func TestVersionsAreDeletedOnRequest(t *testing.T) {
	for options, want := range map[string]int{"": 5, "&versions=keep": 5, "&versions=delete": 1} {
		bucket := &s3test.MockBucket{Versioned: true, NoConditions: true}
		s := openMock(t, bucket, options)
		put(t, s, "a", "a", "a.page", "a.page")
		expect(t, s.Delete("a"), nil, "")
		_, err := s.Get("a.page", 0, make([]byte, 1))
		if expect(t, err, nil, ""); bucket.Versions() != want {
			t.Errorf("%q: %d versions remain, want %d", options, bucket.Versions(), want)
		}
	}
}

func TestInvalidOptions(t *testing.T) {
	for _, options := range []string{"sse=hunter2", "kms-key=hunter2", "sse=s3&kms-key=hunter2", "sse=kms&kms-key=a%0Ab",
		"addressing=hunter2", "addressing=virtual&endpoint=http://127.0.0.1:1", "versions=hunter2", "list=hunter2"} {
		if _, err := parseURL("s3://bucket?" + options); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", options, err)
		}
	}
}
