package clientcmd

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/auth"
)

// explain adds to an error what a person can do about it.
func (f *Flags) explain(err error) error {
	var e *client.Error
	if !errors.As(err, &e) {
		return err
	}
	err = inFlagTerms(err)
	if hint := tlsHint(e.Message); hint != "" {
		return fmt.Errorf("%w\n  %s", err, hint)
	}
	if wrongPort := f.explainKafkaPort(e); wrongPort != nil {
		return wrongPort
	}
	if e.Reason == client.ReasonNotSent {
		return fmt.Errorf("cannot reach a node at %s (%w)\n  start a local cluster with: tapedeck dev\n"+
			"  or set --server or TAPEDECK_SERVER to the address of a running node", strings.Join(f.Server, ", "), err)
	}
	if hint := hintFor(e); hint != "" {
		return fmt.Errorf("%w\n  %s", err, hint)
	}
	return err
}

// hintFor is what a person can do about an error; empty: nothing is known.
func hintFor(e *client.Error) string {
	switch {
	case strings.Contains(e.Message, "server gave HTTP response to HTTPS client"):
		return "nodes serve plain HTTP unless started with --tls-cert: use --server http://HOST:PORT"
	case strings.Contains(e.Message, auth.SuspendedText):
		return ""
	case e.Code == connect.CodeUnauthenticated:
		return "pass a valid token with --token-file or TAPEDECK_TOKEN, or a client certificate with --tls-cert"
	case e.Code == connect.CodePermissionDenied:
		return "show your permissions with: tapedeck whoami; an administrator can add one with: tapedeck acl grant"
	case e.Reason == client.ReasonWrongCluster:
		return "check --server and --cluster-id; show the ID of a cluster with: tapedeck cluster id"
	case e.Reason == client.ReasonNoLeader:
		return "check the nodes with: tapedeck cluster status"
	case e.Reason == client.ReasonUnknownOutcome:
		return "the leader may have failed; check the nodes with: tapedeck cluster status"
	case e.Reason == client.ReasonFenced:
		return "another client is using this name; choose a different one"
	case e.Reason == client.ReasonOffsetTooOld, e.Reason == client.ReasonOffsetTooNew:
		return readableOffsets(e.Start, e.End)
	case strings.Contains(e.Message, "or pass force"):
		return "to delete it anyway, add --force"
	case strings.Contains(e.Message, "or pass discard"):
		return "to drop it without a dead letter, add --discard"
	case e.Code == connect.CodeAlreadyExists && strings.HasPrefix(e.Message, "topic "):
		return "show its settings with: tapedeck topic get NAME; change it with: tapedeck topic update NAME"
	case e.Code == connect.CodeAlreadyExists && strings.HasPrefix(e.Message, "subscription "):
		return "show its settings with: tapedeck subscription get TOPIC/NAME; to change a setting that tapedeck " +
			"subscription update does not offer, delete and recreate it, which delivers finished messages again " +
			"unless you pass --from"
	case e.Code == connect.CodeNotFound:
		return missingHint(e.Message)
	case e.Code == connect.CodeDeadlineExceeded:
		return "increase --timeout, or check the nodes with: tapedeck cluster status"
	case e.RetryAfter > 0:
		return fmt.Sprintf("try again in %v", e.RetryAfter)
	}
	return flagHint(e.Message)
}

// readableOffsets says in words what [start, end) holds.
func readableOffsets(start, end uint64) string {
	switch {
	case start >= end:
		return fmt.Sprintf("there is no message to read; the log ends at offset %d", end)
	case start+1 == end:
		return fmt.Sprintf("there is one message, at offset %d; the log ends at offset %d", start, end)
	}
	return fmt.Sprintf("there are messages at offsets %d to %d; the log ends at offset %d", start, end-1, end)
}

// missing finds what a NOT_FOUND is about: its kind stands before its name. A
// message that names a subscription and its missing topic quotes the topic alone.
var missing = regexp.MustCompile(`\b(topic|subscription|node) "`)

