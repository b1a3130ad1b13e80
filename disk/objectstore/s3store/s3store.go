// Package s3store implements objectstore.Store for Amazon S3 and compatible servers.
//
// An object is uploaded in one request with Content-MD5 and If-None-Match, so that the
// server rejects both corruption and overwrites. Multipart uploads would lose the latter.
// A server that does not implement If-None-Match gets uploads without it.
package s3store

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/tapedeck/tapedeck/disk/objectstore"
)

const (
	// A call may take baseTimeout plus the time for its bytes at minBytesPerSecond.
	baseTimeout       = 15 * time.Second
	minBytesPerSecond = 256 << 10
	maxListKeys       = 1000
)

// Store is a prefix in a bucket.
type Store struct {
	location
	client    *minio.Core
	transport *http.Transport
	ctx       context.Context // canceled by Close
	cancel    context.CancelFunc

	credentials   *chain
	inspector     *inspector
	unconditional atomic.Bool // the server does not implement If-None-Match
}

// Open returns the store at s3://BUCKET[/PREFIX][?PARAMETERS] without sending a request. The
// parameters are endpoint, region, addressing, sse, kms-key, versions and list. The store keeps
// at most maxConns connections to the server; further calls wait.
func Open(rawURL string, maxConns int) (*Store, error) {
	l, err := parseURL(rawURL)
	if err != nil {
		return nil, err
	}
	secure := l.endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	transport.MaxConnsPerHost, transport.MaxIdleConnsPerHost = max(maxConns, 1), max(maxConns, 1)
	s := &Store{location: l, transport: transport, credentials: &chain{region: l.region},
		inspector: &inspector{next: transport}}
	s.client, err = minio.NewCore(l.endpoint.Host, &minio.Options{
		Creds: credentials.New(s.credentials), Secure: secure, Transport: s.inspector,
		Region: l.region, BucketLookup: l.lookup, MaxRetries: 1,
	})
	if err != nil {
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// run calls op with the timeout for size bytes, and classifies its error.
func (s *Store) run(name string, size int64, op func(context.Context) error) error {
	if s.ctx.Err() != nil {
		return objectstore.ErrClosed
	}
	timeout := baseTimeout + time.Duration(size/minBytesPerSecond)*time.Second
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	err := op(ctx)
	switch {
	case err == nil:
		return nil
	case s.ctx.Err() != nil:
		return objectstore.ErrClosed
	case ctx.Err() != nil:
		return fmt.Errorf("%s: timed out after %s", name, timeout)
	}
	return fmt.Errorf("%s: %w", name, s.classify(err))
}

// Put implements objectstore.Store.
func (s *Store) Put(key string, body io.ReadSeeker, size int64) error {
	if err := objectstore.ValidateKey(key); err != nil {
		return err
	}
	return s.run("put "+key, size, func(ctx context.Context) error {
		sum := md5.New()
		if _, err := io.CopyN(sum, body, size); err != nil {
			return err
		}
		checksum := base64.StdEncoding.EncodeToString(sum.Sum(nil))
		if !s.unconditional.Load() {
			err := s.upload(ctx, key, body, size, checksum, true)
			if !isNotImplemented(err) {
				return err
			}
		}
		if err := s.upload(ctx, key, body, size, checksum, false); err != nil {
			return err
		}
		s.unconditional.Store(true) // only now is it certain which header the server lacks
		return s.deleteVersions(ctx, key)
	})
}

func (s *Store) upload(ctx context.Context, key string, body io.ReadSeeker, size int64, checksum string,
	conditional bool) error {
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return err
	}
	reader := &detachableReader{source: io.LimitReader(body, size)}
	defer reader.detach()
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption}
	if conditional {
		options.SetMatchETagExcept("*")
	}
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+key, reader, size, checksum, "", options)
	if conditional && unreachable(err) != nil && !errors.Is(err, objectstore.ErrConfig) && s.exists(ctx, key) {
		// A server that rejects an overwrite may close the connection before its response is read.
		return objectstore.ErrExists
	}
	if isContended(err) && s.exists(ctx, key) {
		// The server may limit the writes of a key before it tests the condition. All nodes write the cluster's marker.
		return objectstore.ErrExists
	}
	return err
}

func (s *Store) exists(ctx context.Context, key string) bool {
	_, err := s.client.StatObject(ctx, s.bucket, s.prefix+key, minio.StatObjectOptions{})
	return err == nil
}

// detachableReader keeps net/http from reading a request body after Put has returned.
type detachableReader struct {
	mu     sync.Mutex
	source io.Reader
}

func (r *detachableReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.source.Read(p)
}

func (r *detachableReader) detach() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.source = http.NoBody
}

// Get implements objectstore.Store.
func (s *Store) Get(key string, offset int64, buf []byte) (n int, err error) {
	if err := objectstore.ValidateKey(key); err != nil {
		return 0, err
	}
	err = s.run("get "+key, int64(len(buf)), func(ctx context.Context) error {
		var options minio.GetObjectOptions
		if err := options.SetRange(offset, offset+int64(len(buf))-1); err != nil {
			return err
		}
		body, _, header, err := s.client.GetObject(ctx, s.bucket, s.prefix+key, options)
		if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
			return nil
		}
		if err != nil {
			return err
		}
		defer func() { _ = body.Close() }()
		if offset > 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", offset)) {
			return misconfigured("the server ignored the requested range")
		}
		// io.ReadFull would not distinguish a short object from a broken connection.
		for n < len(buf) && err == nil {
			var read int
			read, err = body.Read(buf[n:])
			n += read
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	return n, err
}

// List implements objectstore.Store. It ignores objects whose names are not valid keys. A listing
// in the wrong order is an error, because callers would skip objects or never reach the end.
func (s *Store) List(prefix, after string, limit int) (found []objectstore.Info, err error) {
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, MaxKeys: min(limit, maxListKeys),
		FetchOwner: new(false), UseV1: s.listV1}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	err = s.run(strings.TrimSpace("list "+prefix), 0, func(ctx context.Context) error {
		for object := range s.client.ListObjectsIter(ctx, s.bucket, options) {
			if object.Err != nil {
				return object.Err
			}
			key := strings.TrimPrefix(object.Key, s.prefix)
			switch {
			case objectstore.ValidateKey(key) != nil:
				continue
			case !strings.HasPrefix(object.Key, options.Prefix):
				return misconfigured("the server ignores the prefix of a listing")
			case key <= after:
				return misconfigured("the server ignores start-after in a listing; upgrade it, or try ?list=v1")
			case len(found) > 0 && key <= found[len(found)-1].Key:
				return misconfigured("the server does not list keys in byte order; upgrade it or use another")
			}
			found = append(found, objectstore.Info{Key: key, Size: object.Size})
			if len(found) == limit {
				return nil
			}
		}
		return ctx.Err() // the iterator ends without an error when it is canceled
	})
	return found, err
}

// Delete implements objectstore.Store.
func (s *Store) Delete(key string) error {
	if err := objectstore.ValidateKey(key); err != nil {
		return err
	}
	err := s.run("delete "+key, 0, func(ctx context.Context) error {
		if err := s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}); err != nil {
			return err
		}
		return s.deleteVersions(ctx, key)
	})
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil
	}
	return err
}

// Close implements objectstore.Store.
func (s *Store) Close() error {
	s.cancel()
	s.transport.CloseIdleConnections()
	return nil
}
