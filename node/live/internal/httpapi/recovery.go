package httpapi

import (
	"net/http"
	"strconv"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// checkRecovery keeps a client that has seen a recovery away from the lost nodes, which may have returned and formed
// a quorum with the same cluster id.
func (s *Server) checkRecovery(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		known := s.engine.Recovery().Number
		if known > 0 {
			w.Header().Set(model.RecoveryHeader, strconv.FormatUint(known, 10))
		}
		text := r.Header.Get(model.RecoveryHeader)
		if text == "" {
			next.ServeHTTP(w, r)
			return
		}
		switch seen, err := strconv.ParseUint(text, 10, 64); {
		case err != nil:
			s.rejectRequest(w, r, model.Invalid(model.RecoveryHeader, "must be a number from a response"))
		case seen > known:
			s.rejectRequest(w, r, model.Reasoned(model.Unavailable, model.ReasonNoLeader, engine.DefaultRetry,
				"node %s does not know of the cluster's last recovery: it is behind, or was declared lost", s.engine.ID()))
		default:
			next.ServeHTTP(w, r)
		}
	})
}
