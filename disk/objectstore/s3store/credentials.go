package s3store

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/tapedeck/tapedeck/disk/objectstore"
)

const noCredentials = "found no usable credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or in the AWS profile"

// chain looks for credentials in the environment, the shared files, and the role of the pod,
// container or instance. Unlike credentials.Chain, it honors AWS_EC2_METADATA_DISABLED and
// does not fall back to anonymous requests, which would make an outage of the credential
// service look like a wrong key.
//
// The sources' errors are not passed on, because they can quote a credentials file or a token.
type chain struct {
	region  string
	current credentials.Provider
}

func (c *chain) IsExpired() bool { return c.current == nil || c.current.IsExpired() }

func (c *chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

func (c *chain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	sources := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	name, role := c.role()
	if role != nil {
		sources = append(sources, role)
	}
	c.current = nil
	var err error
	for _, source := range sources {
		var v credentials.Value
		if v, err = source.RetrieveWithCredContext(cc); err == nil && v.AccessKeyID != "" && v.SecretAccessKey != "" {
			c.current = source
			return v, nil
		}
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		return credentials.Value{}, fmt.Errorf("%s, and cannot reach the %s: %w", noCredentials, name, request.Err)
	}
	if role == nil {
		return credentials.Value{}, fmt.Errorf("%w: %s", objectstore.ErrConfig, noCredentials)
	}
	return credentials.Value{}, fmt.Errorf("%s, and the %s provided none", noCredentials, name)
}

// role returns the source of role credentials, or nil if none may be used.
func (c *chain) role() (string, *credentials.IAM) {
	switch {
	case os.Getenv("AWS_PROFILE") != "": // a broken profile must not select another identity
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return "web identity service", &credentials.IAM{Region: c.region, Endpoint: os.Getenv("AWS_ENDPOINT_URL_STS")}
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")+os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return "container credentials endpoint", &credentials.IAM{}
	case !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return "EC2 metadata service", &credentials.IAM{Endpoint: os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")}
	}
	return "profile's credential service", nil
}
