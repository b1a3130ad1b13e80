package main

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tapedeck/tapedeck/client"
)

// flagOfField maps the API's settings to their flags. A name that is also an ordinary word counts
// only where a conflicting creation lists the existing values.
var flagOfField = map[string]string{
	"retention_time": "--retention", "local_retention_time": "--local-retention",
	"retention_bytes": "--retention-bytes", "max_message_bytes": "--max-message-bytes",
	"key_ordered": "--key-ordered", "ack_deadline": "--ack-deadline", "session_timeout": "--session-timeout",
	"max_delivery_attempts": "--max-attempts", "dead_letter_topic": "--dead-letter-topic",
	"min_backoff": "--min-backoff", "max_backoff": "--max-backoff", "expire_when_unused_in": "--expire",
	"max_in_flight_per_member": "--member-limit", "max_in_flight": "--limit",

	"partitions": "--partitions", "replicas": "--replicas", "owner": "--owner",
	"start": "--from", "mode": "--mode", "filter": "--filter",
}

var (
	// messageWord matches a quoted text, which is the user's own, or a word with the names that it is part of.
	messageWord = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[\w./-]+`)
	goDuration  = regexp.MustCompile(`^(\d+h)?\d+m[\d.]+s$`)
)

// rewordedError shows another text for its cause.
type rewordedError struct {
	text  string
	cause error
}

func (e rewordedError) Error() string { return e.text }
func (e rewordedError) Unwrap() error { return e.cause }

// inFlagTerms rewrites a refused request's error with the names and durations that flags use.
func inFlagTerms(err error) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Code != connect.CodeInvalidArgument && e.Code != connect.CodeAlreadyExists &&
		e.Code != connect.CodeFailedPrecondition {
		return err
	}
	listsSettings := strings.Contains(e.Message, "exists with different settings")
	message := messageWord.ReplaceAllStringFunc(e.Message, func(word string) string {
		if d, err := time.ParseDuration(word); err == nil && goDuration.MatchString(word) {
			return exactDuration(durationpb.New(d))
		}
		if listsSettings && strings.Contains(e.Message, " "+word+" is ") || strings.Contains(word, "_") {
			return cmp.Or(flagOfField[word], word)
		}
		return word
	})
	return rewordedError{strings.Replace(err.Error(), e.Message, message, 1), err}
}
