package access

import "github.com/tapedeck/tapedeck/core/expiry"

// ExpiringTokens lists the principals whose tokens need a replacement. Without authentication, none does.
func (g *Guard) ExpiringTokens() expiry.Notices {
	if g.auth == nil {
		return nil
	}
	return expiry.Tokens(g.auth.policy.Load().Tokens, WallNow())
}
