package client

import (
	"context"
	"fmt"
	"net"
	"net/http"
)

// This file runs the functions of a client's configuration, which may ignore their context or panic.

// callUser calls f in a new goroutine and waits for it until ctx ends. A panic of f becomes an error that
// starts with name. If f succeeds after Run has returned, discard gets its result.
func callUser[T any](ctx context.Context, name string, f func() (T, error), discard func(T)) (T, error) {
	type outcome struct {
		value T
		err   error
	}
	done := make(chan outcome)
	go func() {
		var out outcome
		returned := false
		defer func() {
			if !returned {
				out.err = fmt.Errorf("%s panicked: %v", name, recover())
			}
			select {
			case done <- out:
			case <-ctx.Done():
				if out.err == nil {
					discard(out.value)
				}
			}
		}()
		out.value, out.err = f()
		returned = true
	}()
	select {
	case out := <-done:
		return out.value, out.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

// userDialFunc opens a connection.
type userDialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dialUser guards dial with Run. If dial does not return, the error is a dial error of package net.
func dialUser(name string, dial userDialFunc) userDialFunc {
	type outcome struct {
		conn net.Conn
		err  error
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		out, err := callUser(ctx, name, func() (outcome, error) {
			conn, err := dial(ctx, network, address)
			return outcome{conn, err}, nil
		}, func(late outcome) {
			if late.err == nil {
				_ = late.conn.Close()
			}
		})
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return out.conn, out.err
	}
}

// userHTTP returns a client like c whose transport is guarded with Run.
func userHTTP(c *http.Client) *http.Client {
	if c == nil || c.Transport == nil {
		return c
	}
	guarded := *c
	guarded.Transport = transport{c.Transport}
	return &guarded
}

type transport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	send := func() (*http.Response, error) { return t.next.RoundTrip(req) }
	return callUser(req.Context(), "Config.HTTP", send, func(late *http.Response) {
		if late != nil && late.Body != nil {
			_ = late.Body.Close()
		}
	})
}

// CloseIdleConnections is called by the method of http.Client with the same name.
func (t transport) CloseIdleConnections() { (&http.Client{Transport: t.next}).CloseIdleConnections() }
