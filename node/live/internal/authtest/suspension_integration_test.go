//go:build integration

package authtest

import (
	"bytes"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

// hasObjectWith reports whether one object of a file store contains all the names.
func hasObjectWith(store string, names ...string) (found bool) {
	_ = filepath.WalkDir(store, func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path)
		hasAll := true
		for _, name := range names {
			hasAll = hasAll && bytes.Contains(content, []byte(name))
		}
		found = found || hasAll
		return nil
	})
	return found
}

// Clients stop for good after a failed login or a denial, so a suspension must answer with neither.
func TestIntegrationSuspendedTokensLogInAndDoNothing(t *testing.T) {
	store := t.TempDir()
	var kafkaAddress atomic.Pointer[string]
	c := start(t, 3, func(cfg *live.Config) {
		cfg.Timing.BackupEvery = 200 * time.Millisecond
		cfg.ObjectStore = must(filestore.Open(store, cfg.ObjectStoreDescriptors()))
		cfg.Kafka.Listener = must(net.Listen("tcp", "127.0.0.1:0"))
		if cfg.ID == "n1" {
			kafkaAddress.Store(new(cfg.Kafka.Listener.Addr().String()))
		}
	})
	ctx := t.Context()
	must(c.admin.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "created-early"}))
	kept := c.user("kept", "publish t")
	revoked := c.user("revoked", "publish t")
	check(t, revoked.publish(1), success)

	check(t, c.Stop("n1"), success)
	c.revoke("revoked")
	c.topics("created-late")
	eventually(t, "the metadata's backup follows the revocation", func() bool {
		return hasObjectWith(store, "created-early", "created-late")
	})
	check(t, c.Kill("n2"), success)
	check(t, c.Kill("n3"), success)
	ready := make(chan error, 1)
	go func() { ready <- c.Restart("n1") }()
	must(c.admin.RecoverCluster(ctx, &tapedeckv1.RecoverClusterRequest{LostNodes: []string{"n2", "n3"}}))
	must(c.admin.RecoverCluster(ctx, &tapedeckv1.RecoverClusterRequest{LostNodes: []string{"n2", "n3"}, Confirm: true}))
	check(t, <-ready, success)

	broker := kafkaCluster{c, *kafkaAddress.Load()}
	for _, u := range []caller{kept, revoked} {
		// A large request is checked before it is decoded.
		for _, size := range []int{1, 512 << 10} {
			check(t, u.publish(size), connect.CodeUnavailable)
		}
		code := firstCode(must(broker.login(u).Call(kafkatest.Produce("t", 0, kafkatest.Plain("x")))))
		if code != kafka.NotLeaderOrFollower {
			t.Errorf("a Produce during the suspension got code %d", code)
		}
	}

	c.revoke("revoked")
	check(t, c.admin.ConfirmAccess(ctx), success)
	eventually(t, "the kept token publishes", func() bool { return kept.publish(1) == nil })
	check(t, revoked.publish(1), connect.CodeUnauthenticated)
}
