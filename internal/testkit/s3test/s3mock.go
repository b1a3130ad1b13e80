package s3test

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// This file is an S3 bucket in memory for tests, with the deviations that compatible servers have.
// It checks no signatures.

// MockBucket is an http.Handler for the bucket named "bucket". The zero value behaves like Amazon S3.
type MockBucket struct {
	Unordered       bool // lists in the order of creation
	ExactStartAfter bool // ignores start-after unless that key exists
	V1Only          bool // ignores the parameters of ListObjectsV2
	NoConditions    bool // responds NotImplemented to If-None-Match
	NoRanges        bool // ignores Range
	NoEncryption    bool // ignores the encryption headers
	NoLastModified  bool // omits that header
	Versioned       bool

	mu       sync.Mutex
	versions []version // oldest first
	lastID   int
}

type version struct {
	key, id string
	data    []byte
	deleted bool
}

// Versions counts the stored versions, including delete markers.
func (b *MockBucket) Versions() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.versions)
}

// MockFail writes an S3 error.
func MockFail(w http.ResponseWriter, status int, code string) {
	http.Error(w, "<Error><Code>"+code+"</Code></Error>", status)
}

// ServeHTTP implements http.Handler.
func (b *MockBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, _ := io.ReadAll(r.Body)
	b.mu.Lock()
	defer b.mu.Unlock()
	key := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/bucket"), "/")
	latest := b.latest(key)
	switch exists := latest.id != "" && !latest.deleted; {
	case key == "" && r.URL.Query().Has("versions"):
		b.listVersions(w, r.URL.Query().Get("prefix"))
	case key == "":
		b.list(w, r)
	case r.Method == http.MethodPut:
		b.put(w, r, version{key: key, data: data}, exists)
	case r.Method == http.MethodDelete:
		b.remove(w, key, r.URL.Query().Get("versionId"))
	case !exists:
		MockFail(w, http.StatusNotFound, "NoSuchKey")
	default:
		modified := time.Now()
		if b.NoLastModified {
			modified = time.Time{}
		}
		if b.NoRanges {
			r.Header.Del("Range")
		}
		http.ServeContent(w, r, "", modified, bytes.NewReader(latest.data))
	}
}

func (b *MockBucket) latest(key string) version {
	for _, v := range slices.Backward(b.versions) {
		if v.key == key {
			return v
		}
	}
	return version{}
}

func (b *MockBucket) add(v version) {
	b.lastID++
	v.id = strconv.Itoa(b.lastID)
	b.versions = append(b.versions, v)
}

func (b *MockBucket) put(w http.ResponseWriter, r *http.Request, v version, exists bool) {
	const encryption = "X-Amz-Server-Side-Encryption"
	switch conditional := r.Header.Get("If-None-Match") != ""; {
	case conditional && b.NoConditions:
		MockFail(w, http.StatusNotImplemented, "NotImplemented")
		return
	case conditional && exists:
		MockFail(w, http.StatusPreconditionFailed, "PreconditionFailed")
		return
	case !b.NoEncryption:
		w.Header()[encryption] = r.Header[encryption]
	}
	b.versions = slices.DeleteFunc(b.versions, func(old version) bool { return !b.Versioned && old.key == v.key })
	b.add(v)
}

func (b *MockBucket) remove(w http.ResponseWriter, key, id string) {
	if b.Versioned && id == "" {
		b.add(version{key: key, deleted: true})
		w.Header().Set("X-Amz-Delete-Marker", "true")
	} else {
		b.versions = slices.DeleteFunc(b.versions, func(v version) bool { return v.key == key && (id == "" || v.id == id) })
	}
	w.WriteHeader(http.StatusNoContent)
}

func (b *MockBucket) list(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	after := query.Get("marker")
	if !b.V1Only {
		after = cmp.Or(query.Get("continuation-token"), query.Get("start-after"), after)
	}
	if b.ExactStartAfter && b.latest(after).id == "" {
		after = ""
	}
	found := slices.DeleteFunc(slices.Clone(b.versions), func(v version) bool {
		return v.deleted || v.id != b.latest(v.key).id || v.key <= after || !strings.HasPrefix(v.key, query.Get("prefix"))
	})
	if !b.Unordered {
		slices.SortFunc(found, func(x, y version) int { return strings.Compare(x.key, y.key) })
	}
	text := "<ListBucketResult>"
	if limit, _ := strconv.Atoi(query.Get("max-keys")); limit > 0 && len(found) > limit {
		found = found[:limit]
		if text += "<IsTruncated>true</IsTruncated>"; !b.V1Only {
			text += "<NextContinuationToken>" + found[limit-1].key + "</NextContinuationToken>"
		}
	}
	for _, v := range found {
		text += fmt.Sprintf("<Contents><Key>%s</Key><Size>%d</Size></Contents>", v.key, len(v.data))
	}
	_, _ = io.WriteString(w, text+"</ListBucketResult>")
}

func (b *MockBucket) listVersions(w http.ResponseWriter, prefix string) {
	text := "<ListVersionsResult>"
	for _, v := range slices.Backward(b.versions) {
		if strings.HasPrefix(v.key, prefix) {
			text += fmt.Sprintf("<%s><Key>%s</Key><VersionId>%s</VersionId><IsLatest>%t</IsLatest></%[1]s>",
				map[bool]string{false: "Version", true: "DeleteMarker"}[v.deleted], v.key, v.id, v.id == b.latest(v.key).id)
		}
	}
	_, _ = io.WriteString(w, text+"</ListVersionsResult>")
}
