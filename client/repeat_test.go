package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/internal/session"
)

// What may be made twice goes on when an answer was lost or a node stops, and what may not is
// given back with a word on whether it had its effect. An address where nobody is ends both.
func TestWhatMayBeMadeTwiceIsMadeAgain(t *testing.T) {
	c, err := New(Config{Addresses: []string{"127.0.0.1:1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for name, x := range map[string]struct {
		err   *Error
		again bool
		maybe bool
	}{
		"outcome unknown": {&Error{Code: connect.CodeDeadlineExceeded, Reason: ReasonUnknownOutcome, Maybe: true},
			true, true},
		"connection broke": {&Error{Code: connect.CodeUnavailable, cause: errors.New("EOF")}, true, true},
		"nobody there":     {&Error{Code: connect.CodeUnavailable, Reason: ReasonNotSent}, false, false},
		"invalid argument": {&Error{Code: connect.CodeInvalidArgument}, false, false},
	} {
		for how, twice := range map[string]bool{"once": false, "twice": true} {
			call, calls := do[int], 0
			if twice {
				call = repeat[int]
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			_, err := call(ctx, c, session.Route{}, func(context.Context, *node) (int, error) {
				if calls++; calls > 1 {
					return 7, nil
				}
				failure := *x.err
				return 0, &failure
			})
			cancel()
			if again := calls > 1; again != (twice && x.again) || again != (err == nil) {
				t.Errorf("%s, %s: made %d times, %v", name, how, calls, err)
			}
			var e *Error
			if errors.As(err, &e) && e.Maybe != x.maybe {
				t.Errorf("%s, %s: says %v of its effect", name, how, e.Maybe)
			}
		}
	}
}
