package s3store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// profile holds the settings of the selected AWS profile.
type profile map[string]string

func profileName() string { return cmp.Or(os.Getenv("AWS_PROFILE"), "default") }

// loadProfile merges the config file and the credentials file, either of which may be missing.
func loadProfile() (profile, error) {
	p, name := profile{}, profileName()
	sections := []string{"profile " + name}
	if name == "default" {
		sections = []string{name, sections[0]}
	}
	if err := p.read(sharedFile("AWS_CONFIG_FILE", "config"), sections...); err != nil {
		return nil, err
	}
	return p, p.read(sharedFile("AWS_SHARED_CREDENTIALS_FILE", "credentials"), name)
}

// sharedFile returns "" without an AWS directory, as under systemd's ProtectHome.
func sharedFile(variable, name string) string {
	if path := os.Getenv(variable); path != "" {
		return path
	}
	home, err := os.UserHomeDir()
	if _, missing := os.Lstat(filepath.Join(home, ".aws")); err != nil || missing != nil {
		return ""
	}
	return filepath.Join(home, ".aws", name)
}

func (p profile) read(path string, sections ...string) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return misconfigured("cannot read the AWS profile: %v", err)
	}
	file, err := ini.LoadSources(ini.LoadOptions{IgnoreInlineComment: true, PreserveSurroundedQuote: true}, text)
	if err != nil { // which quotes the line
		return misconfigured("%s has a syntax error", path)
	}
	for _, section := range sections {
		for _, key := range file.Section(section).Keys() {
			p[key.Name()] = key.Value()
		}
	}
	return nil
}

// has reports whether the name of any setting starts with one of the prefixes.
func (p profile) has(prefixes ...string) bool {
	for name := range p {
		for _, prefix := range prefixes {
			if strings.HasPrefix(name, prefix) {
				return true
			}
		}
	}
	return false
}

// namesIdentity reports whether the profile is meant to provide credentials.
func (p profile) namesIdentity() bool {
	return p.has("aws_access_key_id", "aws_secret_access_key", "aws_session_token", "sso_", "credential_", "role_arn",
		"source_profile", "web_identity_token_file", "login_session")
}

// retrieve prefers keys to SSO, and SSO to credential_process, as the AWS SDK does.
func (p profile) retrieve(cc *credentials.CredContext) (credentials.Value, func() bool, error) {
	keys := p["aws_access_key_id"]+p["aws_secret_access_key"] != ""
	if command := p["credential_process"]; command != "" && !keys && !p.has("sso_") {
		return runProcess(cc, command)
	}
	var v credentials.Value
	var err error
	source := new(credentials.FileAWSCredentials)
	if keys || p.has("sso_") {
		v, err = source.RetrieveWithCredContext(cc)
	}
	switch cause := unreachable(err); {
	case err == nil && complete(v):
		return v, source.IsExpired, nil
	case cause != nil:
		return v, nil, fmt.Errorf("cannot reach the SSO service: %w", cause)
	case keys:
		err = errors.New("it needs both aws_access_key_id and aws_secret_access_key")
	case p.has("sso_"):
		err = errors.New("check its SSO settings and run aws sso login")
	case p.has("role_arn"):
		err = errors.New("role_arn is not supported; use credential_process or AWS_WEB_IDENTITY_TOKEN_FILE")
	default:
		err = errors.New("it needs keys, SSO or credential_process")
	}
	return v, nil, misconfigured("the AWS profile %q has no usable credentials: %v", profileName(), err)
}
