package expiry

import (
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
)

// TokenState says whether a token needs attention.
type TokenState int

// States of a token.
const (
	Valid    TokenState = iota
	Expiring            // in its notice period
	Expired
)

// StateOf returns the state of a token. A newer token of the same principal makes no difference, because another client
// can still depend on this one.
func StateOf(t auth.Token, now model.Wall) TokenState {
	lifetime := time.Duration(t.Expires - t.Created)
	switch {
	case t.Expires == 0:
		return Valid
	case t.Expires <= now:
		return Expired
	case IsNear(lifetime, time.Duration(t.Expires-now)):
		return Expiring
	}
	return Valid
}

// Tokens lists the principals that have a token in its notice period.
func Tokens(tokens []auth.Token, now model.Wall) (notices Notices) {
	for _, t := range tokens {
		if StateOf(t, now) == Expiring {
			notices.Add(t.Principal, time.Duration(t.Expires-now))
		}
	}
	return notices
}
