package services

import (
	"cmp"
	"context"
	"crypto/rand"
	"math"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
)

const (
	defaultTokenTTL = 90 * 24 * time.Hour
	maxTokenTTL     = 36500 * 24 * time.Hour
)

// authService serves AuthService.
type authService struct{ dispatcher *Dispatcher }

func (s authService) change(ctx context.Context, c auth.Change) error {
	if err := c.Validate(); err != nil { // before a misplaced secret can reach the audit log
		return s.dispatcher.WireError(err)
	}
	_, err := admin{s.dispatcher}.change(ctx, &call.ChangePolicy{Change: c})
	if err == nil {
		s.dispatcher.Guard.AwaitPolicy(ctx)
	}
	return err
}

// WhoAmI implements AuthService.
func (s authService) WhoAmI(
	ctx context.Context, _ *tapedeckv1.WhoAmIRequest,
) (*tapedeckv1.WhoAmIResponse, error) {
	caller := access.SessionOf(ctx)
	if caller == nil {
		return &tapedeckv1.WhoAmIResponse{}, nil
	}
	policy, err := askFor[*auth.Policy](ctx, s.dispatcher, &call.CheckAccess{Action: "WhoAmI"})
	if err != nil {
		return nil, err
	}
	out := &tapedeckv1.WhoAmIResponse{
		AuthenticationEnabled: true, Principal: caller.Principal, TokenId: caller.TokenID,
		Admin: policy.RulesOf(caller.Caller).Allow(auth.Admin, ""), ExpireTime: wall(caller.Expires),
		Groups: caller.Groups.Principals(), GroupsOmitted: caller.GroupsOmitted,
	}
	for _, r := range policy.StoredRulesOf(caller.Caller) {
		out.Rules = append(out.Rules, fromRule(r))
	}
	if quota := policy.QuotaOf(caller.Caller); quota.Principal != "" {
		out.Quota = fromQuota(quota)
	}
	return out, nil
}

// CreateToken implements AuthService.
func (s authService) CreateToken(
	ctx context.Context, req *tapedeckv1.CreateTokenRequest,
) (*tapedeckv1.CreateTokenResponse, error) {
	ttl, failure := duration("ttl", req.GetTtl())
	switch {
	case failure != nil:
		return nil, s.dispatcher.WireError(failure)
	case req.GetTtl() != nil && req.GetNoExpiry():
		return nil, s.dispatcher.WireError(model.Invalid("ttl", "cannot be combined with no_expiry"))
	case req.GetTtl() != nil && (ttl == 0 || ttl > maxTokenTTL):
		return nil, s.dispatcher.WireError(model.Invalid("ttl", "must be positive and at most 100 years"))
	}
	secret := access.TokenPrefix + rand.Text()
	token := auth.Token{
		Hash: auth.HashOf(secret), Principal: req.GetPrincipal(), Description: req.GetDescription(),
		Created: access.WallNow(),
	}
	if !req.GetNoExpiry() {
		token.Expires = token.Created + model.Wall(cmp.Or(ttl, defaultTokenTTL))
	}
	if caller := access.SessionOf(ctx); caller != nil {
		token.Creator = caller.Principal
	}
	if err := s.change(ctx, auth.Change{Op: auth.CreateToken, Token: token}); err != nil {
		return nil, err
	}
	return &tapedeckv1.CreateTokenResponse{Token: fromToken(token), Secret: secret}, nil
}

// ListTokens implements AuthService.
func (s authService) ListTokens(
	ctx context.Context, req *tapedeckv1.ListTokensRequest,
) (*tapedeckv1.ListTokensResponse, error) {
	policy, err := askFor[*auth.Policy](ctx, s.dispatcher, &call.GetPolicy{})
	if err != nil {
		return nil, err
	}
	out := &tapedeckv1.ListTokensResponse{}
	for _, v := range policy.Tokens {
		if req.GetPrincipal() == "" || req.GetPrincipal() == v.Principal {
			out.Tokens = append(out.Tokens, fromToken(v))
		}
	}
	return out, nil
}

// RevokeToken implements AuthService.
func (s authService) RevokeToken(
	ctx context.Context, req *tapedeckv1.RevokeTokenRequest,
) (*tapedeckv1.RevokeTokenResponse, error) {
	return &tapedeckv1.RevokeTokenResponse{}, s.change(ctx, auth.Change{Op: auth.RevokeToken, TokenID: req.GetId()})
}

