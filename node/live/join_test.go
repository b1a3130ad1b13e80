package live_test

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

type writerFunc func(string)

func (f writerFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

// tryJoin starts an empty node and returns "joined", or the first reason why it cannot join.
func tryJoin(t *testing.T, cfg live.Config) string {
	dir, outcome := t.TempDir(), make(chan string, 8)
	files, err := osdisk.Open(dir)
	if err == nil {
		cfg.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = files.Close(), cfg.Listener.Close() }()
	cfg.FS, cfg.Journal = files, journal.New(filepath.Join(dir, "journal"))
	cfg.Peers = []model.Node{{ID: cfg.ID, Address: cfg.Listener.Addr().String()}}
	cfg.Log = slog.New(slog.NewTextHandler(writerFunc(func(line string) {
		if strings.Contains(line, "--join address") {
			outcome <- line
		}
	}), nil))
	n, err := live.Start(cfg)
	if err != nil {
		return err.Error()
	}
	defer n.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() {
		if err := n.WaitReady(ctx); err != nil {
			outcome <- err.Error()
		} else {
			outcome <- "joined"
		}
	}()
	return <-outcome
}

func TestJoinNeedsACertificateAnUnusedIDAndTheRightCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	issue := func(from string, id model.NodeID) *tlsnet.Config {
		ca, err := tlsnet.OpenAuthority(from)
		if err != nil {
			t.Fatal(err)
		}
		files, err := ca.IssueNode(id, nil, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return &tlsnet.Config{Files: files}
	}
	cluster := livetest.StartWith(t, 1, livetest.Options{Configure: func(c *live.Config) { c.TLS = issue(dir, c.ID) }})
	for _, c := range []struct {
		cfg  live.Config
		want string
	}{
		{live.Config{ID: "n2"}, "requires TLS"},
		{live.Config{ID: "n2", Auth: &live.AuthConfig{AdminTokenFile: "token"}}, "needs TLS"},
		{live.Config{ID: "n2", TLS: issue(t.TempDir(), "n2")}, "unknown authority"},
		{live.Config{ID: "n2", TLS: issue(dir, "n2"), JoinClusterID: "0123456789abcdef"}, "not to cluster 0123"},
		{live.Config{ID: "n1", TLS: issue(dir, "n1")}, "already has a running node n1"},
		{live.Config{ID: "n2", TLS: issue(dir, "n2")}, "joined"},
	} {
		c.cfg.Join = cluster.Addresses()
		if got := tryJoin(t, c.cfg); !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
