package access

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
)

const redacted = "REDACTED"

// secret matches a token of the cluster, a JWT, a webhook's secret or the start of a URL with a password, which a
// user passed by mistake in place of a name or ID.
var secret = regexp.MustCompile(
	`tdk_[A-Z2-7]+|eyJ[\w-]+\.[\w-]+\.[\w-]*|whsec_[\w+/=-]+|\w+://[^\s/@:]*:[^\s/]*@`)

// redactor removes tokens from texts. The zero value knows only those that it can recognize by their form.
type redactor struct {
	// Secrets, if set, returns the other tokens that are valid now.
	Secrets func() []string
}

// Text returns the text without tokens.
func (r redactor) Text(text string) string {
	if r.Secrets != nil {
		for _, s := range r.Secrets() {
			quoted := strconv.Quote(s)
			text = strings.ReplaceAll(strings.ReplaceAll(text, s, redacted), quoted[1:len(quoted)-1], redacted)
		}
	}
	return secret.ReplaceAllString(text, redacted)
}

// Handler returns a log handler that passes records on without tokens.
func (r redactor) Handler(next slog.Handler) slog.Handler { return redactingHandler{next, r} }

func (r redactor) attr(a slog.Attr) slog.Attr {
	if v := a.Value.Resolve(); v.Kind() == slog.KindString || v.Kind() == slog.KindAny {
		text := fmt.Sprint(v.Any())
		if clean := r.Text(text); clean != text {
			return slog.String(a.Key, clean)
		}
	}
	return a
}

type redactingHandler struct {
	slog.Handler
	redactor redactor
}

func (h redactingHandler) Handle(ctx context.Context, r slog.Record) error {
	clean := slog.NewRecord(r.Time, r.Level, h.redactor.Text(r.Message), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		clean.AddAttrs(h.redactor.attr(a))
		return true
	})
	return h.Handler.Handle(ctx, clean)
}

func (h redactingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.redactor.Handler(h.Handler.WithAttrs(attrs))
}

func (h redactingHandler) WithGroup(name string) slog.Handler {
	return h.redactor.Handler(h.Handler.WithGroup(name))
}
