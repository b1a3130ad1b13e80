package s3store

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const noCredentials = "found no credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or in the AWS profile"

// chain takes credentials from the first source that is configured: the environment, the shared files, or
// the role of the pod, container or instance. If that source fails, no other identity is tried. Unlike
// credentials.Chain, it honors AWS_EC2_METADATA_DISABLED and does not fall back to anonymous requests,
// which would make an outage of the credential service look like a wrong key.
//
// The sources' errors are not passed on, because they can quote a credentials file or a token.
type chain struct {
	region      string
	expired     func() bool // nil without credentials
	usesProfile bool        // also while its file is being replaced
	last        atomic.Pointer[credentials.Value]
}

func (c *chain) IsExpired() bool { return c.expired == nil || c.expired() }

func (c *chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

func (c *chain) RetrieveWithCredContext(cc *credentials.CredContext) (v credentials.Value, err error) {
	if v, c.expired, err = c.retrieve(cc); err != nil {
		return credentials.Value{}, err
	}
	c.last.Store(&v)
	return v, nil
}

func (c *chain) retrieve(cc *credentials.CredContext) (v credentials.Value, expired func() bool, err error) {
	env := new(credentials.EnvAWS)
	if v, err = env.RetrieveWithCredContext(cc); err == nil && complete(v) {
		return v, env.IsExpired, nil
	}
	if v.AccessKeyID != "" {
		return v, nil, misconfigured("AWS_ACCESS_KEY_ID is set without AWS_SECRET_ACCESS_KEY")
	}
	p, err := loadProfile()
	if err != nil {
		return v, nil, err
	}
	if c.usesProfile = c.usesProfile || p.namesIdentity(); c.usesProfile || os.Getenv("AWS_PROFILE") != "" {
		return p.retrieve(cc)
	}
	name, role := c.role()
	if role == nil {
		return v, nil, misconfigured(noCredentials)
	}
	if v, err = role.RetrieveWithCredContext(cc); err == nil && complete(v) {
		return v, role.IsExpired, nil
	}
	if cause := unreachable(err); cause != nil {
		return v, nil, fmt.Errorf("%s, and cannot reach the %s: %w", noCredentials, name, cause)
	}
	return v, nil, fmt.Errorf("%s, and the %s provided none", noCredentials, name)
}

func complete(v credentials.Value) bool { return v.AccessKeyID != "" && v.SecretAccessKey != "" }

// unreachable returns the cause of a failed HTTP request without its URL, or nil for any other error.
func unreachable(err error) error {
	if request, ok := errors.AsType[*url.Error](err); ok {
		return request.Err
	}
	return nil
}

// isSecret reports whether a text is one of the latest credentials.
func (c *chain) isSecret(text string) bool {
	v := c.last.Load()
	return v != nil && (text == v.AccessKeyID || text == v.SecretAccessKey || text == v.SessionToken)
}

// role returns the source of role credentials, or nil if none may be used.
func (c *chain) role() (string, *credentials.IAM) {
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return "web identity service", &credentials.IAM{Region: c.region, Endpoint: os.Getenv("AWS_ENDPOINT_URL_STS")}
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")+os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return "container credentials endpoint", &credentials.IAM{}
	case !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return "EC2 metadata service", &credentials.IAM{Endpoint: os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")}
	}
	return "", nil
}
