package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

type dlqRedriveCmd struct {
	Flags
	Topic      string        `arg:"" help:"Dead-letter topic."`
	At         []string      `arg:"" optional:"" name:"partition/offset" help:"${dlq_redrive_at_help}"`
	To         string        `help:"${redrive_to_help}" placeholder:"TOPIC" xor:"target"`
	OnlyFailed *bool         `help:"States the default." hidden:"" xor:"target"`
	Max        int           `help:"Stop after this many messages (0: all current messages)."`
	DryRun     bool          `help:"Show where the messages would go, and change nothing."`
	Wait       time.Duration `help:"Keep retrying for this long when the cluster is unavailable." default:"5s" least:"1ms"`
}

// run has the broker redrive the topic. Letters that cannot be republished are named at the end.
func (c *dlqRedriveCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	if c.OnlyFailed != nil && !*c.OnlyFailed {
		return errors.New("--only-failed cannot be turned off; to publish to every subscription, name the topic with --to")
	}
	if err := checkNotSource(ctx, cl, c.Topic); err != nil {
		return err
	}
	positions, err := letterPositions(ctx, cl, c.Topic, c.At)
	if err != nil {
		return err
	}
	report := &redriveReport{skipped: map[string]*skippedLetters{}, targets: map[string]uint64{}, progressed: time.Now()}
	if positions == nil {
		report.skippedBelow = map[uint32]uint64{}
	}
	r := client.RedriveRequest{Topic: c.Topic, To: c.To, Positions: positions, Max: c.Max, DryRun: c.DryRun,
		OnProgress: report.add}
	if c.DryRun {
		return previewRedrive(ctx, cl, p, r, report)
	}
	stop := cli.ShowProgress(p.std.Err, func() string { return cli.Count(report.sent.Load(), "message") + " republished" })
	err = c.resume(ctx, cl, r, report)
	stop()
	warn(p.std, report.warnings)
	lost := warnOfLostLetters(ctx, cl, p.std, c.Topic)
	sent := cli.Count(report.sent.Load(), "message")
	if err != nil {
		err = fmt.Errorf("%s republished, then: %w", sent, err)
	}
	if err = errors.Join(err, report.skippedError(c.Topic)); err != nil {
		return err
	}
	counts := map[string]uint64{"redriven": report.sent.Load()}
	if lost > 0 {
		counts["lost"] = lost
	}
	return p.value(counts, "sent %s back", sent)
}

// previewRedrive prints the outcome of a dry run. Unlike a redrive, it succeeds although letters would be skipped.
func previewRedrive(ctx context.Context, cl *client.Client, p *printer, r client.RedriveRequest,
	report *redriveReport,
) error {
	if _, err := cl.Redrive(ctx, r); err != nil {
		return err
	}
	warn(p.std, report.warnings)
	lost := warnOfLostLetters(ctx, cl, p.std, r.Topic)
	var text strings.Builder
	fmt.Fprintf(&text, "would send %s back", cli.Count(report.sent.Load(), "message"))
	for _, target := range slices.Sorted(maps.Keys(report.targets)) {
		receivers := "every subscription of"
		if r.To == "" {
			receivers = "subscription"
		}
		fmt.Fprintf(&text, "\n  %d to %s %s", report.targets[target], receivers, target)
	}
	if report.count > 0 {
		fmt.Fprintf(&text, "\nwould skip %d:%s", report.count, report.skippedText())
	}
	return p.value(map[string]any{"dry_run": true, "redriven": report.sent.Load(), "skipped": report.count,
		"targets": report.targets, "lost": lost}, "%s", text.String())
}

// resume repeats a redrive after transient errors, as long as that cannot exceed --max or repeat a named message.
func (c *dlqRedriveCmd) resume(ctx context.Context, cl *client.Client, r client.RedriveRequest, report *redriveReport,
) error {
	for {
		result, err := cl.Redrive(ctx, r)
		e, failed := errors.AsType[*client.Error](err)
		if !failed || !e.Retryable() || e.Maybe && (r.Max > 0 || r.Positions != nil) ||
			time.Since(report.progressed) >= c.Wait {
			return err
		}
		done := result.Redriven + result.Skipped
		if r.Max = max(r.Max-result.Redriven, 0); r.Positions != nil {
			r.Positions = r.Positions[done:]
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

// redriveReport sums up the responses of a redrive.
type redriveReport struct {
	sent       atomic.Uint64
	progressed time.Time
	count      int                        // of skipped letters
	skipped    map[string]*skippedLetters // by reason
	targets    map[string]uint64
	warnings   []string // without repeats
	// skippedBelow is, by partition, the offset after the last skipped letter. It is nil for named letters.
	skippedBelow map[uint32]uint64
}

type skippedLetters struct {
	count  int
	places []string // of the first ones
}

// maxListed bounds the reasons in a report, and the positions for each.
const maxListed = 10

func (r *redriveReport) add(resp *tapedeckv1.RedriveResponse) {
	r.sent.Add(uint64(resp.GetRedriven()))
	if resp.GetRedriven() > 0 {
		r.progressed = time.Now()
	}
	for target, count := range resp.GetTargets() {
		r.targets[target] += uint64(count)
	}
	for _, warning := range resp.GetWarnings() {
		if !slices.Contains(r.warnings, warning) {
			r.warnings = append(r.warnings, warning)
		}
	}
	for _, letter := range resp.GetSkipped() {
		if r.skippedBelow != nil {
			// A resumed redrive skips the same letters again. That is no progress, or --wait would never end.
			if letter.GetOffset() < r.skippedBelow[letter.GetPartition()] {
				continue
			}
			r.skippedBelow[letter.GetPartition()] = letter.GetOffset() + 1
		}
		r.count++
		r.progressed = time.Now()
		reason := letter.GetReason()
		if r.skipped[reason] == nil && len(r.skipped) >= maxListed {
			reason = "other reasons"
		}
		if r.skipped[reason] == nil {
			r.skipped[reason] = &skippedLetters{}
		}
		s := r.skipped[reason]
		if s.count++; s.count <= maxListed {
			s.places = append(s.places, fmt.Sprintf("%d/%d", letter.GetPartition(), letter.GetOffset()))
		}
	}
}

// skippedText has a line for each reason.
func (r *redriveReport) skippedText() string {
	var text strings.Builder
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		s := r.skipped[reason]
		fmt.Fprintf(&text, "\n  %s: %s", reason, strings.Join(s.places, " "))
		if more := s.count - len(s.places); more > 0 {
			fmt.Fprintf(&text, " and %d more", more)
		}
	}
	return text.String()
}

func (r *redriveReport) skippedError(topic string) error {
	if r.count == 0 {
		return nil
	}
	advice := "they still wait; fix the cause or choose a topic with --to and redrive again, or run: tapedeck dlq dismiss"
	if isNamed := r.skippedBelow == nil; isNamed {
		advice = "fix the cause or choose a topic with --to, then run: tapedeck dlq redrive"
	}
	return fmt.Errorf("%s republished, %d skipped and left in %s:%s\n  %s %s PARTITION/OFFSET",
		cli.Count(r.sent.Load(), "message"), r.count, topic, r.skippedText(), advice, topic)
}
