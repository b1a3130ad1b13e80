package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

func TestMaybeCoversEveryAttempt(t *testing.T) {
	type attempt func(context.Context) error
	refused := func(context.Context) error { return &Error{Code: connect.CodeUnavailable, Reason: ReasonNoLeader} }
	broken := func(context.Context) error { return errors.New("connection broke") }
	timedOut := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	for name, tc := range map[string]struct {
		first, later attempt
		maybe        bool
	}{
		"always refused":          {refused, refused, false},
		"refused, then timed out": {refused, timedOut, true},
		"broken, then refused":    {broken, refused, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				next := tc.first
				_, err := insist(t.Context(), newClient(t, "127.0.0.1:0"), session.Route{},
					func(ctx context.Context, _ *node) (int, error) {
						defer func() { next = tc.later }()
						return 0, next(ctx)
					}, func(e *Error) bool { return e.Maybe })
				if e := wrap(err); e.Maybe != tc.maybe {
					t.Errorf("got %v with Maybe = %v", e, e.Maybe)
				}
			})
		})
	}
}

func TestCanceledCallMayHaveTakenEffect(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for _, inFlight := range []bool{true, false} { // the second call is canceled before it starts
		_, err := do(ctx, newClient(t, "127.0.0.1:0"), session.Route{}, func(context.Context, *node) (int, error) {
			cancel()
			return 0, ctx.Err()
		})
		if e := wrap(err); e.Code != connect.CodeCanceled || e.Maybe != inFlight {
			t.Errorf("in flight %t: got %v with Maybe = %t", inFlight, e, e.Maybe)
		}
	}
}

func TestDeadlineDoesNotHideTheCause(t *testing.T) {
	store := Error{Code: connect.CodeUnavailable, Reason: string(model.ReasonObjectStore)}
	noLeader := Error{Code: connect.CodeUnavailable, Reason: ReasonNoLeader}
	unknown := Error{Code: connect.CodeDeadlineExceeded, Reason: ReasonUnknownOutcome}
	notFound := Error{Code: connect.CodeNotFound}
	const short, long = 100 * time.Millisecond, 5 * time.Second
	for name, tc := range map[string]struct {
		first       Error
		left        time.Duration // after the first attempt
		later, want Error
	}{
		"no time to reach the leader": {store, short, noLeader, store},
		"timeout at the node":         {store, short, Error{Code: connect.CodeDeadlineExceeded}, store},
		"leader lost":                 {store, long, noLeader, noLeader},
		"no earlier reason":           {Error{Code: connect.CodeUnavailable}, short, noLeader, noLeader},
		"unknown outcome":             {store, short, unknown, unknown},
		"permanent error":             {store, short, notFound, notFound},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				next, left := tc.first, tc.left
				_, err := repeat(t.Context(), newClient(t, "127.0.0.1:0"), session.Route{},
					func(ctx context.Context, _ *node) (int, error) {
						deadline, _ := ctx.Deadline()
						time.Sleep(time.Until(deadline) - left)
						failure := next
						next, left = tc.later, time.Nanosecond
						return 0, &failure
					})
				if e := wrap(err); e.Code != tc.want.Code || e.Reason != tc.want.Reason {
					t.Errorf("got %v; want %v", e, &tc.want)
				}
			})
		})
	}
}
