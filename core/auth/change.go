package auth

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Limits of a policy.
const (
	maxTokens           = 10_000
	MaxRules            = 20_000
	maxPrincipalRules   = 256 // each request scans them
	MaxQuotas           = 10_000
	maxDescriptionBytes = 256
)

// Op is the kind of a Change. The numbers are stored.
type Op uint8

// Kinds of changes, and the fields that they use.
const (
	CreateToken      Op = iota + 1 // Token
	RevokeToken                    // TokenID
	GrantPermission                // Rule
	RevokePermission               // Rule
	SetQuota                       // Quota
	DeleteQuota                    // Quota.Principal
)

// Change is one change of a policy.
type Change struct {
	Op      Op
	Token   Token
	TokenID string
	Rule    Rule
	Quota   Quota
	// Known is the metadata version that the sender had applied. A token or rule is not added
	// after a later revocation, which a delayed request could otherwise undo.
	Known uint64
	// Source is that of a RuleSource, which a grant adds and a revocation removes. It is a tagged field.
	Source string
}

// Code implements wire.Coder.
func (v *Change) Code(c *wire.Codec) {
	wire.Uint(c, &v.Op)
	codeToken(c, &v.Token)
	wire.String(c, &v.TokenID)
	codeRule(c, &v.Rule)
	codeQuota(c, &v.Quota)
	wire.Uint(c, &v.Known)
}

// Validate checks everything that does not depend on the policy.
func (v *Change) Validate() *model.Error {
	switch v.Op {
	case CreateToken:
		if len(v.Token.Description) > maxDescriptionBytes || !utf8.ValidString(v.Token.Description) {
			return model.Invalid("description", "must be text of at most %d bytes", maxDescriptionBytes)
		}
		if len(v.Token.Hash) != 2*sha256.Size {
			return model.Invalid("hash", "is not a SHA-256 hash")
		}
		return model.ValidateName("principal", v.Token.Principal)
	case RevokeToken:
		if len(v.TokenID) != idDigits || strings.Trim(v.TokenID, "0123456789abcdef") != "" {
			// Not quoted: the caller may have passed the secret.
			return model.Invalid("id", "must be the %d-digit ID from the token list, not a principal or a secret", idDigits)
		}
		return nil
	case GrantPermission, RevokePermission:
		return cmp.Or(v.Rule.Validate(), validateSource(v.Source))
	case SetQuota, DeleteQuota:
		if v.Quota.Principal == DefaultQuota {
			return nil
		}
		return ValidatePrincipal(v.Quota.Principal)
	}
	return model.Invalid("op", "%d is unknown", v.Op)
}

// Apply returns the policy after a valid change at the given metadata version. After an error it returns p.
func (p Policy) Apply(c *Change, version uint64) (Policy, *model.Error) {
	if (c.Op == CreateToken || c.Op == GrantPermission) && c.Known < p.Revoked {
		return p, model.Reasoned(model.Unavailable, model.ReasonStaleMap, 0,
			"a token or permission was revoked during this request; retry if you still want the change")
	}
	next := p
	if err := next.apply(c); err != nil {
		return p, err
	}
	if next.Version = version; c.Op == RevokeToken || c.Op == RevokePermission {
		next.Revoked = version
	}
	return next, nil
}

func (p *Policy) apply(c *Change) *model.Error {
	switch c.Op {
	case CreateToken:
		return p.createToken(c.Token)
	case RevokeToken:
		i, ok := p.findToken(c.TokenID)
		if !ok {
			return model.Errorf(model.NotFound, "token %s does not exist", c.TokenID)
		}
		p.Tokens = without(p.Tokens, i)
	case GrantPermission:
		return p.grant(c.Rule)
	case RevokePermission:
		return p.revoke(c.Rule, c.Source)
	case SetQuota, DeleteQuota:
		i, ok := p.findQuota(c.Quota.Principal)
		switch {
		case ok:
			p.Quotas = without(p.Quotas, i)
		case c.Op == DeleteQuota:
			return model.Errorf(model.NotFound, "principal %q has no quota", c.Quota.Principal)
		case len(p.Quotas) >= MaxQuotas:
			return limitReached(MaxQuotas, "quotas; use a default quota")
		}
		if c.Op == SetQuota {
			p.Quotas = with(p.Quotas, i, c.Quota)
		}
	}
	return nil
}

func (p *Policy) createToken(t Token) *model.Error {
	if len(p.Tokens) >= maxTokens {
		p.Tokens = slices.DeleteFunc(slices.Clone(p.Tokens), func(old Token) bool {
			return old.Expires != 0 && old.Expires <= t.Created
		})
	}
	switch i, ok := p.findToken(t.Hash.ID()); {
	case ok && p.Tokens[i] == t:
	case ok:
		return model.Errorf(model.AlreadyExists, "token %s already exists", t.Hash.ID())
	case len(p.Tokens) >= maxTokens:
		return limitReached(maxTokens, "tokens; revoke some")
	default:
		p.Tokens = with(p.Tokens, i, t)
	}
	return nil
}

func (p *Policy) grant(r Rule) *model.Error {
	switch i, ok := slices.BinarySearchFunc(p.Rules, r, compareRules); {
	case ok:
	case len(p.Rules) >= MaxRules:
		return limitReached(MaxRules, "rules; use prefixes")
	case len(p.grantedTo(r.Principal)) >= maxPrincipalRules:
		return limitReached(maxPrincipalRules, "rules for one principal; use prefixes")
	default:
		p.Rules = with(p.Rules, i, r)
	}
	return nil
}

func limitReached(limit int, what string) *model.Error {
	return model.Errorf(model.FailedPrecondition, "the cluster has reached its limit of %d %s", limit, what)
}

func with[T any](list []T, i int, v T) []T { return slices.Concat(list[:i], []T{v}, list[i:]) }

func without[T any](list []T, i int) []T { return slices.Concat(list[:i], list[i+1:]) }
