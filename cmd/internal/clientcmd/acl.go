package clientcmd

import (
	"context"
	"errors"
	"strings"
	"sync"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/auth"
)

type aclCommands struct {
	Grant  aclGrantCmd  `cmd:"" help:"Give a principal permissions."`
	Revoke aclRevokeCmd `cmd:"" help:"Remove permissions; takes the same arguments as grant."`
	List   aclListCmd   `cmd:"" help:"List permissions."`
}

type ruleArgs struct {
	Flags
	Principal   string `arg:"" help:"NAME for tokens, cert:NAME for certificates, oidc:SUBJECT or oidc-group:NAME."`
	Permissions string `arg:"" help:"Comma-separated: publish, consume, manage, kafka-OPERATION; cluster: monitor, admin."`
	Resource    string `arg:"" optional:"" help:"TOPIC, TOPIC/SUBSCRIPTION or group:NAME; a final * matches a prefix."`
}

// apply validates all rules before it changes the first, and prints each change.
func (a *ruleArgs) apply(ctx context.Context, std *cli.Stdio, verb string,
	change func(*client.Client, context.Context, *tapedeckv1.Rule) error) error {
	var rules []auth.Rule
	for name := range strings.SplitSeq(a.Permissions, ",") {
		name = strings.ReplaceAll(strings.TrimSpace(name), "-", "_")
		number := tapedeckv1.Permission_value["PERMISSION_"+strings.ToUpper(name)]
		rule := auth.Rule{Principal: a.Principal, Permission: auth.Permission(number), Resource: a.Resource}
		if err := rule.Validate(); err != nil {
			return err
		}
		rules = append(rules, rule)
	}
	return a.changePolicy(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		var failures []error // a missing rule must not keep the others from being revoked
		for _, r := range rules {
			rule := &tapedeckv1.Rule{
				Principal: r.Principal, Permission: tapedeckv1.Permission(r.Permission), Resource: r.Resource,
			}
			err := change(cl, ctx, rule)
			if err == nil {
				err = p.value(rule, "%s: %s", verb, r)
			}
			failures = append(failures, err)
		}
		return errors.Join(failures...)
	})
}

type aclGrantCmd struct{ ruleArgs }

// Run adds rules.
func (c *aclGrantCmd) Run(ctx context.Context, std *cli.Stdio) error {
	var once sync.Once
	return c.apply(ctx, std, "granted", func(cl *client.Client, ctx context.Context, rule *tapedeckv1.Rule) error {
		err := cl.GrantPermission(ctx, rule)
		if err == nil {
			once.Do(func() { noteMissingToken(ctx, std, cl, c.Principal) })
		}
		return err
	})
}

// noteMissingToken points out a principal that may be misspelled or lack its prefix.
func noteMissingToken(ctx context.Context, std *cli.Stdio, cl *client.Client, principal string) {
	if strings.ContainsAny(principal, ":*") {
		return
	}
	if tokens, err := cl.ListTokens(ctx, principal); err == nil && len(tokens) == 0 {
		std.Notef("note: %s has no token yet; for a client certificate, use cert:%s", principal, principal)
	}
}

// hiddenTopics returns a function that reports whether the caller's permissions hide a topic from lists.
func hiddenTopics(ctx context.Context, cl *client.Client) func(topic string) bool {
	me, _ := cl.WhoAmI(ctx) // after an error, no topic counts as hidden
	var rules auth.Rules
	for _, r := range me.GetRules() {
		if permission := auth.Permission(r.GetPermission()); !permission.IsKafka() {
			rules = append(rules, auth.Rule{Permission: permission, Resource: r.GetResource()})
		}
	}
	return func(topic string) bool {
		return topic != "" && me.GetAuthenticationEnabled() && !rules.ShowTopic(topic)
	}
}

type aclRevokeCmd struct{ ruleArgs }

// Run removes rules.
func (c *aclRevokeCmd) Run(ctx context.Context, std *cli.Stdio) error {
	return c.apply(ctx, std, "revoked", (*client.Client).RevokePermission)
}

type aclListCmd struct {
	Flags
	Principal string `arg:"" optional:"" help:"List only this principal's permissions."`
}

// run lists rules.
func (c *aclListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	rules, err := cl.ListRules(ctx, c.Principal)
	if err != nil {
		return err
	}
	return p.proto(&tapedeckv1.ListRulesResponse{Rules: rules}, func() error { return p.rules(rules) })
}

func (p *printer) rules(rules []*tapedeckv1.Rule) error {
	var rows [][]any
	for _, r := range rules {
		rows = append(rows, []any{r.GetPrincipal(), auth.Permission(r.GetPermission()), r.GetResource()})
	}
	return p.table("PRINCIPAL PERMISSION RESOURCE", rows)
}
