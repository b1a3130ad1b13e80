package httpapi

import (
	"log"
	"log/slog"
	"strings"
)

// newServerLog returns the HTTP server's log. Most of its lines are about misbehaving
// clients and have debug level. A recovered panic is a bug in the node, so it is an error.
func newServerLog(to *slog.Logger) *log.Logger { return log.New(serverLog{to}, "", 0) }

type serverLog struct{ to *slog.Logger }

func (l serverLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if strings.HasPrefix(text, "http: panic serving") || strings.HasPrefix(text, "http2: panic serving") {
		l.to.Error("a request handler panicked", "error", text)
	} else {
		beforeQuote, _, _ := strings.Cut(text, `"`) // the server quotes the input that it refuses
		l.to.Debug(beforeQuote)
	}
	return len(line), nil
}
