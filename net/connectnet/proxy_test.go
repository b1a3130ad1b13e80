package connectnet

import (
	"net/http"
	"sync/atomic"
	"testing"
)

func TestPeersFallBackWhenAProxyRefusesTheUpgrade(t *testing.T) {
	proxies := map[string]http.HandlerFunc{
		"closes the connection": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	}
	for _, status := range []int{101, 200, 400, 403, 409, 501, 502, 503} {
		proxies[http.StatusText(status)] = func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Connection", "close")
			w.WriteHeader(status)
		}
	}
	for name, refuse := range proxies {
		t.Run(name, func(t *testing.T) {
			a, b, _ := behindProxy(func(http.Handler) http.HandlerFunc { return refuse }).pair(t)
			for range 4 {
				a.net.Send("n2", [][]byte{[]byte("packet")})
				select {
				case <-b.packets:
					return
				case <-a.downs:
				}
			}
			t.Fatal("no packet arrived")
		})
	}
}

// A node that restarts during the handshake must not leave its peers on the slower stream.
func TestOneUnansweredUpgradeCausesNoFallback(t *testing.T) {
	a, b, _ := behindProxy(func(node http.Handler) http.HandlerFunc {
		var failed atomic.Bool
		return func(w http.ResponseWriter, r *http.Request) {
			if !failed.Swap(true) {
				panic(http.ErrAbortHandler)
			}
			node.ServeHTTP(w, r)
		}
	}).pair(t)
	sendUntil(t, a, b, "n2", "up")
	p := a.net.peer("n2")
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.now.conn == nil {
		t.Error("the connection is not upgraded")
	}
}

// behindProxy routes each node's upgrade requests to the handler that proxy returns.
func behindProxy(proxy func(node http.Handler) http.HandlerFunc) *world {
	return &world{mount: func(n *Net, mux *http.ServeMux) {
		node := http.NewServeMux()
		n.Mount(node)
		upgrades := proxy(node)
		mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Upgrade") != "" {
				upgrades(w, r)
				return
			}
			node.ServeHTTP(w, r)
		})
	}}
}
