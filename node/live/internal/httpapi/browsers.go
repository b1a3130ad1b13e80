package httpapi

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	connectcors "connectrpc.com/cors"
	"github.com/rs/cors"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
)

// guardBrowsers implements Config.GuardBrowsers. CORS is not enough: a page whose own host name
// is rebound to this machine counts as same-origin.
func (s *Server) guardBrowsers(next http.Handler) http.Handler {
	if !s.cfg.GuardBrowsers || slices.Contains(s.cfg.AllowedOrigins, "*") {
		return next
	}
	const denied = model.Code(connect.CodePermissionDenied)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin, host := r.Header.Get("Origin"), (&url.URL{Host: r.Host}).Hostname()
		_, originHost, _ := strings.Cut(origin, "://")
		switch {
		case origin == "" && !mayBePageRead(r), origin != "" && s.originAllowed(origin):
			next.ServeHTTP(w, r)
		case origin != "" && !strings.EqualFold(originHost, r.Host):
			s.rejectRequest(w, r, model.Errorf(denied, "origin %.255q is not allowed; add it with --allowed-origin", origin))
		case !s.hostAllowed(host):
			s.rejectRequest(w, r, model.Errorf(denied, "host %.255q is not allowed; add it with --allowed-host", host))
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// mayBePageRead reports whether a request without an Origin header could let a web page read data.
// Browsers omit that header only from GET and HEAD, and never from an upgrade.
func mayBePageRead(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && r.Header.Get("Upgrade") == "" &&
		r.URL.Path != "/healthz" && r.URL.Path != "/readyz" && r.URL.Path != "/livez"
}

// hostAllowed reports whether a host name is safe from DNS rebinding, or trusted by the operator.
func (s *Server) hostAllowed(host string) bool {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	domain := host[strings.LastIndexByte(host, '.')+1:]
	if _, err := netip.ParseAddr(host); err == nil || host == "" || domain == "localhost" {
		return true
	}
	// Only the local network resolves these names, and it can reach such a listener anyway.
	at, ok := s.cfg.Listener.Addr().(*net.TCPAddr)
	if ok && !at.IP.IsLoopback() && (!strings.Contains(host, ".") || domain == "local" || domain == "internal") {
		return true
	}
	return slices.ContainsFunc(s.cfg.AllowedHosts, func(allowed string) bool {
		return allowed == "*" || strings.EqualFold((&url.URL{Host: allowed}).Hostname(), host)
	}) || slices.ContainsFunc(s.cfg.AllowedOrigins, func(allowed string) bool {
		u, err := url.Parse(allowed)
		return err == nil && strings.EqualFold(u.Hostname(), host)
	})
}

// cors lets pages of the allowed origins call.
func (s *Server) cors() *cors.Cors {
	ownHeaders := []string{"Authorization", model.ClusterIDHeader, model.RecoveryHeader, clientinfo.Header}
	// A page with tracing adds the W3C headers to every request.
	tracingHeaders := []string{"Traceparent", "Tracestate", "Baggage"}
	return cors.New(cors.Options{
		AllowOriginFunc: s.originAllowed,
		AllowedMethods:  append(connectcors.AllowedMethods(), http.MethodPut, http.MethodPatch, http.MethodDelete),
		AllowedHeaders:  slices.Concat(connectcors.AllowedHeaders(), ownHeaders, tracingHeaders),
		ExposedHeaders:  append(connectcors.ExposedHeaders(), model.ClusterIDHeader, model.RecoveryHeader, "Retry-After"),
		MaxAge:          int(2 * time.Hour / time.Second),
	})
}

func (s *Server) originAllowed(origin string) bool {
	for _, allowed := range s.cfg.AllowedOrigins {
		switch {
		case allowed == "*", strings.EqualFold(allowed, origin):
			return true
		case allowed == "localhost":
			u, err := url.Parse(origin)
			if err == nil && slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, u.Hostname()) {
				return true
			}
		}
	}
	return false
}
