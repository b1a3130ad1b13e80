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

var errorCode = regexp.MustCompile(`^[A-Za-z][\w.-]{0,63}$`)

func misconfigured(format string, args ...any) error {
	return fmt.Errorf("%w: %s", objectstore.ErrConfig, fmt.Sprintf(format, args...))
}

// isNotImplemented reports whether the server lacks a feature of a request. Alibaba's says so with status 400.
func isNotImplemented(err error) bool {
	r := minio.ToErrorResponse(err)
	return r.StatusCode == http.StatusNotImplemented || r.Code == "NotImplemented"
}

// isContended reports whether another write of the same key may have caused an error. Google and Cloudflare allow one
// per second, and Amazon one conditional write at a time.
func isContended(err error) bool {
	r := minio.ToErrorResponse(err)
	return r.StatusCode == http.StatusTooManyRequests || r.Code == "ConditionalRequestConflict"
}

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
	switch {
	case r.StatusCode == http.StatusPreconditionFailed:
		return objectstore.ErrExists
	case r.StatusCode == 0 && r.Code == "NotImplemented": // from minio-go itself
		return misconfigured("the server does not continue a listing; try ?list=v1")
	case r.XMLName.Local == "" || !errorCode.MatchString(r.Code) || s.credentials.isSecret(r.Code):
		// minio-go reports any 404 as NoSuchKey, even that of a proxy without a backend.
		return fmt.Errorf("HTTP %d from %s is not an S3 response", r.StatusCode, s.endpoint)
	}
	switch problem := s.configProblem(r.Code); {
	case r.Code == "NoSuchKey":
		return objectstore.ErrNotFound
	case problem != "":
		return misconfigured("%s (%s)", problem, r.Code)
	case r.Code == "RequestTimeTooSkewed": // temporary on a machine that has just started
		return fmt.Errorf("the clocks of this machine and the server differ (%s)", r.Code)
	}
	return fmt.Errorf("HTTP %d (%s)", r.StatusCode, r.Code)
}

// configProblem explains an error code that needs an operator, and is empty for any other.
func (s *Store) configProblem(code string) string {
	switch code {
	case "NoSuchBucket", "InvalidBucketName":
		return fmt.Sprintf("bucket %s does not exist", s.bucket)
	case "InvalidAccessKeyId", "XAdminUserNotFound": // the latter is from versitygw
		return "the server does not know the access key ID"
	case "SignatureDoesNotMatch":
		return "the secret access key is wrong"
	case "ExpiredToken", "InvalidToken":
		return "the session token is invalid or has expired"
	case "AccessDenied", "AllAccessDisabled", "Unauthorized":
		return fmt.Sprintf("the credentials must allow list, get, put and delete in bucket %s, "+
			"and what ?sse= and ?versions= need", s.bucket)
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion", "IllegalLocationConstraintException":
		return fmt.Sprintf("bucket %s may not be in region %s; set ?region= or AWS_REGION", s.bucket, s.region)
	case "SecondLevelDomainForbidden", "PathStyleDomainForbidden":
		return "the server needs ?addressing=virtual"
	case "KMS.DisabledException", "KMS.NotFoundException", "KMS.AccessDeniedException", "KMS.KMSInvalidStateException",
		"KMS.InvalidKeyUsageException":
		return "the KMS key cannot be used"
	case "InvalidObjectState":
		return "the object is archived; restore it and remove the lifecycle rule"
	case "NotImplemented", "MethodNotAllowed", "InvalidArgument", "InvalidRequest":
		return "the server does not support this request; check the endpoint and the URL's parameters"
	}
	return ""
}
