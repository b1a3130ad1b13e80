package nodecmd

import (
	"net"
	"net/http"
	"net/http/pprof"
	"net/url"
	"time"
)

// serveProfiles serves Go's profiles at an address of their own: they tell much
// about the process and cost it time, so that they are for whoever may ask there.
func serveProfiles(address string) (stop func(), err error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	server := &http.Server{Handler: withoutRebinding(address, mux), ReadHeaderTimeout: 10 * time.Second}
	go func() { _ = server.Serve(l) }()
	return func() { _ = server.Close() }, nil
}

// withoutRebinding refuses a web page whose host name resolves to this machine.
func withoutRebinding(address string, next http.Handler) http.Handler {
	listenHost, _, _ := net.SplitHostPort(address)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := (&url.URL{Host: r.Host}).Hostname()
		if host != "localhost" && host != listenHost && net.ParseIP(host) == nil {
			http.Error(w, "use an IP address, localhost or the host of --pprof", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
