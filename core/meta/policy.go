package meta

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
)

// expiredTokensStay is how long an expired token remains in the list, where it explains why a client is refused.
// Apply reads it.
const expiredTokensStay = 30 * 24 * time.Hour

// changePolicy applies a change. A new token also removes those that expired long ago.
func (s *state) changePolicy(c *auth.Change) *model.Error {
	next, err := s.policy.Apply(c, s.version)
	if err == nil && c.Op == auth.GrantPermission && s.recordsRuleSources() {
		next, err = next.WithSource(auth.RuleSource{Rule: c.Rule, Source: c.Source})
	}
	if err != nil {
		return err
	}
	s.policy = next
	if c.Op != auth.CreateToken || !s.removesExpiredTokens() {
		return nil
	}
	// The two times come from the node that took the request and from the leader. One clock that is ahead must not
	// delete valid tokens.
	cutoff := min(c.Token.Created, s.clock) - model.Wall(expiredTokensStay)
	isOld := func(t auth.Token) bool { return t.Expires != 0 && t.Expires <= cutoff }
	if slices.ContainsFunc(s.policy.Tokens, isOld) {
		s.policy.Tokens = slices.DeleteFunc(slices.Clone(s.policy.Tokens), isOld) // readers share the old list
	}
	return nil
}
