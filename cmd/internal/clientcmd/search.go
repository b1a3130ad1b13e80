package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

type searchCmd struct {
	Flags
	formatFlag
	Topic     string   `arg:"" help:"Topic to search."`
	Text      string   `arg:"" optional:"" help:"Text that the payload contains. Case matters."`
	Key       *string  `help:"Key that a message has." env:"-"`
	Attribute []string `help:"Attribute that a message has. Repeatable." placeholder:"NAME[=VALUE]" sep:"none" env:"-"`
	Since     string   `help:"Earliest append time, such as 1h (default: the oldest message)." placeholder:"TIME" env:"-"`
	Until     string   `help:"Append time before which to stop (default: now)." placeholder:"TIME" env:"-"`
	EventTime bool     `help:"Apply --since and --until to event times, or append times without one." env:"-"`
	Partition *uint32  `help:"Partition to search (default: all)." env:"-"`
	Max       int      `help:"Maximum number of matches to print." default:"100" least:"1"`

	MaxScan cli.ByteSize `help:"Most message data to read." default:"1GiB" placeholder:"SIZE"`
}

func (c *searchCmd) query() (searchQuery, error) {
	q := searchQuery{Key: c.Key, Text: c.Text, Attributes: map[string]*string{}}
	for _, text := range c.Attribute {
		name, value, hasValue := strings.Cut(text, "=")
		if _, twice := q.Attributes[name]; twice || name == "" {
			return q, fmt.Errorf("--attribute %q must name an attribute that no other --attribute names", text)
		}
		if q.Attributes[name] = nil; hasValue {
			q.Attributes[name] = &value
		}
	}
	return q, nil
}

// parseTimeFlag returns nil for a flag that is not set.
func parseTimeFlag(std *cli.Stdio, flag, text string) (at *timestamppb.Timestamp, err error) {
	if text != "" {
		var ok bool
		if at, ok = parseTime(std, text); !ok {
			return nil, fmt.Errorf("%s %q is not a time; use a form such as 1h or \"2026-01-31 12:00\"", flag, text)
		}
	}
	return at, nil
}

// offsetsAt returns each partition's offset at a time, or without one what otherwise selects.
func (c *searchCmd) offsetsAt(ctx context.Context, cl *client.Client, at *timestamppb.Timestamp,
	otherwise func(*tapedeckv1.PartitionInfo) uint64,
) (offsets []uint64, t *tapedeckv1.GetTopicResponse, err error) {
	req := &tapedeckv1.GetTopicRequest{Topic: c.Topic, Time: at}
	if c.EventTime {
		req.Time, req.EventTime = nil, at
	}
	t, err = cl.GetTopic(ctx, req)
	for _, p := range t.GetPartitions() {
		switch {
		case c.Partition != nil && *c.Partition != p.GetPartition():
			offsets = append(offsets, 0)
		case p.GetError() != nil:
			return nil, nil, fmt.Errorf("partition %d is unavailable: %s; use --partition to search another one",
				p.GetPartition(), p.GetError().GetMessage())
		case at == nil, c.EventTime && t.GetLogAppendTime(): // the lookup would pass event times that are ahead
			offsets = append(offsets, otherwise(p))
		case p.OffsetAtTime == nil:
			return nil, nil, errors.New("the node cannot look up offsets by time; upgrade it")
		default:
			offsets = append(offsets, p.GetOffsetAtTime())
		}
	}
	return offsets, t, err
}

// scanner selects the offsets to read. With --event-time, it adds the time range to the query.
func (c *searchCmd) scanner(ctx context.Context, cl *client.Client, std *cli.Stdio, q *searchQuery,
) (*searchScanner, error) {
	since, err := parseTimeFlag(std, "--since", c.Since)
	if err != nil {
		return nil, err
	}
	until, err := parseTimeFlag(std, "--until", c.Until)
	if err != nil {
		return nil, err
	}
	if since != nil && until != nil && since.AsTime().After(until.AsTime()) {
		return nil, errors.New("--since is later than --until")
	}
	if c.EventTime && since != nil {
		q.Since = new(since.AsTime())
	}
	if c.EventTime && until != nil {
		q.Until = new(until.AsTime())
		until = nil // an earlier event time can follow at any offset
	}
	from, _, err := c.offsetsAt(ctx, cl, since, (*tapedeckv1.PartitionInfo).GetLogStart)
	if err != nil {
		return nil, err
	}
	to, topic, err := c.offsetsAt(ctx, cl, until, (*tapedeckv1.PartitionInfo).GetHighWatermark)
	if err != nil {
		return nil, err
	}
	if c.Partition != nil && int(*c.Partition) >= len(from) {
		return nil, fmt.Errorf("topic %q has no partition %d", c.Topic, *c.Partition)
	}
	s := &searchScanner{Fetch: cl.Fetch, Topic: c.Topic}
	for p := range min(len(from), len(to)) {
		s.Ranges = append(s.Ranges, searchRange{Partition: uint32(p), From: from[p], To: max(from[p], to[p]),
			Gaps: toGaps(topic.GetPartitions()[p].GetGaps())})
	}
	return s, nil
}

// Run prints the matches. A scan that its limit cuts short fails, so that it cannot pass for "no match".
func (c *searchCmd) Run(ctx context.Context, std *cli.Stdio) error {
	q, err := c.query()
	if err != nil {
		return err
	}
	return c.with(ctx, std, func(ctx context.Context, cl *client.Client, _ *printer) error {
		s, err := c.scanner(ctx, cl, std, &q)
		if err != nil {
			return err
		}
		total := s.Left()
		matches, err := c.scan(ctx, std, s, &q)
		if err != nil && s.Messages == 0 {
			return err
		}
		std.Notef("found %s in %d of %s", cli.Count(matches, "message"), s.Messages, cli.Count(total-s.Gaps, "message"))
		if s.Deleted > 0 {
			std.Notef("retention deleted %s during the search", cli.Count(s.Deleted, "message"))
		}
		rest := ""
		if at, ok := s.Resume(); ok && !c.EventTime {
			rest = ", or continue with --since " + at.UTC().Format(time.RFC3339Nano)
		}
		switch {
		case err != nil || s.Left() == 0:
			return err
		case matches >= uint64(c.Max):
			std.Notef("more messages may match; raise --max%s", rest)
			return nil
		}
		return fmt.Errorf("the search stopped after %s; raise --max-scan%s", cli.Size(s.Bytes), rest)
	})
}

func (c *searchCmd) scan(ctx context.Context, std *cli.Stdio, s *searchScanner, q *searchQuery) (uint64, error) {
	var read, matches atomic.Uint64
	total := s.Left()
	defer cli.ShowProgress(std.Err, func() string {
		return fmt.Sprintf("searched %d of %s, found %d", read.Load(), cli.Count(total, "message"), matches.Load())
	})()
	write, stop := c.messageWriter(std)
	stop() // the line above replaces its count
	for matches.Load() < uint64(c.Max) && s.Bytes < uint64(c.MaxScan) {
		m, err := s.Next(ctx)
		if m == nil {
			return matches.Load(), err
		}
		if read.Add(1); q.Matches(m) {
			if err := write(m); err != nil {
				return matches.Load(), err
			}
			matches.Add(1)
		}
	}
	return matches.Load(), nil
}
