package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/emptypb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/tail"
)

type tailCmd struct {
	Flags
	formatFlag
	Topic  string `arg:"" help:"Topic to read."`
	From   string `help:"${tail_from_help}" default:"latest" placeholder:"START" env:"-"`
	Last   uint32 `help:"Start at the newest N matching messages." placeholder:"N" env:"-"`
	Filter string `help:"Print only the messages whose attributes match this expression." placeholder:"EXPR" env:"-"`
	Max    int    `help:"Stop after this many messages." env:"-"`

	StopAtEnd bool `help:"Exit after the existing messages." env:"-"`
}

// Validate is called by the flag parser.
func (c *tailCmd) Validate() error {
	switch {
	case c.Last > 0 && c.From != "latest":
		return errors.New("pass either --last or --from")
	case c.Last > tail.MaxLast:
		return fmt.Errorf("--last %d exceeds the maximum of %d; use --from with a time instead", c.Last, tail.MaxLast)
	}
	return nil
}

// Run prints messages until it is interrupted, has enough, or stops at the end.
func (c *tailCmd) Run(ctx context.Context, std *cli.Stdio) error {
	req, err := c.request(std)
	if err != nil {
		return err
	}
	return c.with(ctx, std, func(ctx context.Context, cl *client.Client, _ *printer) error {
		reader, err := cl.Tail(ctx, req)
		if err != nil {
			return err
		}
		hasMissed := false
		reader.OnSkipped = func(partition uint32, from, to uint64) {
			noteSkipped(std, partition, from, to)
			hasMissed = hasMissed || !isDefaultStart(req.GetCursor(), partition, from)
		}
		reader.OnTrouble = func(err error) { _, _ = fmt.Fprintln(std.Err, "retrying:", err) }
		write, stop := c.messageWriter(std)
		defer stop()
		printed := 0
		for m, err := range reader.Messages(ctx) {
			if err == nil {
				err = write(m)
			} else if ctx.Err() != nil {
				err = cli.ErrInterrupted // before the end
			}
			printed++
			if err != nil || printed == c.Max {
				return err
			}
		}
		if c.StopAtEnd && hasMissed {
			return incomplete("retention deleted messages before they were read")
		}
		return nil
	})
}

// isDefaultStart reports whether an offset is the 0 at which a partition starts that --from does not name.
func isDefaultStart(cursor *tapedeckv1.TailCursor, partition uint32, offset uint64) bool {
	isNamed := func(p *tapedeckv1.TailPosition) bool { return p.GetPartition() == partition }
	return cursor != nil && offset == 0 && !slices.ContainsFunc(cursor.GetPositions(), isNamed)
}

func (c *tailCmd) request(std *cli.Stdio) (*tapedeckv1.TailRequest, error) {
	req := &tapedeckv1.TailRequest{Topic: c.Topic, Filter: c.Filter, StopAtEnd: c.StopAtEnd}
	switch {
	case c.Last > 0:
		req.Start = &tapedeckv1.TailRequest_Last{Last: c.Last}
	case c.From == "latest":
		if c.StopAtEnd {
			std.Notef("tail starts at the end; for existing messages, add --last N or --from earliest")
		}
		req.Start = &tapedeckv1.TailRequest_Latest{Latest: &emptypb.Empty{}}
	case c.From == "earliest":
		req.Start = &tapedeckv1.TailRequest_Earliest{Earliest: &emptypb.Empty{}}
	case namesTime(c.Topic, c.From):
		at, _ := parseTime(std, c.From)
		req.Start = &tapedeckv1.TailRequest_Time{Time: at}
	default:
		cursor, err := c.cursor()
		if err != nil {
			return nil, err
		}
		req.Start = &tapedeckv1.TailRequest_Cursor{Cursor: cursor}
	}
	return req, nil
}

func (c *tailCmd) cursor() (*tapedeckv1.TailCursor, error) {
	cursor := &tapedeckv1.TailCursor{}
	for text := range strings.SplitSeq(c.From, ",") {
		at, err := parsePosition(text)
		if err != nil {
			return nil, fmt.Errorf("invalid --from %q; use earliest, latest, a time (\"2026-12-24 10:00\"), "+
				"a duration before now (10m) or offsets by partition (0/17,1/5)", c.From)
		}
		if err := at.checkTopic(c.Topic); err != nil {
			return nil, err
		}
		cursor.Positions = append(cursor.Positions, &tapedeckv1.TailPosition{Partition: at.partition, Offset: at.offset})
	}
	return cursor, nil
}