// GrantPermission implements AuthService.
func (s authService) GrantPermission(
	ctx context.Context, req *tapedeckv1.GrantPermissionRequest,
) (*tapedeckv1.GrantPermissionResponse, error) {
	grant := auth.Change{Op: auth.GrantPermission, Rule: toRule(req.GetRule()), Source: req.GetSource()}
	return &tapedeckv1.GrantPermissionResponse{}, s.change(ctx, grant)
}

// RevokePermission implements AuthService.
func (s authService) RevokePermission(
	ctx context.Context, req *tapedeckv1.RevokePermissionRequest,
) (*tapedeckv1.RevokePermissionResponse, error) {
	revocation := auth.Change{Op: auth.RevokePermission, Rule: toRule(req.GetRule()), Source: req.GetSource()}
	return &tapedeckv1.RevokePermissionResponse{}, s.change(ctx, revocation)
}

// ListRules implements AuthService.
func (s authService) ListRules(
	ctx context.Context, req *tapedeckv1.ListRulesRequest,
) (*tapedeckv1.ListRulesResponse, error) {
	policy, err := askFor[*auth.Policy](ctx, s.dispatcher, &call.GetPolicy{})
	if err != nil {
		return nil, err
	}
	out := &tapedeckv1.ListRulesResponse{}
	for _, v := range policy.Rules {
		if req.GetPrincipal() == "" || req.GetPrincipal() == v.Principal {
			out.Rules = append(out.Rules, fromRule(v))
		}
	}
	for _, v := range policy.Sources {
		if req.GetPrincipal() == "" || req.GetPrincipal() == v.Rule.Principal {
			out.Sources = append(out.Sources, &tapedeckv1.RuleSource{Rule: fromRule(v.Rule), Source: v.Source})
		}
	}
	return out, nil
}

// SetQuota implements AuthService.
func (s authService) SetQuota(
	ctx context.Context, req *tapedeckv1.SetQuotaRequest,
) (*tapedeckv1.SetQuotaResponse, error) {
	q := req.GetQuota()
	quota := auth.Quota{
		Principal: q.GetPrincipal(), Connections: q.GetConnections(),
		PublishBytesPerSecond: q.GetPublishBytesPerSecond(), ConsumeBytesPerSecond: q.GetConsumeBytesPerSecond(),
	}
	return &tapedeckv1.SetQuotaResponse{}, s.change(ctx, auth.Change{Op: auth.SetQuota, Quota: quota})
}

// DeleteQuota implements AuthService.
func (s authService) DeleteQuota(
	ctx context.Context, req *tapedeckv1.DeleteQuotaRequest,
) (*tapedeckv1.DeleteQuotaResponse, error) {
	quota := auth.Quota{Principal: req.GetPrincipal()}
	return &tapedeckv1.DeleteQuotaResponse{}, s.change(ctx, auth.Change{Op: auth.DeleteQuota, Quota: quota})
}

// ListQuotas implements AuthService.
func (s authService) ListQuotas(
	ctx context.Context, _ *tapedeckv1.ListQuotasRequest,
) (*tapedeckv1.ListQuotasResponse, error) {
	policy, err := askFor[*auth.Policy](ctx, s.dispatcher, &call.GetPolicy{})
	if err != nil {
		return nil, err
	}
	out := &tapedeckv1.ListQuotasResponse{}
	for _, v := range policy.Quotas {
		out.Quotas = append(out.Quotas, fromQuota(v))
	}
	return out, nil
}

func toRule(r *tapedeckv1.Rule) auth.Rule {
	permission := auth.Permission(min(uint32(r.GetPermission()), math.MaxUint8)) // an unknown number stays invalid
	return auth.Rule{Principal: r.GetPrincipal(), Permission: permission, Resource: r.GetResource()}
}

func fromRule(r auth.Rule) *tapedeckv1.Rule {
	return &tapedeckv1.Rule{Principal: r.Principal, Permission: tapedeckv1.Permission(r.Permission), Resource: r.Resource}
}

func fromToken(t auth.Token) *tapedeckv1.Token {
	return &tapedeckv1.Token{
		Id: t.Hash.ID(), Principal: t.Principal, Description: t.Description, Creator: t.Creator,
		CreateTime: wall(t.Created), ExpireTime: wall(t.Expires),
	}
}

func fromQuota(q auth.Quota) *tapedeckv1.Quota {
	return &tapedeckv1.Quota{
		Principal: q.Principal, Connections: q.Connections,
		PublishBytesPerSecond: q.PublishBytesPerSecond, ConsumeBytesPerSecond: q.ConsumeBytesPerSecond,
	}
}
