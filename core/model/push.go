package model

import (
	"cmp"
	"encoding/base64"
	"strconv"
	"strings"
)

// Limits of push subscriptions.
const (
	DefaultPushConcurrency = 16
	MaxPushConcurrency     = 256
	MaxPushURLBytes        = 2048

	minSecretBytes, maxSecretBytes = 24, 64
	maxSecrets                     = 2
)

// Push makes the broker post a subscription's messages to an HTTP endpoint. Without a URL it is a pull
// subscription. In an update, zero fields keep their values.
type Push struct {
	URL         PushURL
	Format      PushFormat
	Secret      PushSecret
	Concurrency uint32 // requests in flight at most
	// Principal set the URL, and delivery runs with its permissions and quota. The gateway fills it in.
	// It is empty for a builtin caller and without authentication.
	Principal string
	// Restored stops delivery until the URL is set again. See ForBackup.
	Restored bool
}

// PushFormat selects the body and headers of a push request. The numbers are stored, and match the API's.
type PushFormat uint8

// Push formats.
const (
	PushJSON           PushFormat = 1 // the message as JSON
	PushRaw            PushFormat = 2 // only the payload
	PushPubSub         PushFormat = 3 // Google's JSON envelope
	PushPubSubMetadata PushFormat = 4 // the payload, with Google's metadata and the attributes as headers
)

// PostsPayload reports whether the body is the message's payload alone.
func (f PushFormat) PostsPayload() bool { return f == PushRaw || f == PushPubSubMetadata }

// PushURL is an endpoint. Its user, path and query may be credentials, so it prints without them.
type PushURL string

// PushSecret holds signing secrets in the form of Standard Webhooks, separated by a space. It never prints.
type PushSecret string

// In an update, these values remove push delivery and the signing secret.
const (
	NoPush   PushURL    = "-"
	NoSecret PushSecret = "-"
)

// secretNotSaved replaces a secret in a backup.
const secretNotSaved PushSecret = "?"

// Origin returns the scheme, host and port, or "" if the URL is not valid. Apply depends on this
// grammar, which is why it does not use net/url.
func (u PushURL) Origin() PushURL {
	scheme, rest, _ := strings.Cut(string(u), "://")
	if scheme != "http" && scheme != "https" || len(u) > MaxPushURLBytes ||
		strings.ContainsFunc(rest, func(c rune) bool { return c <= ' ' || c > '~' || c == '#' || c == '\\' }) {
		return ""
	}
	if end := strings.IndexAny(rest, "/?"); end >= 0 {
		rest = rest[:end]
	}
	rest = rest[strings.LastIndexByte(rest, '@')+1:]
	host := rest
	if colon := strings.LastIndexByte(rest, ':'); colon > strings.LastIndexByte(rest, ']') {
		if port, err := strconv.ParseUint(rest[colon+1:], 10, 16); err != nil || port == 0 {
			return ""
		}
		host = rest[:colon]
	}
	if host == "" {
		return ""
	}
	return PushURL(scheme + "://" + rest)
}

// IsSet reports whether the value names an endpoint.
func (u PushURL) IsSet() bool { return u != "" && u != NoPush }

// String returns the URL's origin.
func (u PushURL) String() string {
	if !u.IsSet() {
		return "none"
	}
	return cmp.Or(string(u.Origin()), "(invalid)")
}

// GoString is String for the verb %#v.
func (u PushURL) GoString() string { return u.String() }

// String says only whether there is a secret.
func (s PushSecret) String() string {
	if s == "" || s == NoSecret {
		return "none"
	}
	return "(set)"
}

// GoString is String for the verb %#v.
func (s PushSecret) GoString() string { return s.String() }

// Keys returns the decoded secrets, or nil if there are none or they are not valid.
func (s PushSecret) Keys() (keys [][]byte) {
	for text := range strings.SplitSeq(string(s), " ") {
		encoded, ok := strings.CutPrefix(text, "whsec_")
		key, err := base64.StdEncoding.DecodeString(encoded)
		if !ok || err != nil || len(key) < minSecretBytes || len(key) > maxSecretBytes ||
			len(encoded) != base64.StdEncoding.EncodedLen(len(key)) || len(keys) == maxSecrets {
			return nil
		}
		keys = append(keys, key)
	}
	return keys
}

// Validate checks each field of a request. Its errors quote neither the URL nor the secret.
func (p Push) Validate() *Error {
	switch {
	case p.URL.IsSet() && p.URL.Origin() == "":
		return Invalid("push.url", "must be an http:// or https:// URL of at most %d ASCII characters, "+
			"without spaces or a fragment", MaxPushURLBytes)
	case p.Format > PushPubSubMetadata:
		return Invalid("push.format", "%d is unknown", p.Format)
	case p.Secret != "" && p.Secret != NoSecret && p.Secret.Keys() == nil:
		return Invalid("push.signing_secret", "must be whsec_ followed by %d to %d bytes in base64, "+
			"or two such secrets separated by a space", minSecretBytes, maxSecretBytes)
	case p.Concurrency > MaxPushConcurrency:
		return Invalid("push.concurrency", "%d exceeds the maximum of %d", p.Concurrency, MaxPushConcurrency)
	case p.Restored:
		return Invalid("push", "cannot be marked as restored by a request")
	}
	return nil
}

// Patch returns the settings after a valid update, with defaults filled in.
func (p Push) Patch(update Push) (Push, *Error) {
	switch {
	case update == Push{}:
		return p, nil
	case update == Push{URL: NoPush}:
		return Push{}, nil
	case update.URL == NoPush, update.URL == "" && p == Push{}:
		return p, Invalid("push.url", "is required with other push settings")
	case update.URL != "":
		p.URL, p.Principal, p.Restored = update.URL, update.Principal, false
	}
	p.Format = cmp.Or(update.Format, p.Format, PushJSON)
	p.Concurrency = cmp.Or(update.Concurrency, p.Concurrency, DefaultPushConcurrency)
	if p.Secret = cmp.Or(update.Secret, p.Secret); p.Secret == NoSecret {
		p.Secret = ""
	}
	if p.Secret == secretNotSaved && p.URL != "" && !p.Restored {
		return p, Invalid("push.signing_secret", "is not part of backups; set it together with the URL, or remove it")
	}
	return p, nil
}

// PushWithoutEndpoint returns what a pull subscription keeps for its next URL. That is
// nothing unless there is a setting that the Pub/Sub API cannot express.
func (s *SubscriptionSettings) PushWithoutEndpoint() Push {
	p := s.Push
	hasOwnConcurrency := p.Concurrency != 0 && p.Concurrency != DefaultPushConcurrency
	if p.Secret == "" && !hasOwnConcurrency && p.Format != PushJSON && s.PushContentType == "" {
		return Push{}
	}
	return Push{Format: p.Format, Secret: p.Secret, Concurrency: p.Concurrency}
}

// ForBackup returns the settings without credentials. A cluster that is restored from them posts
// nothing, because it may be a test copy beside the original.
func (p Push) ForBackup() Push {
	if p.Secret != "" {
		p.Secret = secretNotSaved
	}
	if p.URL == "" {
		return p
	}
	p.URL, p.Principal, p.Restored = p.URL.Origin(), "", true
	return p
}