// missingHint says how to find or make what is not there.
func missingHint(message string) string {
	found := missing.FindStringSubmatch(message)
	if found == nil {
		return ""
	}
	switch found[1] {
	case "topic":
		return "list topics with: tapedeck topic list; create one with: tapedeck topic create NAME"
	case "subscription":
		return "list subscriptions with: tapedeck subscription list; " +
			"create one with: tapedeck subscription create TOPIC/NAME"
	}
	return "list nodes with: tapedeck node list"
}

// flagOfField maps the API's settings to their flags. A name that is also an ordinary word counts
// only as an error's subject, or where a conflicting creation lists the existing values.
var flagOfField = map[string]string{
	"retention_time": "--retention", "local_retention_time": "--local-retention",
	"retention_bytes": "--retention-bytes", "max_message_bytes": "--max-message-bytes", "id_window": "--id-window",
	"key_ordered": "--key-ordered", "ack_deadline": "--ack-deadline", "session_timeout": "--session-timeout",
	"max_delivery_attempts": "--max-attempts", "dead_letter_topic": "--dead-letter-topic",
	"min_backoff": "--min-backoff", "max_backoff": "--max-backoff", "expire_when_unused_in": "--expire",
	"max_in_flight_per_member": "--member-limit", "max_in_flight": "--limit",
	"tombstone_retention": "--tombstone-retention", "min_compaction_lag": "--min-compaction-lag",
	"max_compaction_lag": "--max-compaction-lag", "circuit_breaker": "--circuit-breaker", "stuck_after": "--stuck-after",
	"pubsub_name": "--pubsub-name", "declared_share_group": "--share-group", "max_backlog_wait": "--max-backlog-wait",

	"partitions": "--partitions", "replicas": "--replicas", "owner": "--owner",
	"start": "--from", "mode": "--mode", "filter": "--filter", "cleanup": "--cleanup", "duration": "--for",
}

var (
	// messageWord matches a quoted text, which is the user's own, or a word with the names that it is part of.
	messageWord = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[\w./-]+`)
	goDuration  = regexp.MustCompile(`^(\d+h)?\d+m[\d.]+s$`)
)

// inFlagTerms rewrites a refused request's error with the names, durations and sizes that flags use.
func inFlagTerms(err error) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Code != connect.CodeInvalidArgument && e.Code != connect.CodeAlreadyExists &&
		e.Code != connect.CodeFailedPrecondition {
		return err
	}
	listsSettings := strings.Contains(e.Message, "exists with different settings")
	subject, inBytes := e.Field, false
	message := messageWord.ReplaceAllStringFunc(e.Message, func(word string) string {
		isSubject := word == subject
		subject = ""
		if n, err := strconv.ParseUint(word, 10, 64); err == nil && inBytes && n >= 1024 && n%1024 == 0 {
			return exactSize(n)
		}
		if d, err := time.ParseDuration(word); err == nil && goDuration.MatchString(word) {
			return exactDuration(durationpb.New(d))
		}
		if isSubject || listsSettings && strings.Contains(e.Message, " "+word+" is ") || strings.Contains(word, "_") {
			inBytes = strings.HasSuffix(flagOfField[word], "-bytes")
			return cmp.Or(flagOfField[word], word)
		}
		return word
	})
	return cli.RewordedError{Text: strings.Replace(err.Error(), e.Message, message, 1), Cause: err}
}

// pubsubName matches the error for a Pub/Sub resource name in place of a native name.
var pubsubName = regexp.MustCompile(`/(topics|subscriptions|snapshots)/[^"]*" has `)

// flagHint translates a server error about API fields into command-line terms, or returns "".
func flagHint(message string) string {
	switch {
	case strings.Contains(message, "requires a dead_letter_topic"),
		strings.Contains(message, "requires max_delivery_attempts"):
		return "pass --max-attempts and --dead-letter-topic together"
	case pubsubName.MatchString(message):
		return "use the native name, usually PROJECT.TOPIC or PROJECT.TOPIC/PROJECT.SUBSCRIPTION; " +
			"find it with: tapedeck topic list, or tapedeck subscription list"
	case strings.HasPrefix(message, "key_ordered") && strings.Contains(message, "requires shared mode"):
		return "add --mode shared, or omit --key-ordered"
	case strings.HasSuffix(message, "is not of the form topic/name"):
		return "list subscriptions with: tapedeck subscription list; read a topic with: tapedeck sub TOPIC/NAME --create"
	}
	return ""
}
