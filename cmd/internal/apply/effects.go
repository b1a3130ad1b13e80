package apply

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file has the column "effects" of the tables of fields. Each function compares the values in effect, so it does
// not matter whether a line, an omitted field or a default causes the change. A new resource has no name in have.

// effect is a way in which a change widens access or can lose messages.
type effect struct {
	text string
	// asks makes apply wait for a yes, which stops a pipeline. Setting it for one more effect breaks released ones.
	asks bool
}

func explain(format string, args ...any) []effect {
	return []effect{{text: fmt.Sprintf(format, args...)}}
}

func ask(format string, args ...any) []effect {
	return []effect{{text: fmt.Sprintf(format, args...), asks: true}}
}

// harmless is the decision that no change of a field widens access or loses messages.
func harmless[R any](_, _ *R) []effect { return nil }

// effects returns those of all fields.
func (k *kind[R]) effects(have, want *R) (list []effect) {
	for _, f := range k.fields {
		list = append(list, f.effects(have, want)...)
	}
	return list
}

func (c *Change) addEffects(list []effect) {
	for _, e := range list {
		texts := &c.Effects
		if e.asks {
			texts = &c.Losses
		}
		if !slices.Contains(*texts, e.text) {
			*texts = append(*texts, e.text)
		}
	}
}

func morePartitions(have, want *topic) []effect {
	if want.partitions <= have.partitions {
		return nil
	}
	return ask("moves keys to other partitions, and cannot be undone; " +
		"Kafka consumers with auto.offset.reset=latest skip the first records of the new partitions")
}

func fewerReplicas(have, want *topic) []effect {
	if want.Replicas >= have.Replicas {
		return nil
	}
	return ask("deletes replicas")
}

func shorterRetention(have, want *topic) []effect {
	before, _ := have.retentionLimits()
	after, _ := want.retentionLimits()
	if after >= before {
		return nil
	}
	return ask("deletes messages older than %s", formatDuration(after))
}

func smallerRetention(have, want *topic) []effect {
	_, before := have.retentionLimits()
	_, after := want.retentionLimits()
	if after >= before {
		return nil
	}
	return ask("deletes messages beyond a size of %s per partition", formatSize(after))
}

func smallerMessages(have, want *topic) []effect {
	if want.MaxMessageBytes >= have.MaxMessageBytes {
		return nil
	}
	return explain("refuses new messages above %s", formatSize(uint64(want.MaxMessageBytes)))
}

func shorterIDWindow(have, want *topic) []effect {
	if want.IDWindow >= have.IDWindow {
		return nil
	}
	return explain("forgets message IDs sooner, so that a late repeat is stored again")
}

func newCompaction(have, want *topic) []effect {
	if !want.cleanup.Compacts() || have.cleanup.Compacts() {
		return nil
	}
	return ask("deletes all but the latest message of each key")
}

func earlierCompaction(have, want *topic) []effect {
	isEarlier := want.cleanup.MinLag < have.cleanup.MinLag ||
		cmp.Or(want.cleanup.MaxLag, math.MaxInt64) < cmp.Or(have.cleanup.MaxLag, math.MaxInt64) ||
		want.cleanup.TombstoneRetention < have.cleanup.TombstoneRetention
	if !isEarlier || !want.cleanup.Compacts() || !have.cleanup.Compacts() {
		return nil
	}
	return ask("deletes replaced messages or tombstones sooner")
}

func (s *subscription) isNew() bool { return s.ref == "" }

func (s *subscription) filters() bool { return s.Filter != "" && strings.TrimSpace(s.Filter) != "true" }

func laterStart(have, want *subscription) []effect {
	if !have.isNew() || want.from.Kind == model.StartEarliest {
		return nil
	}
	return explain("does not deliver the messages before its start")
}

func changedFilter(have, want *subscription) (list []effect) {
	if have.isNew() || want.Filter == have.Filter {
		return nil
	}
	if want.filters() {
		list = ask("acknowledges the waiting messages that do not match; the old filter does not bring them back")
	}
	if have.filters() {
		list = append(list, explain("can show its consumers messages that the old filter excludes")...)
	}
	return list
}

// earlierDeadLetters is the effect of a time that decides how fast a message uses its attempts.
func earlierDeadLetters(timeOf func(*subscription) time.Duration) func(have, want *subscription) []effect {
	return func(have, want *subscription) []effect {
		if have.isNew() || want.MaxAttempts == 0 || timeOf(want) >= timeOf(have) {
			return nil
		}
		return explain("uses up attempts sooner, so more messages can become dead letters")
	}
}

func fewerAttempts(have, want *subscription) []effect {
	if want.MaxAttempts == 0 || want.MaxAttempts >= cmp.Or(have.MaxAttempts, model.Unlimited) {
		return nil
	}
	return explain("gives up on a message after attempt %d", want.MaxAttempts)
}

