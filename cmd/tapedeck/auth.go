package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"time"

	"github.com/tapedeck/tapedeck/client"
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
}

// authConfig returns nil if no authentication flag is set.
func (f serverAuthFlags) authConfig() *live.AuthConfig {
	if f == (serverAuthFlags{}) {
		return nil
	}
	return new(live.AuthConfig(f))
}

func (c *serveCmd) validateAuth() error {
	host, _, _ := net.SplitHostPort(c.Pprof)
	if c.authConfig() != nil && c.Pprof != "" && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return errors.New("--pprof has no authentication, so with --admin-token-file it must be a loopback address")
	}
	return errors.Join(checkTokenPath("--admin-token-file", c.AdminTokenFile),
		checkTokenPath("--monitor-token-file", c.MonitorTokenFile),
		checkTokenPath("--oidc-jwks-token-file", c.OIDCJWKSTokenFile))
}

// tokenLike matches the cluster's tokens, JWTs, and random bytes in hexadecimal or padded base64.
var tokenLike = regexp.MustCompile(`^\s*([\w-]{30,}|eyJ[\w.-]+|[\w+/]{30,}=+)\s*$`)

// checkTokenPath rejects a token in place of a file name, which the error from opening it would print.
func checkTokenPath(flag, path string) error {
	if _, err := os.Stat(path); err != nil && tokenLike.MatchString(path) {
		return fmt.Errorf("%s: no such file; give the name of a file, not the token itself", flag)
	}
	return nil
}

func (c *serveCmd) warnOfOpenAccess(log *slog.Logger, listen net.Addr) {
	if at, ok := listen.(*net.TCPAddr); ok && !at.IP.IsLoopback() && c.authConfig() == nil {
		log.Warn("listening beyond loopback without authentication: any client can read or delete any topic; "+
			"set --admin-token-file", "listen", listen)
	}
}

const tokenVariable = "TAPEDECK_TOKEN"

// tokenFlags give client commands a token. No flag takes the token itself, because other users of a
// machine can see command lines.
type tokenFlags struct {
	TokenFile           string `help:"File with a bearer token (default: the token in TAPEDECK_TOKEN)." placeholder:"FILE"`
	AllowPlaintextToken bool   `help:"Send the token without TLS, even beyond loopback."`
}

// withToken adds the flags to a client's configuration.
func (f tokenFlags) withToken(cfg client.Config) client.Config {
	if cfg.TokenFile, cfg.AllowPlaintextToken = f.TokenFile, f.AllowPlaintextToken; f.TokenFile == "" {
		cfg.Token = os.Getenv(tokenVariable)
	}
	return cfg
}
