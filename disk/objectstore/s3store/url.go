package s3store

import (
	"cmp"
	"errors"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// location is a parsed store URL.
type location struct {
	bucket   string
	prefix   string // empty, or ends with a slash
	region   string
	endpoint *url.URL
}

var regionName = regexp.MustCompile(`^[\w-]{1,32}$`)

// parseURL never quotes its input in an error, because a malformed URL may contain a secret.
func parseURL(text string) (location, error) {
	var l location
	if strings.Contains(text, "@") {
		return l, errors.New("the URL must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "s3" || u.Fragment != "" || u.Port() != "" ||
		s3utils.CheckValidBucketName(u.Host) != nil {
		return l, errors.New("invalid URL or bucket name; use s3://BUCKET/PREFIX, and add ?endpoint=https://HOST:PORT " +
			"for a server other than AWS")
	}
	l.bucket = u.Host
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		for element := range strings.SplitSeq(prefix, "/") {
			if strings.Trim(element, ".") == "" {
				return l, errors.New(`the prefix must not have empty, "." or ".." elements`)
			}
		}
		l.prefix = prefix + "/"
	}
	query, err := url.ParseQuery(u.RawQuery)
	valid := err == nil
	for name, values := range query {
		valid = valid && (name == "endpoint" || name == "region") && len(values) == 1 && values[0] != ""
	}
	if !valid {
		return l, errors.New("the URL accepts only the parameters endpoint and region, each with one value")
	}
	l.region = cmp.Or(query.Get("region"), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1")
	if !regionName.MatchString(l.region) {
		return l, errors.New("invalid region; use a name such as eu-west-1")
	}
	// minio-go replaces the global endpoint with that of the region.
	endpoint := strings.TrimSuffix(cmp.Or(query.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"),
		os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"), "/")
	l.endpoint, err = url.Parse(endpoint)
	if err != nil || endpoint != "http://"+l.endpoint.Host && endpoint != "https://"+l.endpoint.Host {
		return l, errors.New("the endpoint must be http://HOST[:PORT] or https://HOST[:PORT]")
	}
	return l, nil
}

// String implements objectstore.Store.
func (s *Store) String() string {
	u := url.URL{Scheme: "s3", Host: s.bucket, Path: strings.TrimSuffix(s.prefix, "/"),
		RawQuery: "endpoint=" + s.endpoint.String()}
	return u.String()
}
