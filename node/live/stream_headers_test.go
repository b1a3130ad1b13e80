package live

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestIdleStreamSendsHeaders(t *testing.T) {
	neverResponds := func(core.Request) (call.ClientResult, *model.Error) { return nil, nil }
	n := startFake(t, &fakeHost{answer: neverResponds})
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second) // less than one pull waits
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost,
		n.URL()+tapedeckv1connect.PubSubServiceStreamPullProcedure,
		strings.NewReader("\x00\x00\x00\x00\x16"+`{"subscription":"t/s"}`))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/connect+json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatalf("no headers before the first message: %v", err)
	}
	if err := res.Body.Close(); err != nil || res.StatusCode != http.StatusOK {
		t.Errorf("got %s, %v", res.Status, err)
	}
	if got := res.Header.Get("X-Accel-Buffering"); got != "no" {
		t.Errorf("X-Accel-Buffering is %q, so nginx would hold back messages", got)
	}
}
