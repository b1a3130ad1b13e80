package client

import (
	"context"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
)

func TestAnEndedContextIsNoAuthenticationFailure(t *testing.T) {
	c, err := New(Config{Addresses: []string{startFake(t).address},
		TokenSource: func(ctx context.Context) (string, error) { return "token", ctx.Err() }})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	expired, stop := context.WithDeadline(t.Context(), time.Time{})
	defer stop()
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	ended := map[connect.Code]context.Context{connect.CodeDeadlineExceeded: expired, connect.CodeCanceled: canceled}
	for want, ctx := range ended {
		_, err := c.GetCluster(ctx)
		if err == nil || wrap(err).Code != want {
			t.Errorf("got %#v, want the code %v", err, want)
		}
	}
}
