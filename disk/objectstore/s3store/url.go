package s3store

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// location is a parsed store URL.
type location struct {
	bucket   string
	prefix   string // empty, or ends with a slash
	region   string
	endpoint *url.URL

	lookup     minio.BucketLookupType
	encryption encrypt.ServerSide // nil: the bucket's default
	versions   string             // "keep", "delete" or empty
	listV1     bool
}

var (
	regionName = regexp.MustCompile(`^[\w-]{1,32}$`)
	kmsKeyName = regexp.MustCompile(`^[\w:/.-]+$`)
)

// parameters maps the names in a URL's query to their values; nil allows any.
var parameters = map[string][]string{
	"endpoint": nil, "region": nil, "kms-key": nil, "addressing": {"path", "virtual"}, "sse": {"s3", "kms"},
	"versions": {"keep", "delete"}, "list": {"v1", "v2"},
}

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
	query, err := parseQuery(u.RawQuery)
	if err != nil {
		return l, err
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
	err = l.setOptions(query)
	return l, err
}

func parseQuery(text string) (url.Values, error) {
	query, err := url.ParseQuery(text)
	valid := err == nil
	for name, values := range query {
		allowed, known := parameters[name]
		if allowed != nil && !slices.Contains(allowed, values[0]) {
			return nil, fmt.Errorf("the parameter %s must be %s", name, strings.Join(allowed, " or "))
		}
		valid = valid && known && len(values) == 1 && values[0] != ""
	}
	if !valid {
		return nil, errors.New("the URL accepts only the parameters endpoint, region, addressing, sse, kms-key, " +
			"versions and list, each with one value")
	}
	return query, nil
}

func (l *location) setOptions(query url.Values) (err error) {
	l.versions, l.listV1 = query.Get("versions"), query.Get("list") == "v1"
	switch query.Get("addressing") {
	case "path":
		l.lookup = minio.BucketLookupPath
	case "virtual":
		if l.lookup = minio.BucketLookupDNS; net.ParseIP(l.endpoint.Hostname()) != nil {
			return errors.New("addressing=virtual needs an endpoint with a host name")
		}
	}
	switch mode, key := query.Get("sse"), query.Get("kms-key"); {
	case key != "" && (mode != "kms" || !kmsKeyName.MatchString(key)):
		return errors.New("kms-key needs sse=kms, and takes a key's ID, alias or ARN")
	case mode == "kms":
		l.encryption, err = encrypt.NewSSEKMS(key, nil)
	case mode == "s3":
		l.encryption = encrypt.NewSSE()
	}
	return err
}

// String implements objectstore.Store.
func (s *Store) String() string {
	u := url.URL{Scheme: "s3", Host: s.bucket, Path: strings.TrimSuffix(s.prefix, "/"),
		RawQuery: "endpoint=" + s.endpoint.String()}
	return u.String()
}
