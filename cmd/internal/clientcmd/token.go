package clientcmd

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/core/model"
)

type tokenCommands struct {
	Create tokenCreateCmd `cmd:"" help:"Create a bearer token and print its secret."`
	List   tokenListCmd   `cmd:"" help:"List tokens, without their secrets."`
	Revoke tokenRevokeCmd `cmd:"" help:"Delete a token and end its streams."`
}

// changePolicy runs a command that changes the policy, and warns if the node does not enforce it.
func (f *Flags) changePolicy(ctx context.Context, std *cli.Stdio,
	change func(context.Context, *client.Client, *printer) error) error {
	return f.with(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		me, err := cl.WhoAmI(ctx)
		if err != nil {
			return err
		}
		if !me.GetAuthenticationEnabled() {
			std.Notef("warning: authentication is off; this takes effect once the nodes run with --admin-token-file")
		}
		return change(ctx, cl, p)
	})
}

type tokenCreateCmd struct {
	Flags
	Principal   string         `arg:"" help:"Name that permissions and quotas refer to."`
	TTL         *time.Duration `help:"Lifetime of the token (default: 90d)." xor:"expiry" placeholder:"DURATION"`
	NoExpiry    bool           `help:"Create a token that never expires." xor:"expiry"`
	Description string         `help:"Text shown by token list." placeholder:"TEXT"`
}

// Run prints only the secret to standard output.
func (c *tokenCreateCmd) Run(ctx context.Context, std *cli.Stdio) error {
	req := &tapedeckv1.CreateTokenRequest{Principal: c.Principal, Description: c.Description, NoExpiry: c.NoExpiry}
	if c.TTL != nil {
		req.Ttl = durationpb.New(*c.TTL)
	}
	return c.changePolicy(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		res, err := cl.CreateToken(ctx, req)
		if err != nil {
			return err
		}
		return p.proto(res, func() error {
			std.Notef("created token %s for %s (expires: %s); its secret cannot be shown again",
				res.GetToken().GetId(), c.Principal, expiryOf(res.GetToken()))
			return p.value(nil, "%s", res.GetSecret())
		})
	})
}

func expiryOf(t *tapedeckv1.Token) string { return cmp.Or(moment(t.GetExpireTime()), "never") }

// markedExpiries returns the EXPIRES column, which marks the tokens that expire soon.
func markedExpiries(tokens []*tapedeckv1.Token, now time.Time) []string {
	column := make([]string, len(tokens))
	for i, t := range tokens {
		stored := auth.Token{
			Created: model.Wall(t.GetCreateTime().AsTime().UnixNano()),
			Expires: model.Wall(t.GetExpireTime().AsTime().UnixNano()), // an absent time is 0
		}
		column[i] = expiryOf(t)
		switch expiry.StateOf(stored, model.Wall(now.UnixNano())) {
		case expiry.Valid:
		case expiry.Expiring:
			column[i] += " (soon)"
		case expiry.Expired:
			column[i] = "expired"
		}
	}
	return column
}

type tokenListCmd struct {
	Flags
	Principal string `arg:"" optional:"" help:"List only this principal's tokens."`
}

// run lists tokens.
func (c *tokenListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	tokens, err := cl.ListTokens(ctx, c.Principal)
	if err != nil {
		return err
	}
	return p.proto(&tapedeckv1.ListTokensResponse{Tokens: tokens}, func() error {
		var rows [][]any
		expiries := markedExpiries(tokens, time.Now())
		for i, t := range tokens {
			rows = append(rows, []any{t.GetId(), t.GetPrincipal(), moment(t.GetCreateTime()), t.GetCreator(),
				expiries[i], t.GetDescription()})
		}
		return p.table("ID PRINCIPAL CREATED CREATOR EXPIRES DESCRIPTION", rows)
	})
}

type tokenRevokeCmd struct {
	Flags
	ID string `arg:"" help:"Token ID, as shown by token list and whoami."`
}

// Run revokes a token.
func (c *tokenRevokeCmd) Run(ctx context.Context, std *cli.Stdio) error {
	return c.changePolicy(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		if err := cl.RevokeToken(ctx, c.ID); err != nil {
			return err
		}
		return p.value(struct{}{}, "token %s revoked", c.ID)
	})
}

type whoamiCmd struct{ Flags }

// run describes the caller.
func (c *whoamiCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	me, err := cl.WhoAmI(ctx)
	if err != nil {
		return err
	}
	return p.proto(me, func() error {
		if !me.GetAuthenticationEnabled() {
			return p.value(nil, "authentication is off; every request is allowed")
		}
		groups := strings.Join(me.GetGroups(), ", ")
		if me.GetGroupsOmitted() {
			groups = "unknown: the issuer omits them from the token, because there are too many"
		}
		p.facts("principal", me.GetPrincipal(), "groups", groups, "token", me.GetTokenId(),
			"expires", moment(me.GetExpireTime()))
		if err := p.rules(me.GetRules()); err != nil || me.GetQuota() == nil {
			return err
		}
		return p.quotas(me.GetQuota())
	})
}
