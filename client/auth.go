package client

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/session"
)

// WhoAmI returns the client's principal, rules and quota, or reports that authentication is off.
func (c *Client) WhoAmI(ctx context.Context) (*tapedeckv1.WhoAmIResponse, error) {
	return query(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.WhoAmIResponse, error) {
			return n.auth.WhoAmI(ctx, &tapedeckv1.WhoAmIRequest{})
		})
}

// CreateToken creates a bearer token. Its secret cannot be retrieved later.
func (c *Client) CreateToken(ctx context.Context, r *tapedeckv1.CreateTokenRequest,
) (*tapedeckv1.CreateTokenResponse, error) {
	return do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.CreateTokenResponse, error) {
			return n.auth.CreateToken(ctx, r)
		})
}

// ListTokens lists the tokens of a principal, or all tokens if principal is empty.
func (c *Client) ListTokens(ctx context.Context, principal string) ([]*tapedeckv1.Token, error) {
	res, err := query(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.ListTokensResponse, error) {
			return n.auth.ListTokens(ctx, &tapedeckv1.ListTokensRequest{Principal: principal})
		})
	return res.GetTokens(), err
}

// RevokeToken deletes the token with the given ID.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	_, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.RevokeTokenResponse, error) {
			return n.auth.RevokeToken(ctx, &tapedeckv1.RevokeTokenRequest{Id: id})
		})
	return err
}

// GrantPermission adds a rule. It succeeds if the rule exists.
func (c *Client) GrantPermission(ctx context.Context, rule *tapedeckv1.Rule) error {
	_, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.GrantPermissionResponse, error) {
			return n.auth.GrantPermission(ctx, &tapedeckv1.GrantPermissionRequest{Rule: rule})
		})
	return err
}

// RevokePermission removes exactly the given rule.
func (c *Client) RevokePermission(ctx context.Context, rule *tapedeckv1.Rule) error {
	_, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.RevokePermissionResponse, error) {
			return n.auth.RevokePermission(ctx, &tapedeckv1.RevokePermissionRequest{Rule: rule})
		})
	return err
}

// ListRules lists the rules of a principal, or all rules if principal is empty.
func (c *Client) ListRules(ctx context.Context, principal string) ([]*tapedeckv1.Rule, error) {
	res, err := query(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.ListRulesResponse, error) {
			return n.auth.ListRules(ctx, &tapedeckv1.ListRulesRequest{Principal: principal})
		})
	return res.GetRules(), err
}

// DeclareRule grants a rule, and records a source that declares it, as tapedeck apply does for its files.
// It needs cluster version 8.
func (c *Client) DeclareRule(ctx context.Context, rule *tapedeckv1.Rule, source string) error {
	_, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.GrantPermissionResponse, error) {
			return n.auth.GrantPermission(ctx, &tapedeckv1.GrantPermissionRequest{Rule: rule, Source: source})
		})
	return err
}

// WithdrawRule undoes DeclareRule. The rule stays while another source declares it.
func (c *Client) WithdrawRule(ctx context.Context, rule *tapedeckv1.Rule, source string) error {
	_, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.RevokePermissionResponse, error) {
			return n.auth.RevokePermission(ctx, &tapedeckv1.RevokePermissionRequest{Rule: rule, Source: source})
		})
	return err
}

// ListRulesWithSources lists all rules, and where they come from.
func (c *Client) ListRulesWithSources(ctx context.Context) (*tapedeckv1.ListRulesResponse, error) {
	return query(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.ListRulesResponse, error) {
			return n.auth.ListRules(ctx, &tapedeckv1.ListRulesRequest{})
		})
}

// SetQuota replaces all limits of a principal. The principal "*" sets the default quota.
func (c *Client) SetQuota(ctx context.Context, quota *tapedeckv1.Quota) error {
	_, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.SetQuotaResponse, error) {
			return n.auth.SetQuota(ctx, &tapedeckv1.SetQuotaRequest{Quota: quota})
		})
	return err
}

// DeleteQuota removes a principal's quota.
func (c *Client) DeleteQuota(ctx context.Context, principal string) error {
	_, err := do(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.DeleteQuotaResponse, error) {
			return n.auth.DeleteQuota(ctx, &tapedeckv1.DeleteQuotaRequest{Principal: principal})
		})
	return err
}

// ListQuotas lists all quotas.
func (c *Client) ListQuotas(ctx context.Context) ([]*tapedeckv1.Quota, error) {
	res, err := query(ctx, c, session.Route{},
		func(ctx context.Context, n *node) (*tapedeckv1.ListQuotasResponse, error) {
			return n.auth.ListQuotas(ctx, &tapedeckv1.ListQuotasRequest{})
		})
	return res.GetQuotas(), err
}
