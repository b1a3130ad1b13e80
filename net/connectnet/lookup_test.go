package connectnet

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestAFailedLookupIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	attempts := make(chan model.NodeID, 1000)
	n := New(Config{
		Self:  "n1",
		Peers: []model.Node{{ID: "n2", Address: "n2.invalid:7070"}},
		Log:   slog.New(slog.NewTextHandler(&log, nil)),
		Down:  func(id model.NodeID) { attempts <- id },
		Dial: func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Name: "n2.invalid", Err: "no such host"}}
		},
	})
	for range 3 {
		<-attempts
	}
	n.Close()
	if got := log.String(); strings.Count(got, "WARN") != 1 || !strings.Contains(got, "n2.invalid: no such host") {
		t.Errorf("got %q, want one warning with the lookup's error", got)
	}
}
