package access

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The code in audit*.go logs administrative changes and denials.
//
// Records go to the node's log with the message "audit", whatever the log level. Each principal has
// its own limit per event type, and for changes per action, so a flood of denials or offset commits
// cannot hide another change. The caller must call Flush once per second.

// auditEvent is the type of a record.
type auditEvent string

// Events.
const (
	auditUnauthenticated auditEvent = "unauthenticated"
	auditDenied          auditEvent = "denied"
	auditChange          auditEvent = "change"
)

// Limits between two calls of Flush.
const (
	maxDenials = 10
	maxChanges = 500
	maxSources = 100 // per event; further principals share one limit
)

const (
	maxFieldBytes = 1 << 10
	maxTokenBytes = 64 << 10
)

// auditRecord is one entry of the audit log.
type auditRecord struct {
	Event                                             auditEvent
	Principal, TokenID, Remote, Action, Detail, Error string
}

// auditLog is a rate-limited audit log. It is safe for concurrent use.
type auditLog struct {
	handler  slog.Handler
	redactor redactor
	failures atomic.Uint64
	failing  atomic.Bool

	mu     sync.Mutex
	counts map[auditEvent]map[source]int
}

// source is what a limit applies to. Only changes have an action.
type source struct{ principal, action string }

// newAudit returns a log that writes to a handler.
func newAudit(h slog.Handler, r redactor) *auditLog {
	return &auditLog{handler: h, redactor: r, counts: map[auditEvent]map[source]int{}}
}

func (e auditEvent) limit() int {
	if e == auditChange {
		return maxChanges
	}
	return maxDenials
}

func (l *auditLog) admit(r auditRecord) bool {
	from := source{principal: r.Principal}
	if r.Event == auditChange {
		from.action = r.Action
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts[r.Event] == nil {
		l.counts[r.Event] = map[source]int{}
	}
	counts := l.counts[r.Event]
	if counts[from] == 0 && len(counts) >= maxSources {
		from.principal = ""
	}
	counts[from]++
	return counts[from] <= r.Event.limit()
}

// Write logs a record unless its principal has reached the limit.
func (l *auditLog) Write(r auditRecord) {
	if !l.admit(r) {
		return
	}
	args := []any{"event", string(r.Event)}
	for _, f := range [][2]string{{"principal", r.Principal}, {"token_id", r.TokenID}, {"remote", r.Remote},
		{"action", r.Action}, {"detail", r.Detail}, {"error", r.Error}} {
		// A token that is cut in two would no longer be recognized.
		if value := l.redactor.Text(f[1][:min(len(f[1]), maxFieldBytes+maxTokenBytes)]); value != "" {
			args = append(args, f[0], strings.ToValidUTF8(value[:min(len(value), maxFieldBytes)], "?"))
		}
	}
	l.emit(args...)
}

// Flush resets the limits. It logs and returns the number of records that they suppressed.
func (l *auditLog) Flush() (suppressed int) {
	l.mu.Lock()
	all := l.counts
	l.counts = map[auditEvent]map[source]int{}
	l.mu.Unlock()
	for event, counts := range all {
		for from, count := range counts {
			over := count - event.limit()
			if over <= 0 {
				continue
			}
			args := []any{"event", string(event), "principal", from.principal, "suppressed", over}
			if from.action != "" {
				args = append(args, "action", from.action)
			}
			l.emit(args...)
			suppressed += over
		}
	}
	return suppressed
}

// Failures returns the number of records that the handler could not write.
func (l *auditLog) Failures() uint64 { return l.failures.Load() }

// Failing reports whether the handler could not write the last record.
func (l *auditLog) Failing() bool { return l.failing.Load() }

func (l *auditLog) emit(args ...any) {
	r := slog.NewRecord(time.Now(), slog.LevelInfo, "audit", 0)
	r.Add(args...)
	err := l.handler.Handle(context.Background(), r)
	l.failing.Store(err != nil)
	if err != nil {
		l.failures.Add(1)
	}
}
