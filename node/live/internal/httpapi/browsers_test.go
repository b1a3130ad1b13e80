package httpapi

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

type listenerAt struct {
	net.Listener
	ip net.IP
}

func (l listenerAt) Addr() net.Addr { return &net.TCPAddr{IP: l.ip} }

func TestBrowserGuard(t *testing.T) {
	for _, c := range []struct {
		method, host, origin string
		onLoopback, beyond   bool // whether the request is served
	}{
		{"GET", "127.0.0.1:7070", "", true, true},
		{"GET", "[::1]:7070", "", true, true},
		{"GET", "App.Localhost.", "", true, true},
		{"GET", "broker.example:7070", "", true, true},
		{"GET", "app.example", "", true, true},
		{"GET", "tapedeck:7070", "", false, true},
		{"GET", "host.docker.internal:7070", "", false, true},
		{"GET", "rebound.example:7070", "", false, false},
		{"HEAD", "localhost.rebound.example", "", false, false},
		{"POST", "any.example:7070", "", true, true}, // not from a browser
		{"POST", "rebound.example:7070", "http://rebound.example:7070", false, false},
		{"POST", "rebound.example:7070", "null", false, false},
		{"POST", "127.0.0.1:7070", "https://other.example", false, false},
		{"POST", "127.0.0.1:7070", "http://localhost:5173", true, true},
		{"POST", "any.example:7070", "https://app.example", true, true},
		{"POST", "192.0.2.1:7070", "http://192.0.2.1:7070", true, true},
		{"POST", "192.0.2.1:7070", "http://192.0.2.1:8080", false, false},
	} {
		for ip, want := range map[string]bool{"127.0.0.1": c.onLoopback, "0.0.0.0": c.beyond} {
			n := &Server{rpc: &services.Dispatcher{}, control: admission.New(admission.Budgets{}), cfg: Config{
				GuardBrowsers: true, Listener: listenerAt{ip: net.ParseIP(ip)},
				AllowedOrigins: []string{"localhost", "https://app.example"}, AllowedHosts: []string{"broker.example"},
			}}
			req, res := httptest.NewRequest(c.method, "http://"+c.host+"/v1/topics", nil), httptest.NewRecorder()
			req.Header.Set("Origin", c.origin)
			served := false
			n.guardBrowsers(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served = true })).ServeHTTP(res, req)
			if served != want || !want && res.Code != http.StatusForbidden {
				t.Errorf("%+v on %s: served %v with status %d", c, ip, served, res.Code)
			}
		}
	}
}
