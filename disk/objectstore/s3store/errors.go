package s3store

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"

	"github.com/minio/minio-go/v7"

	"github.com/tapedeck/tapedeck/disk/objectstore"
)

var errorCode = regexp.MustCompile(`^X?[A-Z][a-z][A-Za-z]{0,48}$`)

// classify converts an error of minio-go. It drops the server's message, which can echo the
// request's headers.
func (s *Store) classify(err error) error {
	if request, ok := errors.AsType[*url.Error](err); ok {
		if _, bad := errors.AsType[*tls.CertificateVerificationError](err); bad {
			return fmt.Errorf("%w (set SSL_CERT_FILE for a private certificate authority)", request.Err)
		}
		return request.Err
	}
	r, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return err
	}
	misconfigured := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s (%s)", objectstore.ErrConfig, fmt.Sprintf(format, args...), r.Code)
	}
	switch {
	case r.StatusCode == http.StatusPreconditionFailed:
		return objectstore.ErrExists
	case r.XMLName.Local == "" || !errorCode.MatchString(r.Code):
		// minio-go reports any 404 as NoSuchKey, even that of a proxy without a backend.
		return fmt.Errorf("HTTP %d from %s is not an S3 response", r.StatusCode, s.endpoint)
	}
	switch r.Code {
	case "NoSuchKey":
		return objectstore.ErrNotFound
	case "NoSuchBucket", "InvalidBucketName":
		return misconfigured("bucket %s does not exist", s.bucket)
	case "InvalidAccessKeyId", "XAdminUserNotFound": // the latter is from versitygw
		return misconfigured("the server does not know the access key ID")
	case "SignatureDoesNotMatch":
		return misconfigured("the secret access key is wrong")
	case "ExpiredToken", "InvalidToken":
		return misconfigured("the session token is invalid or has expired")
	case "AccessDenied", "AllAccessDisabled", "Unauthorized":
		return misconfigured("the credentials must allow list, get, put and delete in bucket %s", s.bucket)
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion", "IllegalLocationConstraintException":
		return misconfigured("bucket %s may not be in region %s; set ?region= or AWS_REGION", s.bucket, s.region)
	}
	return fmt.Errorf("HTTP %d (%s)", r.StatusCode, r.Code)
}
