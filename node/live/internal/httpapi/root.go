package httpapi

import (
	"net/http"
	"strings"

	"github.com/tapedeck/tapedeck/node/live/internal/console"
)

// redirectBrowsers sends a browser that opens the node's address to the console. That comes before authentication,
// because the console has the sign-in page. Programs still get the list of routes.
func (s *Server) redirectBrowsers(next http.Handler) http.Handler {
	redirect := s.control.LimitBodies(http.RedirectHandler(console.Path, http.StatusFound))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		opensRoot := r.URL.Path == "/" && r.Method == http.MethodGet
		if opensRoot && strings.Contains(r.Header.Get("Accept"), "text/html") {
			redirect.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}
