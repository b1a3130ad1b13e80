package connectnet

import (
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// watchSigns starts n1 with a peer at an address, and returns a function that waits for a sign that contains a text,
// or for the end of a sign if the text is empty.
func watchSigns(t *testing.T, address string, configure func(*Config)) (await func(text string)) {
	signs := make(chan string, 1000)
	w := &world{mount: (*Net).Mount, configure: func(c *Config) {
		configure(c)
		c.Responds = func(_ model.NodeID, sign string) { signs <- sign }
	}}
	w.start(t, "n1", listen(t), []model.Node{{ID: "n2", Address: address}})
	return func(text string) {
		t.Helper()
		timeout := time.After(30 * time.Second)
		for {
			select {
			case sign := <-signs:
				if strings.Contains(sign, text) && (sign == "") == (text == "") {
					return
				}
			case <-timeout:
				t.Fatalf("no sign %q", text)
			}
		}
	}
}

func TestAPeerThatRespondsWithAnErrorShowsASignOfLifeUntilItStops(t *testing.T) {
	t.Parallel()
	ca, otherCA := must(tlsnet.OpenAuthority(t.TempDir())), must(tlsnet.OpenAuthority(t.TempDir()))
	plaintext := func(*Config) {}
	signedBy := func(ca *tlsnet.Authority) func(*Config) {
		return func(c *Config) { c.TLS = credentialsOf(ca, c.Self, false) }
	}
	for _, c := range []struct {
		name, want string
		own, peer  func(*Config)
	}{
		{"another CA", "certificate", signedBy(ca), signedBy(otherCA)},
		{"only the peer has TLS", "requires TLS", plaintext, signedBy(ca)},
		{"only this node has TLS", "does not use TLS", signedBy(ca), plaintext},
		{"it accepts the connection", "has accepted", plaintext, plaintext},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := listen(t)
			peer := (&world{mount: (*Net).Mount, configure: c.peer}).start(t, "n2", l, nil)
			await := watchSigns(t, l.Addr().String(), c.own)
			await(c.want)
			peer.stop()
			await("")
		})
	}
}

func TestAFrozenPeerShowsASignOfLifeButAProxyWithoutItDoesNot(t *testing.T) {
	t.Parallel()
	for name, serve := range map[string]func(net.Listener){
		"closes": func(l net.Listener) {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				_ = conn.Close()
			}
		},
		"bad gateway": func(l net.Listener) {
			server := http.Server{Protocols: new(http.Protocols), ReadHeaderTimeout: time.Minute}
			server.Protocols.SetHTTP1(true)
			server.Protocols.SetUnencryptedHTTP2(true)
			server.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Connection", "close")
				w.WriteHeader(http.StatusBadGateway)
			})
			_ = server.Serve(l)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := listen(t) // the kernel accepts connections, as it does for a frozen process
			t.Cleanup(func() { _ = l.Close() })
			await := watchSigns(t, l.Addr().String(), func(*Config) {})
			await("does not respond")
			go serve(l)
			await("")
		})
	}
}
