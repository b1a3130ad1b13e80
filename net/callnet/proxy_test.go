package callnet

import (
	"net/http"
	"testing"
)

func TestCallsFallBackWhenAProxyRefusesTheUpgrade(t *testing.T) {
	const closesConnection = 0
	for _, status := range []int{closesConnection, 101, 200, 400, 403, 503} {
		s := serve(t)
		node := s.Config.Handler
		s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Header.Get("Upgrade") == "":
				node.ServeHTTP(w, r)
			case status == closesConnection:
				panic(http.ErrAbortHandler)
			default:
				w.WriteHeader(status)
			}
		})
		call(t, s.framed(t), "by HTTP")
	}
}
