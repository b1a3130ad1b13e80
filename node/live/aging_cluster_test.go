//go:build integration && (linux || darwin)

package live_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/churn"
	"github.com/tapedeck/tapedeck/internal/testkit/memdisk"
	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/pubsub"
)

// agingCluster is three production nodes in a synctest bubble, on an in-memory network and simulated disks.
//
// A year has too many heartbeats even for virtual time, so skip shifts the clocks of all cores together. The nodes keep
// running, and with them everything that they have leaked. The caches outside the core age only by the virtual time.
type agingCluster struct {
	t       *testing.T
	network *memnet.Network
	nodes   []*agingNode
	peers   []model.Node
	limits  core.Limits
	auth    *live.AuthConfig
	churn   churn.Config
	shift   atomic.Int64
	steps   stepMeter
}

type agingNode struct {
	id      model.NodeID
	disk    *memdisk.Disk
	tls     *tlsnet.Config
	process *memnet.Process
	running *live.Node
}

func startAgingCluster(t *testing.T, limits core.Limits) *agingCluster {
	dir := t.TempDir()
	authority, roots := must(tlsnet.OpenAuthority(dir)), x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(tlsnet.ClientFiles(dir, "").CA)))
	c := &agingCluster{
		t:       t,
		network: memnet.New(func() time.Duration { return 0 }),
		limits:  limits,
		auth:    &live.AuthConfig{AdminTokenFile: filepath.Join(dir, "token")},
	}
	must(0, os.WriteFile(c.auth.AdminTokenFile, []byte(adminToken), 0o600))
	clients := c.network.Process("clients")
	c.churn = churn.Config{Retention: model.DefaultRetention, Lifetime: day, Client: client.Config{
		Dial: clients.Dial, Token: adminToken,
		TLS: &tls.Config{RootCAs: roots, CurvePreferences: []tls.CurveID{tls.CurveP256}}, // the cheapest handshake
	}}
	for i := range uint64(3) {
		name := fmt.Sprint("n", i+1)
		id, address := model.NodeID(name), net.JoinHostPort(name, "7070")
		c.nodes = append(c.nodes, &agingNode{id: id, disk: memdisk.New(rand.New(rand.NewPCG(1, i))),
			tls: &tlsnet.Config{Files: must(authority.IssueNode(id, []string{name}, year))}})
		c.peers = append(c.peers, model.Node{ID: id, Address: address})
		c.churn.Client.Addresses = append(c.churn.Client.Addresses, address)
		c.churn.KafkaBrokers = append(c.churn.KafkaBrokers, net.JoinHostPort(name, "9092"))
	}
	t.Cleanup(func() {
		clients.Kill()
		c.kill(c.nodes...)
	})
	c.start(c.nodes...)
	return c
}

func (c *agingCluster) skipped() time.Duration { return time.Duration(c.shift.Load()) }

// skip lets time pass at once, and gives the nodes a moment for the work that has become due.
func (c *agingCluster) skip(d time.Duration) {
	synctest.Wait() // no packet with the old time may be under way
	c.shift.Add(int64(d))
	time.Sleep(200 * time.Millisecond)
}

// start returns when the nodes are ready.
func (c *agingCluster) start(nodes ...*agingNode) {
	for _, n := range nodes {
		n.process = c.network.Process(string(n.id))
		files, journal := n.disk.Open()
		n.running = must(live.StartShifted(live.Config{
			ID: n.id, Peers: c.peers, FS: files, Journal: journal, Log: c.logger(), Limits: c.limits,
			Listener: n.process.Listen("7070"), Dial: n.process.Dial, TLS: n.tls, Auth: c.auth,
			Memory: 2 << 30, OpenFiles: 1 << 16, Intercept: c.shiftTokens,
			Kafka: live.KafkaConfig{Listener: n.process.Listen("9092")}, Adapter: pubsub.Config{Partitions: 1}.Adapter,
		}, c.steps.observe, c.skipped))
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for _, n := range nodes {
		must(0, n.running.WaitReady(ctx))
	}
}

func (c *agingCluster) logger() *slog.Logger {
	if *agingLogs {
		return slog.New(slog.NewTextHandler(c.t.Output(), nil))
	}
	return slog.New(slog.DiscardHandler)
}

// shiftTokens moves the times of new tokens to the cores' clocks. They are the only ones that are set outside the core.
func (c *agingCluster) shiftTokens(request call.Client, handle func() (call.ClientResult, *model.Error),
) (call.ClientResult, *model.Error) {
	admin, ok := request.(*call.Admin)
	if !ok {
		return handle()
	}
	if change, ok := admin.Request.(*call.ChangePolicy); ok && change.Op == auth.CreateToken {
		change.Token.Created += model.Wall(c.skipped())
		change.Token.Expires += model.Wall(c.skipped())
	}
	return handle()
}

// kill returns when the nodes' goroutines have ended, and keeps no reference to their memory.
func (c *agingCluster) kill(nodes ...*agingNode) {
	for _, n := range nodes {
		if n.running == nil {
			continue
		}
		if err := n.running.Failure(); err != nil {
			c.t.Errorf("%s has failed: %v", n.id, err)
		}
		n.process.Kill()
		n.running.Kill()
		n.running = nil
	}
	time.Sleep(time.Hour) // for their timers
}

// restart restarts the last node, gracefully or after a power loss. The others keep what they have leaked.
func (c *agingCluster) restart(losesPower bool) {
	n := c.nodes[len(c.nodes)-1]
	if losesPower {
		n.process.Kill()
		n.disk.Crash()
		n.running.Kill()
	} else {
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		defer cancel()
		must(0, n.running.Stop(ctx))
		n.process.Kill()
	}
	c.start(n)
}
