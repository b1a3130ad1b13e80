package apply

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/egress"
)

var pushFormat = choice(map[string]model.PushFormat{
	"json": model.PushJSON, "raw": model.PushRaw, "pubsub": model.PushPubSub, "pubsub-metadata": model.PushPubSubMetadata,
})

// redactURL keeps the scheme, host and port. The rest can be a credential, even the path.
func redactURL(text string) string {
	origin := string(model.PushURL(text).Origin())
	if text == "" || text == origin || text == origin+"/" {
		return text
	}
	return origin + "/..."
}

// loadPush reads the files that the push fields name, and checks what the broker's validation does not.
func (s *subscription) loadPush(at source, found *problems) {
	read := func(field, path string) string {
		content, err := readCredential(filepath.Dir(at.file), path)
		if err != nil {
			found.addf(at.of(field), "%s: %v", field, err)
		}
		return content
	}
	switch {
	case at.has("push-url-file") && at.has("push-url"):
		found.addf(at.of("push-url-file"), "push-url-file cannot be combined with push-url")
	case at.has("push-url-file"):
		s.Push.URL = model.PushURL(read("push-url-file", s.urlFile))
		at.lines["push-url"] = at.lines["push-url-file"]
	case s.Push.URL == "":
		for _, field := range []string{"push-format", "push-content-type", "push-secret-file", "push-concurrency"} {
			if at.has(field) {
				found.addf(at.of(field), "%s requires push-url", field)
			}
		}
		return
	}
	if at.has("push-secret-file") {
		s.Push.Secret = model.PushSecret(read("push-secret-file", s.secretFile))
		s.signed = true
	}
	if s.Push.Secret == model.NoSecret {
		found.addf(at.of("push-secret-file"), "push-secret-file does not contain a whsec_ secret")
	}
	if _, err := url.Parse(string(s.Push.URL)); err != nil || s.Push.URL == model.NoPush {
		found.addf(at.of("push-url"), "push-url is not a valid URL")
	}
}

// readCredential returns the words of a file, separated by one space. A relative path starts at dir.
func readCredential(dir, path string) (string, error) {
	if path == "" || strings.HasPrefix(path, "whsec_") || strings.Contains(path, "://") {
		return "", errors.New("give the name of a file, not its content")
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	file, err := os.Open(path)
	if err != nil {
		// The error must not quote the path, which may be a credential that was typed in place of a file's name.
		return "", fmt.Errorf("cannot open the file: %w; a relative name starts at %s", errors.Unwrap(err), dir)
	}
	defer func() { _ = file.Close() }()
	content, err := cli.ReadText(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	words := strings.Fields(content)
	if len(words) == 0 {
		return "", fmt.Errorf("%s is empty", path)
	}
	return strings.Join(words, " "), nil
}

// pushConfig names every setting, because a subscription without a URL can hold earlier ones that the API hides.
func (s *subscription) pushConfig(withURL bool) *tapedeckv1.PushConfig {
	config := &tapedeckv1.PushConfig{
		Format:        tapedeckv1.PushFormat(s.Push.Format),
		Concurrency:   s.Push.Concurrency,
		SigningSecret: new(string(s.Push.Secret)),
	}
	if s.PushContentType != "" {
		config.ContentType = &s.PushContentType
	}
	if withURL {
		config.Url = new(string(s.Push.URL))
	}
	return config
}

// pushUpdate returns nil if the settings are the same.
func (s *subscription) pushUpdate(have *subscription) *tapedeckv1.PushConfig {
	visible := s.Push
	visible.Secret = ""
	switch {
	case visible == have.Push && s.PushContentType == have.PushContentType && s.secretDifference(have) == nil:
		return nil
	case s.Push.URL == "":
		return &tapedeckv1.PushConfig{Url: new("")}
	}
	config := s.pushConfig(s.setsPushURL(have))
	// A cluster before version 8 refuses even an empty content type, so only a removal names that.
	if have.PushContentType != "" {
		config.ContentType = &s.PushContentType
	}
	return config
}

// setsPushURL reports whether an update of have names the URL. That makes the caller the push principal, so it is
// left out if possible. A restored subscription posts nothing until its URL is set again, even to the same value.
func (s *subscription) setsPushURL(have *subscription) bool {
	return s.Push.URL != have.Push.URL || have.Push.Restored
}

// secretDifference compares a file's secret with that of an existing subscription, of which only the digest is known.
func (s *subscription) secretDifference(have *subscription) *Difference {
	const field = "push-secret-file"
	switch {
	case s.signed != have.signed:
		return &Difference{field, signedText(have.signed), signedText(s.signed)}
	case s.signed && have.Push.Restored:
		return &Difference{field, "not restored", "this secret"}
	case s.signed && !bytes.Equal(egress.SecretDigest(have.id, s.Push.Secret), have.secretDigest):
		return &Difference{field, "another secret", "this secret"}
	}
	return nil
}

func hasCode(err error, code connect.Code) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == code
}

func signedText(signed bool) string {
	if signed {
		return "signed"
	}
	return "unsigned"
}
