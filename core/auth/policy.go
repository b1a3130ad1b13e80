package auth

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"sort"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Hash is the SHA-256 of a token's secret, in hexadecimal. Secrets are long and random, so a salt
// or a slow hash would add nothing.
type Hash string

const idDigits = 16

// HashOf returns the hash of a secret.
func HashOf(secret string) Hash {
	sum := sha256.Sum256([]byte(secret))
	return Hash(hex.EncodeToString(sum[:]))
}

// ID returns the token's public identifier, a prefix of the hash.
func (h Hash) ID() string { return string(h[:min(len(h), idDigits)]) }

// Token is a bearer token without its secret.
type Token struct {
	Hash        Hash
	Principal   string
	Description string
	Creator     string // empty: created while authentication was off
	Created     model.Wall
	Expires     model.Wall // 0: never
}

// DefaultQuota is the Principal of the quota for every principal that has none of its own.
const DefaultQuota = "*"

// Quota limits a principal on each node. Zero means unlimited.
type Quota struct {
	Principal             string
	PublishBytesPerSecond uint64
	ConsumeBytesPerSecond uint64
	Connections           uint32
}

// Caller is the identity behind a request.
type Caller struct {
	Principal string
	Token     Hash       // set if the credential is a token of the policy
	Expires   model.Wall // of the credential; 0: never
	// Builtin is a cluster-wide permission that comes from the node's configuration. The policy
	// does not apply to such a caller, which therefore works without a metadata quorum.
	Builtin Permission
	// Groups are those in the caller's OIDC token. GroupsOmitted says that the issuer left them out, for their number.
	Groups        Groups
	GroupsOmitted bool
	// Kafka is set for a request to the Kafka listener. No other request can use Kafka ACLs.
	Kafka KafkaNeeds
}

// Policy is the tokens, rules and quotas of a cluster. The zero value allows nothing.
type Policy struct {
	Tokens []Token // by hash
	Rules  []Rule  // by principal, permission and resource
	Quotas []Quota // by principal
	// Version is the metadata version of the last change, and Revoked that of the last revocation.
	Version, Revoked uint64
	// Suspended refuses all callers but the builtin ones, after a recovery has found that the policy is out of date.
	// It is not part of Code.
	Suspended bool
	// Sources is sorted by rule and source. It is not part of Code.
	Sources []RuleSource
}

func (p Policy) findToken(id string) (int, bool) {
	return slices.BinarySearchFunc(p.Tokens, id, func(t Token, id string) int { return cmp.Compare(t.Hash.ID(), id) })
}

func (p Policy) findQuota(principal string) (int, bool) {
	return slices.BinarySearchFunc(p.Quotas, principal, func(q Quota, s string) int { return cmp.Compare(q.Principal, s) })
}

// Lookup returns the caller that a token identifies, even if the token has expired.
func (p Policy) Lookup(h Hash) (Caller, bool) {
	if i, ok := p.findToken(h.ID()); ok && p.Tokens[i].Hash == h {
		return Caller{Principal: p.Tokens[i].Principal, Token: h, Expires: p.Tokens[i].Expires}, true
	}
	return Caller{}, false
}

// InvalidToken returns the error for a token that does not exist.
func InvalidToken() *model.Error {
	return model.Errorf(model.Unauthenticated, "the token is invalid or was revoked")
}

// Verify returns UNAUTHENTICATED if a caller's credential has expired or was revoked.
func (p Policy) Verify(c Caller, now model.Wall) *model.Error {
	if c.Expires != 0 && now >= c.Expires {
		return model.Errorf(model.Unauthenticated, "the token has expired")
	}
	if _, ok := p.Lookup(c.Token); c.Token != "" && !ok {
		return InvalidToken()
	}
	return nil
}

// SuspendedText begins the message of CheckSuspension's error.
const SuspendedText = "tokens and permissions are suspended after a recovery"

// CheckSuspension refuses a caller's request while the policy is suspended. Logins are not refused, because some
// Kafka clients stop for good if one fails.
func (p Policy) CheckSuspension(c Caller) *model.Error {
	if !p.Suspended || c.Builtin != 0 {
		return nil
	}
	// Clients of every release retry this reason, so they continue after the confirmation.
	return model.Reasoned(model.Unavailable, model.ReasonNoLeader, time.Second, "%s, until the holder of the admin "+
		"token file reviews them and runs tapedeck cluster recover --confirm-access", SuspendedText)
}

// RulesOf returns the rules that apply to a caller's request.
func (p Policy) RulesOf(c Caller) Rules {
	return c.Kafka.narrow(p.rulesOf(c, c.Kafka != KafkaNeeds{}))
}

// StoredRulesOf lists the rules that a caller has for any request, as they were granted. Checks must use RulesOf.
func (p Policy) StoredRulesOf(c Caller) []Rule { return p.rulesOf(c, true) }

func (p Policy) rulesOf(c Caller, withEveryone bool) Rules {
	if c.Builtin != 0 {
		return Rules{{Principal: c.Principal, Permission: c.Builtin}}
	}
	if p.Suspended {
		return nil
	}
	rules := p.appendGroupRules(p.grantedTo(c.Principal), c.Groups)
	if withEveryone {
		rules = append(rules, p.grantedTo(Everyone)...)
	}
	return rules
}

func (p Policy) grantedTo(principal string) Rules {
	from := sort.Search(len(p.Rules), func(i int) bool { return p.Rules[i].Principal >= principal })
	to := sort.Search(len(p.Rules), func(i int) bool { return p.Rules[i].Principal > principal })
	return p.Rules[from:to:to]
}

// QuotaOf returns the quota that applies to a caller.
func (p Policy) QuotaOf(c Caller) Quota {
	for _, name := range []string{c.Principal, DefaultQuota} {
		if i, ok := p.findQuota(name); ok && c.Builtin == 0 {
			return p.Quotas[i]
		}
	}
	return Quota{}
}

// Code implements wire.Coder.
func (p *Policy) Code(c *wire.Codec) {
	wire.Uint(c, &p.Version)
	wire.Uint(c, &p.Revoked)
	wire.Slice(c, &p.Tokens, codeToken)
	wire.Slice(c, &p.Rules, codeRule)
	wire.Slice(c, &p.Quotas, codeQuota)
}

func codeToken(c *wire.Codec, t *Token) {
	wire.String(c, &t.Hash)
	wire.String(c, &t.Principal)
	wire.String(c, &t.Description)
	wire.String(c, &t.Creator)
	wire.Int(c, &t.Created)
	wire.Int(c, &t.Expires)
}

func codeRule(c *wire.Codec, r *Rule) {
	wire.String(c, &r.Principal)
	wire.Uint(c, &r.Permission)
	wire.String(c, &r.Resource)
}

func codeQuota(c *wire.Codec, q *Quota) {
	wire.String(c, &q.Principal)
	wire.Uint(c, &q.PublishBytesPerSecond)
	wire.Uint(c, &q.ConsumeBytesPerSecond)
	wire.Uint(c, &q.Connections)
}
