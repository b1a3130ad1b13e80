package live

import (
	"context"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestResponsesCountWhileTheyWaitToBeBuilt(t *testing.T) {
	n := startSmall(t, &fakeHost{})
	n.answers.Store(n.budgets.responseBytes)
	r := pulled(2 * largeAnswer)
	r.Ranges[0].To = 1000 // enough messages to need a slot
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.pullResponse(ctx, false, r); err == nil || err.Reason != model.ReasonThrottled {
		t.Errorf("got %v, want THROTTLED", err)
	}
}

func TestReadsGetSmallerWhenResponsesPileUp(t *testing.T) {
	n := startEcho(t)
	for used, want := range map[int64]string{0: "MaxBytes:4000000,", n.budgets.responseBytes: "MaxBytes:32768,"} {
		n.answers.Store(used)
		for _, route := range []string{"topics/a/fetch", "subscriptions/a/b/pull"} {
			if _, body := plainCall(t, n, "POST /v1/"+route+"?max_bytes=4000000"); !strings.Contains(body, want) {
				t.Errorf("%s with %d bytes in use: %s", route, used, body)
			}
		}
	}
}
