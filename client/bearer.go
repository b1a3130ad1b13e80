package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// This file keeps a client's current bearer token and decides where it may be sent.

// slowSource is how long a call of the source may delay other requests that have a token.
const slowSource = time.Second

// maxHeaderBytes is the nodes' limit on all headers. Beyond it, a node cannot say what is wrong with a token.
const maxHeaderBytes = 32 << 10

// bearerSource returns a token.
type bearerSource func(context.Context) (string, error)

// bearerToken is safe for concurrent use. A nil *Token means that the client has none.
type bearerToken struct {
	source         bearerSource // nil: the token never changes
	allowPlaintext bool
	refreshing     chan struct{}             // a semaphore, so that an older token cannot replace a newer one
	calledAt       atomic.Pointer[time.Time] // when the running call of source began; nil: none runs
	header         atomic.Pointer[string]
}

// newBearerSource returns a token from at most one of a fixed value, a file and a source, or nil if none is given.
func newBearerSource(fixed, file string, source bearerSource, allowPlaintext bool) (*bearerToken, error) {
	t := &bearerToken{source: source, allowPlaintext: allowPlaintext, refreshing: make(chan struct{}, 1)}
	t.header.Store(new(string))
	switch {
	case fixed != "" && file != "", fixed+file != "" && source != nil:
		return nil, errors.New("set only one of Token, TokenFile and TokenSource")
	case fixed != "":
		return t, t.set(fixed)
	case file != "":
		t.source = fileSource(file)
		_, err := t.Refresh(context.Background(), "")
		return t, err
	case source == nil:
		return nil, nil
	}
	return t, nil
}

func (t *bearerToken) set(token string) error {
	token = strings.TrimSpace(token)
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errors.New("the token is empty, or contains spaces or characters other than ASCII")
	}
	if len(token) > maxHeaderBytes {
		return fmt.Errorf("the token has %d bytes, and nodes accept at most 16 KiB", len(token))
	}
	t.header.Store(new("Bearer " + token))
	return nil
}

// Refresh gets the token from its source and returns the Authorization header. While another call
// of the source is slow, it returns the previous header, unless a node has rejected that one.
func (t *bearerToken) Refresh(ctx context.Context, rejected string) (string, error) {
	if t == nil {
		return "", nil
	}
	if t.source == nil {
		return *t.header.Load(), nil
	}
	for {
		previous := *t.header.Load()
		isUsable := previous != "" && previous != rejected
		patience := slowSource
		if at := t.calledAt.Load(); at != nil && isUsable {
			patience -= time.Since(*at)
		}
		if patience <= 0 {
			return previous, nil
		}
		select {
		case t.refreshing <- struct{}{}:
			return callUser(ctx, "TokenSource", func() (string, error) { return t.callSource(ctx) }, func(string) {})
		case <-time.After(patience):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// callSource releases the semaphore, which its caller has acquired.
func (t *bearerToken) callSource(ctx context.Context) (string, error) {
	t.calledAt.Store(new(time.Now()))
	defer func() {
		t.calledAt.Store(nil)
		<-t.refreshing
	}()
	token, err := t.source(ctx)
	if err == nil {
		err = t.set(token)
	}
	return *t.header.Load(), err
}

// HeaderFor returns a function that gives the current Authorization header for a base URL. It
// returns an error if the token would cross a network unencrypted.
func (t *bearerToken) HeaderFor(base string) (func() string, error) {
	u, err := url.Parse(base)
	if t == nil || err != nil {
		return nil, err
	}
	loopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	if u.Scheme != "https" && !loopback && !t.allowPlaintext {
		return nil, fmt.Errorf("refusing to send a token to %s without TLS; use https, or allow plaintext tokens", u.Host)
	}
	return func() string { return *t.header.Load() }, nil
}

// fileSource reads a file at most once per second. It keeps the last token while the file is being
// replaced, and reads a pipe only once.
func fileSource(path string) bearerSource {
	var token string
	var read time.Time
	return func(context.Context) (string, error) {
		if token != "" && time.Since(read) < time.Second {
			return token, nil
		}
		read = time.Now()
		if info, err := os.Stat(path); token != "" && err == nil && !info.Mode().IsRegular() {
			return token, nil
		}
		if latest, err := firstToken(path); err == nil {
			token = latest
		} else if token == "" {
			return "", err
		}
		return token, nil
	}
}

func firstToken(path string) (string, error) {
	const maxBytes = 64 << 10
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, maxBytes))
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			return line, nil
		}
	}
	return "", fmt.Errorf("%s contains no token", path)
}