func changedDeadLetterTopic(have, want *subscription) []effect {
	if want.DeadLetterTopic == "" || want.DeadLetterTopic == have.DeadLetterTopic {
		return nil
	}
	return explain("shows failed messages to the consumers of %s", want.DeadLetterTopic)
}

func earlierExpiry(have, want *subscription) []effect {
	if !want.expiresSooner(have) {
		return nil
	}
	text := "deletes the subscription once it is unused for " + formatDuration(want.ExpireWhenUnusedIn)
	return []effect{{text: text, asks: !have.isNew()}}
}

func switchedBreaker(have, want *subscription) []effect {
	isTurnedOff := want.CircuitBreaker == model.Off && have.CircuitBreaker != model.Off
	if !isTurnedOff || want.MaxAttempts == 0 {
		return nil
	}
	return explain("lets an outage use up attempts, so healthy messages can become dead letters")
}

func changedPubSubName(have, want *subscription) (list []effect) {
	if want.PubSubName == have.PubSubName {
		return nil
	}
	if have.PubSubName != "" {
		list = ask("ends the Pub/Sub clients of %s; one that creates it again skips the backlog", have.PubSubName)
	}
	if want.PubSubName != "" {
		list = append(list, explain("lets Pub/Sub clients reach it as %s, with their permissions on %s",
			want.PubSubName, want.ref)...)
	}
	return list
}

func changedShareGroup(have, want *subscription) (list []effect) {
	if want.DeclaredGroup == have.DeclaredGroup {
		return nil
	}
	if have.DeclaredGroup != "" {
		list = ask("takes it from share group %q, whose consumers can then be refused, or start anew and skip the backlog",
			have.DeclaredGroup)
	}
	if want.DeclaredGroup != "" {
		list = append(list, explain("lets Kafka clients that may consume group %q and topic %s read, acknowledge and "+
			"seek it, and those that manage the group change its settings", want.DeclaredGroup, want.topic())...)
	}
	return list
}

func changedPushURL(have, want *subscription) []effect {
	switch {
	case !want.setsPushURL(have):
		return nil
	case want.Push.URL == "":
		return explain("stops the push; unless a consumer pulls the messages, retention deletes them")
	}
	return explain("sends its messages to %s, with your permissions", redactURL(string(want.Push.URL)))
}

func unsignedPush(have, want *subscription) []effect {
	if want.Push.URL == "" || want.signed || !have.signed {
		return nil
	}
	return explain("stops signing, so the endpoint must accept requests from anyone or refuse all")
}

// higherLimit is the effect of a field of a quota. have is the quota that applies without the change.
func higherLimit(name string, limitOf func(*auth.Quota) uint64, format func(uint64) string,
) func(have, want *auth.Quota) []effect {
	return func(have, want *auth.Quota) []effect {
		before, after := limitOf(have), limitOf(want)
		origin := ""
		if have.Principal == auth.DefaultQuota && want.Principal != auth.DefaultQuota {
			origin = " that the quota * sets"
		}
		switch {
		case before == 0:
			return nil
		case after == 0:
			return explain("lifts the %s limit of %s%s", name, format(before), origin)
		case after > before:
			return explain("raises the %s limit of %s%s to %s", name, format(before), origin, format(after))
		}
		return nil
	}
}

func grantedAccess(_, want *grant) (list []effect) {
	for _, r := range want.rules() {
		list = append(list, explain("lets %s %s", describeGrantee(r.Principal), describeAccess(r))...)
	}
	return list
}

func describeGrantee(principal string) string {
	if group, isGroup := strings.CutPrefix(principal, auth.OIDCGroupPrefix); isGroup {
		return "every member of " + group
	}
	if principal == auth.Everyone {
		return "every principal"
	}
	return principal
}

func describeAccess(r auth.Rule) string {
	target := r.Resource
	if prefix, isPrefix := strings.CutSuffix(target, "*"); prefix == "" {
		target = "everything"
	} else if isPrefix {
		target = fmt.Sprintf("everything whose name begins with %q", prefix)
	}
	isGroup := strings.HasPrefix(r.Resource, auth.GroupPrefix)
	switch {
	case r.Permission == auth.Admin:
		return "do everything, including reading all messages and changing rules"
	case r.Permission == auth.Monitor:
		return "see the settings and status of everything, but no messages"
	case r.Permission == auth.Publish:
		return "publish to " + target
	case r.Permission == auth.Consume && isGroup:
		return "join and commit offsets in " + target
	case r.Permission == auth.Consume:
		return "read and acknowledge the messages of " + target
	case r.Permission == auth.Manage && !isGroup && strings.Contains(r.Resource, "/"):
		return "create, change and delete " + target + ", and with consume read its whole topic"
	case r.Permission == auth.Manage:
		return "create, change and delete " + target
	}
	return fmt.Sprintf("use Kafka's operation %q on %s", strings.TrimPrefix(r.Permission.String(), "kafka-"), target)
}
