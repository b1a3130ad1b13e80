package clientcmd

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

// settingsUpdate is embedded in the update commands. Their pointer flags are the settings,
// and nil leaves a setting unchanged.
type settingsUpdate struct {
	requested []string // names of the settings to change
}

// AfterApply discards the settings from the environment and the configuration file if the
// command line names any. Those values are usually meant as defaults for create.
func (u *settingsUpdate) AfterApply(ctx *kong.Context) error {
	flags := slices.DeleteFunc(ctx.Flags(), func(f *kong.Flag) bool {
		return f.Target.Kind() != reflect.Pointer || f.Target.IsNil()
	})
	named := func(f *kong.Flag) bool { return onCommandLine(ctx, f.Name) }
	for _, f := range flags {
		// A default replication factor or cleanup policy would delete data, so it never applies.
		if named(f) || !slices.ContainsFunc(flags, named) && f.Name != "replicas" && f.Name != "cleanup" {
			u.requested = append(u.requested, f.Name)
		} else {
			f.Target.SetZero()
		}
	}
	return nil
}

func onCommandLine(ctx *kong.Context, flag string) bool {
	return slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool {
		return p.Flag != nil && p.Flag.Name == flag && !p.Resolved
	})
}

// setting is a flag name and the stored value, formatted without rounding.
type setting struct{ name, value string }

// partlyHidden names the settings that can change although their text stays the same.
var partlyHidden = []string{"push-url", "push-secret-file"}

// apply runs update and prints the settings as read before and after it. The request alone
// does not determine them: the server substitutes defaults and clears dependent settings.
func (u *settingsUpdate) apply(std *cli.Stdio, p *printer, subject string, read func() ([]setting, error),
	update func() (proto.Message, error)) error {
	before, err := read()
	if err != nil {
		return err
	}
	resp, err := update()
	if err != nil {
		return err
	}
	after, err := read()
	if err != nil {
		std.Notef("the update succeeded, but the new settings cannot be read: %v", err)
		after = nil
	}
	err = p.proto(resp, func() error {
		hidden := slices.ContainsFunc(partlyHidden, func(name string) bool { return slices.Contains(u.requested, name) })
		if slices.Equal(before, after) && !hidden {
			return p.value(nil, "%s: nothing changed", subject)
		}
		return p.value(nil, "%s changed", subject)
	})
	for i, s := range after {
		if s == before[i] && slices.Contains(u.requested, s.name) && slices.Contains(partlyHidden, s.name) {
			std.Notef("  %s: %s", s.name, s.value)
		} else if s != before[i] || slices.Contains(u.requested, s.name) {
			std.Notef("  %s: %s", s.name, transition(before[i].value, s.value))
		}
	}
	return err
}

func transition(before, after string) string {
	if before == after {
		return after + " (unchanged)"
	}
	return before + " -> " + after
}

func topicSettings(ctx context.Context, cl *client.Client, name string) ([]setting, error) {
	t, err := topicOf(ctx, cl, name)
	local := "default"
	if d := t.GetLocalRetentionTime(); d.AsDuration() > 0 {
		local = exactDuration(d)
	}
	return append([]setting{
		{"partitions", fmt.Sprint(t.GetPartitions())},
		{"replicas", fmt.Sprint(t.GetReplicas())},
		{"retention", exactDuration(t.GetRetentionTime())},
		{"local-retention", local},
		{"retention-bytes", orNone(t.GetRetentionBytes(), exactSize)},
		{"max-message-bytes", exactSize(uint64(cmp.Or(t.GetMaxMessageBytes(), model.MaxMessageBytes)))},
		{"id-window", exactDuration(t.GetIdWindow())},
	}, cleanupSettings(cleanupOf(t.GetCleanup()))...), err
}

func subscriptionSettings(ctx context.Context, cl *client.Client, ref string) ([]setting, error) {
	topic, name, _ := strings.Cut(ref, "/")
	all, err := cl.ListSubscriptions(ctx, topic)
	var s *tapedeckv1.Subscription
	if i := slices.IndexFunc(all, func(s *tapedeckv1.Subscription) bool { return s.GetName() == name }); i >= 0 {
		s = all[i]
	}
	memberLimit := "default"
	if n := s.GetMaxInFlightPerMember(); n > 0 {
		memberLimit = fmt.Sprint(n)
	}
	return append([]setting{
		{"ack-deadline", exactDuration(s.GetAckDeadline())},
		{"session-timeout", exactDuration(s.GetSessionTimeout())},
		{"filter", cmp.Or(cellText(s.GetFilter()), "none")},
		{"max-attempts", attempts(s.GetMaxDeliveryAttempts())},
		{"dead-letter-topic", orNone(s.GetDeadLetterTopic(), strconv.Quote)},
		{"min-backoff", exactDuration(s.GetMinBackoff())},
		{"max-backoff", exactDuration(s.GetMaxBackoff())},
		{"member-limit", memberLimit},
		{"limit", orNone(int(s.GetMaxInFlight()), strconv.Itoa)},
		{"expire", orNone(s.GetExpireWhenUnusedIn().AsDuration(), cli.FormatDuration)},
		{"circuit-breaker", onOrOff(s.GetCircuitBreaker())},
		{"stuck-after", stuckAfterText(s.GetStuckAfter())},
		{"max-backlog-wait", cmp.Or(backlogWaitText(s.GetMaxBacklogWait()), "none")},
		{"pubsub-name", cmp.Or(s.GetAlias(), "none")},
		{"share-group", orNone(s.GetDeclaredShareGroup(), strconv.Quote)},
	}, pushSettings(s.GetPush())...), err
}

func orNone[T comparable](v T, format func(T) string) string {
	if v == *new(T) {
		return "none"
	}
	return format(v)
}

// exactDuration formats a setting. Anything longer than a flag accepts is
// model.RetentionForever, or the part of it that remains for a message.
func exactDuration(d *durationpb.Duration) string {
	if d.AsDuration() > cli.MaxDuration {
		return "forever"
	}
	return cli.FormatDuration(d.AsDuration())
}

func exactSize(n uint64) string {
	if parsed, err := cli.ParseSize(cli.Size(n)); err == nil && parsed == n {
		return cli.Size(n)
	}
	return fmt.Sprintf("%s (%d bytes)", cli.Size(n), n)
}
