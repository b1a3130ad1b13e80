package nodecmd

import (
	"errors"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/node/live"
)

// serverAuthFlags are the authentication flags of serve. They convert to live.AuthConfig.
type serverAuthFlags struct {
	AdminTokenFile   string `help:"File with admin tokens, one per line; turns on authentication." placeholder:"FILE"`
	MonitorTokenFile string `help:"File with tokens that can only read metrics and status." placeholder:"FILE"`
	OIDCIssuer       string `help:"Accept tokens of this OpenID Connect issuer." placeholder:"URL"`
	OIDCAudience     string `help:"Audience that OIDC tokens must have." placeholder:"NAME"`
	OIDCClaim        string `help:"Claim that names the principal (default: sub)." placeholder:"NAME"`

	MaxLag time.Duration `name:"auth-max-lag" help:"Time a disconnected node trusts its permissions (default: 30s)."`

	OIDCCAFile        string `name:"oidc-ca" help:"Authorities of the issuer's TLS certificate." placeholder:"FILE"`
	OIDCJWKSURL       string `name:"oidc-jwks-url" help:"The issuer's key set; replaces discovery." placeholder:"URL"`
	OIDCJWKSTokenFile string `name:"oidc-jwks-token-file" help:"Bearer token for --oidc-jwks-url." placeholder:"FILE"`
	OIDCTrustEmail    bool   `help:"Accept the email claim of tokens that do not say whether it is verified."`
	OIDCGroupsClaim   string `help:"Claim that lists a user's groups, for rules of oidc-group:NAME." placeholder:"NAME"`

	OIDCGroupsSeparator string `help:"Split a groups claim that is one string, such as at a comma." placeholder:"TEXT"`
}

// authConfig returns nil if no authentication flag is set.
func (f serverAuthFlags) authConfig() *live.AuthConfig {
	if f == (serverAuthFlags{}) {
		return nil
	}
	return new(live.AuthConfig(f))
}

func (c *ServeCmd) validateAuth() error {
	if c.authConfig() != nil && isBeyondLoopback(c.Pprof) {
		return errors.New("--pprof has no authentication, so with --admin-token-file it must be a loopback address")
	}
	return errors.Join(cli.CheckTokenPath("--admin-token-file", c.AdminTokenFile),
		cli.CheckTokenPath("--monitor-token-file", c.MonitorTokenFile),
		cli.CheckTokenPath("--oidc-jwks-token-file", c.OIDCJWKSTokenFile))
}
