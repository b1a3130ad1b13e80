package clientcmd

import (
	"context"
	"fmt"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// expiringFrom is the threshold of the alert TapedeckDeadLettersExpiring.
const expiringFrom = 0.5

// deadLetterFacts describes a subscription's dead letters.
func deadLetterFacts(s *tapedeckv1.GetSubscriptionResponse) []any {
	b := s.GetDeadLetterBacklog()
	if s.GetDeadLetterTopic() == "" {
		return nil
	}
	if b == nil {
		return []any{"waiting letters", "unknown"}
	}
	waiting := backlogBound(b, b.GetWaiting()) + fmt.Sprint(b.GetWaiting())
	if b.GetRetentionUsed() >= expiringFrom {
		waiting += "; " + expiryText(b)
	}
	if b.GetConsumer() != "" {
		waiting += ", apart from the backlog of " + b.GetConsumer()
	}
	return []any{"waiting letters", waiting, "lost letters", lossText(b)}
}

func backlogBound(b *tapedeckv1.DeadLetterBacklog, count uint64) string {
	if b.GetAtMost() && count > 0 {
		return "at most "
	}
	return ""
}

func expiryText(b *tapedeckv1.DeadLetterBacklog) string {
	return fmt.Sprintf("the oldest waiting dead letter has used %.0f%% of the topic's retention", 100*b.GetRetentionUsed())
}

// lossText is empty without a loss.
func lossText(b *tapedeckv1.DeadLetterBacklog) string {
	if b.GetLost() == 0 {
		return ""
	}
	return fmt.Sprintf("retention has deleted %s%s, most recently at %s", backlogBound(b, b.GetLost()),
		cli.Count(b.GetLost(), "waiting dead letter"), moment(b.GetLastLossTime()))
}

// warnOfLostLetters prints a topic's past and coming losses, and returns the number of the past ones.
func warnOfLostLetters(ctx context.Context, cl *client.Client, std *cli.Stdio, topic string) uint64 {
	// An error leaves the state empty: the command has done its work.
	state, _ := cl.GetRedriveState(ctx, &tapedeckv1.GetRedriveStateRequest{Topic: topic})
	b := state.GetBacklog()
	if b.GetLost() > 0 {
		warn(std, []string{lossText(b)})
	}
	if b.GetRetentionUsed() >= expiringFrom {
		warn(std, []string{expiryText(b)})
	}
	return b.GetLost()
}

func warnOfUncountedLetters(std *cli.Stdio, topic string, waiting uint64) {
	if waiting > 0 {
		warn(std, []string{fmt.Sprintf("%s has %s, but is no subscription's dead-letter topic, so retention deletes them "+
			"without an alert; see tapedeck dlq list %[1]s", topic, cli.Count(waiting, "waiting dead letter"))})
	}
}

// watchLetters precedes a change of a topic or of one of its subscriptions, which ref names. The result follows the
// change, and warns if waiting letters are no longer counted. Both ignore errors, which the change reports by itself.
func watchLetters(ctx context.Context, cl *client.Client, std *cli.Stdio, ref string) (warnIfUncounted func()) {
	source, _, _ := strings.Cut(ref, "/")
	topics := deadLetterTopicsOf(ctx, cl, source)
	return func() {
		for _, topic := range topics {
			t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
			if err != nil || len(t.GetDeadLetterSources()) > 0 {
				continue
			}
			state, _ := cl.GetRedriveState(ctx, &tapedeckv1.GetRedriveStateRequest{Topic: topic})
			warnOfUncountedLetters(std, topic, state.GetWaiting())
		}
	}
}
