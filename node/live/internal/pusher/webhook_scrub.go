package pusher

import (
	"encoding/base64"
	"net/url"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/errtext"
)

// minCredentialBytes keeps short parts of a URL, such as "v1", from garbling every text.
const minCredentialBytes = 6

// scrubber removes credentials from what an endpoint returns. Error pages often quote the request.
type scrubber struct{ replacer *strings.Replacer }

func newScrubber(u *url.URL, secret model.PushSecret) scrubber {
	parts := strings.FieldsFunc(u.RequestURI(), func(c rune) bool { return strings.ContainsRune("/?&=", c) })
	for _, part := range slices.Clone(parts) {
		asPath, _ := url.PathUnescape(part)
		asQuery, _ := url.QueryUnescape(part)
		parts = append(parts, asPath, asQuery)
	}
	parts = append(parts, strings.Fields(strings.ReplaceAll(string(secret), "whsec_", ""))...)
	parts = append(parts, u.RequestURI(), u.User.Username())
	parts = slices.DeleteFunc(parts, func(part string) bool { return len(part) < minCredentialBytes })
	password, _ := u.User.Password()
	if password != "" {
		parts = append(parts, password)
	}
	if u.User != nil {
		parts = append(parts, base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
	}
	slices.SortFunc(parts, func(a, b string) int { return len(b) - len(a) }) // the first match wins
	var pairs []string
	for _, part := range parts {
		pairs = append(pairs, part, "REDACTED")
	}
	return scrubber{strings.NewReplacer(pairs...)}
}

// clean returns the start of a text as one line without credentials.
func (s scrubber) clean(text string) string {
	text = strings.Join(strings.Fields(s.replacer.Replace(text)), " ")
	if len(text) > maxErrorBytes {
		text = strings.ToValidUTF8(text[:maxErrorBytes], "") + "..."
	}
	return errtext.Escape(text, "")
}
