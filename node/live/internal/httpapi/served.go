package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
)

// served is what a node serves, for whoever asks for something else.
type served struct {
	Code       string   `json:"code"`
	Message    string   `json:"message"`
	Paths      []string `json:"paths,omitempty"`
	Procedures []string `json:"procedures,omitempty"`
}

// complete lists what the plain paths' mounting has not.
func (s *served) complete(server *connect.Server) {
	s.Paths = append(s.Paths, "GET /console/", "GET /healthz", "GET /livez", "GET /readyz", "GET /metrics")
	slices.Sort(s.Paths)
	for spec := range server.Specs() {
		s.Procedures = append(s.Procedures, spec.Procedure)
	}
	slices.Sort(s.Procedures)
}

// elsewhere answers requests that nothing is served for, with what is.
func (s *served) elsewhere(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if verbs := otherVerbs(mux, r); len(verbs) > 0 {
			w.Header().Set("Allow", strings.Join(verbs, ", "))
			writeJSON(w, http.StatusMethodNotAllowed, served{
				Code:    "unimplemented",
				Message: fmt.Sprintf("method %s is not allowed for %s; use %s", r.Method, r.URL.Path, strings.Join(verbs, " or ")),
			})
			return
		}
		writeJSON(w, http.StatusNotFound, served{
			Code: "not_found", Paths: s.Paths, Procedures: s.Procedures,
			Message: fmt.Sprintf("no route for %s; use one of the listed paths, or POST JSON to a listed procedure",
				r.URL.Path),
		})
	})
}

// otherVerbs are the methods that a path is served for.
func otherVerbs(mux *http.ServeMux, r *http.Request) (verbs []string) {
	for _, verb := range []string{http.MethodGet, http.MethodPost, http.MethodPatch, http.MethodDelete} {
		if verb == r.Method {
			continue
		}
		other := r.Clone(r.Context())
		other.Method = verb
		if _, pattern := mux.Handler(other); strings.HasPrefix(pattern, verb+" ") {
			verbs = append(verbs, verb)
		}
	}
	return verbs
}

// forCalls passes calls of the services on, in any protocol, and everything else
// to another handler: what a browser or curl sends unasked.
func forCalls(h, other http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && strings.HasPrefix(r.Header.Get("Content-Type"), "application/") &&
			r.Header.Get("Content-Type") != "application/x-www-form-urlencoded" {
			h.ServeHTTP(w, r)
			return
		}
		other.ServeHTTP(w, r)
	})
}

// wantsJSON answers a request that does not say that it is JSON.
func wantsJSON(w http.ResponseWriter) {
	w.Header().Set("Accept-Post", "application/json")
	writeJSON(w, http.StatusUnsupportedMediaType, served{
		Code: "invalid_argument", Message: "send a POST request with the header content-type: application/json",
	})
}

func writeJSON(w http.ResponseWriter, status int, v served) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	// Compact, as all answers are; an error means that the caller is gone.
	_ = json.NewEncoder(w).Encode(v)
}

// named refuses a plain path in which a name is empty, as a script's variable may
// be: the mux would send the caller to another path, and curl take that for done.
func (s *served) named(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if name := s.emptyName(r.Method, r.URL.Path); name != "" {
			err := model.Invalid(name, "is empty in the path %s", r.URL.Path)
			writeJSON(w, http.StatusBadRequest, served{Code: "invalid_argument", Message: err.Message})
			return
		}
		h.ServeHTTP(w, r)
	})
}

// emptyName is the first name of a plain path that is empty; empty if none is.
func (s *served) emptyName(verb, path string) string {
	if !strings.HasPrefix(path, "/v1/") || !strings.Contains(path+"/", "//") {
		return ""
	}
	given := strings.Split(verb+" "+path, "/")
	for _, shown := range s.Paths {
		if name := emptyIn(strings.Split(shown, "/"), given); name != "" {
			return name
		}
	}
	return ""
}

func emptyIn(shape, given []string) (name string) {
	if len(shape) != len(given) {
		return ""
	}
	for i, part := range shape {
		inner, isName := strings.CutPrefix(part, "{")
		switch {
		case !isName && part != given[i]:
			return ""
		case isName && given[i] == "" && name == "":
			name = strings.TrimSuffix(inner, "}")
		}
	}
	return name
}
