package connectnet

import (
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func credentialsOf(ca *tlsnet.Authority, id model.NodeID, allowPlaintext bool) *tlsnet.Credentials {
	cfg := tlsnet.Config{Files: must(ca.IssueNode(id, nil, time.Hour)), AllowPlaintext: allowPlaintext}
	return must(tlsnet.Load(cfg, id, slog.New(slog.DiscardHandler)))
}

func TestTransportOverTLS(t *testing.T) {
	ca := must(tlsnet.OpenAuthority(t.TempDir()))
	both(t, func(t *testing.T, w *world) {
		w.configure = func(c *Config) { c.TLS = credentialsOf(ca, c.Self, false) }
		packetsArrive(t, w)
		lostPeer(t, w)
	})
}

func TestAllowPlaintextReachesBothKindsOfPeer(t *testing.T) {
	ca := must(tlsnet.OpenAuthority(t.TempDir()))
	both(t, func(t *testing.T, w *world) {
		for _, other := range []*tlsnet.Credentials{nil, credentialsOf(ca, "n2", false)} {
			all := map[model.NodeID]*tlsnet.Credentials{"n1": credentialsOf(ca, "n1", true), "n2": other}
			w.configure = func(c *Config) { c.TLS = all[c.Self] }
			packetsArrive(t, w)
		}
	})
}

// expectRefusal sends from n1 to n2 until n1 logs the given text. Nothing may arrive.
func expectRefusal(t *testing.T, w *world, want string) {
	t.Helper()
	a, b, _ := w.pair(t)
	for timeout := time.After(30 * time.Second); ; {
		a.net.Send("n2", [][]byte{[]byte("packet")})
		select {
		case line := <-a.said:
			if strings.Contains(line, want) && len(b.packets) == 0 {
				return
			}
		case <-b.packets:
			t.Fatalf("a packet arrived, want %q", want)
		case <-timeout:
			t.Fatalf("n1 did not log %q", want)
		}
	}
}

func TestPeersAreBoundToTheirCertificates(t *testing.T) {
	ca := must(tlsnet.OpenAuthority(t.TempDir()))
	n1, n2, n3 := credentialsOf(ca, "n1", false), credentialsOf(ca, "n2", false), credentialsOf(ca, "n3", false)
	files := must(ca.IssueClient("n1", time.Hour))
	asClient := must(tlsnet.DialClient(new(net.Dialer).DialContext, nil, files))
	anonymous := must(tlsnet.DialClient(new(net.Dialer).DialContext, nil, tlsnet.Files{CA: files.CA}))
	const noNode = "requires TLS with a node certificate"
	both(t, func(t *testing.T, w *world) {
		for _, c := range []struct {
			sender, receiver *tlsnet.Credentials
			dial             tlsnet.DialFunc
			want             string
		}{
			{n3, n2, nil, "belongs to node n3"},
			{n1, n3, nil, "belongs to node n3, not to node n2"},
			{credentialsOf(ca, "n1", true), credentialsOf(ca, "n3", true), nil, "belongs to node n3, not to node n2"},
			{n1, nil, nil, "does not use TLS"},
			{nil, n2, nil, noNode},
			{nil, n2, anonymous, noNode},
			{nil, n2, asClient, noNode},
			{nil, credentialsOf(ca, "n2", true), asClient, noNode},
		} {
			w.configure = func(cfg *Config) {
				if cfg.TLS = c.receiver; cfg.Self == "n1" {
					cfg.TLS, cfg.Dial = c.sender, c.dial
				}
			}
			expectRefusal(t, w, c.want)
		}
	})
}

func TestMissingClientAuthIsRefusedWhicheverNodeDials(t *testing.T) {
	ca := must(tlsnet.OpenAuthority(t.TempDir()))
	both(t, func(t *testing.T, w *world) {
		for secured, want := range map[model.NodeID]string{"n1": "without authentication", "n2": authRequiredText} {
			var reported atomic.Value
			w.configure = func(c *Config) {
				c.TLS, c.ClientAuth = credentialsOf(ca, c.Self, false), func() ClientAuth { return AuthMissing }
				c.PeerRequiresAuth = func(peer model.NodeID) { reported.Store(peer) }
				if c.Self == secured {
					c.ClientAuth = func() ClientAuth { return AuthRequired }
				}
				if c.Self == "n2" {
					c.Peers = nil // only n1 dials
				}
			}
			expectRefusal(t, w, want)
			if got := reported.Load(); got != secured {
				t.Errorf("PeerRequiresAuth got %v, want %s", got, secured)
			}
		}
	})
}
