package clientcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

type pubCmd struct {
	Flags
	Topic        string            `arg:"" help:"Topic to publish to."`
	File         string            `help:"Read this file instead of standard input." placeholder:"FILE" env:"-"`
	Format       string            `help:"${input_format_help}" enum:"lines,raw,binary,jsonl" default:"lines" env:"-"`
	KeySeparator string            `help:"${key_separator_help}" placeholder:"TEXT" xor:"key"`
	Key          string            `help:"Key for every message that has none." xor:"key"`
	ID           string            `help:"${pub_id_help}" env:"-"`
	Tombstone    bool              `help:"${tombstone_help}" env:"-"`
	Partition    *uint32           `help:"Publish to this partition, regardless of the key." placeholder:"N" env:"-"`
	Attribute    map[string]string `help:"${attribute_help}" placeholder:"NAME=VALUE"`
	Compression  string            `help:"Compression: none, zstd or s2." enum:"none,zstd,s2" default:"none"`
	At           string            `help:"${pub_at_help}" placeholder:"TIME" env:"-" xor:"due"`
	Delay        *time.Duration    `help:"Schedule the messages after this delay, such as 10m or 7d." env:"-" xor:"due"`

	maxBytes       int    // of a message in the input
	partitions     uint32 // of the topic; 0 if unknown
	isCheckedFirst bool   // all input is parsed before any is published
	inputTopic     string // the topic that earlier lines have named
	lines          *lineLedger
}

// inputMessage is a message that pub has read.
type inputMessage struct {
	*client.Message
	partition *uint32 // nil: the producer chooses
	line      int     // from 1; 0 if the input has no lines
}

// published is a result in JSON.
type published struct {
	Partition uint32 `json:"partition"`
	Offset    uint64 `json:"offset"`
	Duplicate bool   `json:"duplicate,omitempty"`
}

// Run publishes each line and waits for all to be stored.
func (c *pubCmd) Run(ctx context.Context, std *cli.Stdio) error {
	if err := c.resolveSeparator(); err != nil {
		return err
	}
	if c.Tombstone && (c.KeySeparator != "" || c.Format == "jsonl" || c.Key != "" && c.File != "") {
		return errors.New("--tombstone takes either --key or an input of keys, without --key-separator; " +
			`in --format jsonl, write "tombstone":true`)
	}
	if c.ID != "" && c.Format == "jsonl" {
		return errors.New(`--id cannot be combined with --format jsonl; write "id" in each line`)
	}
	c.lines = &lineLedger{}
	err := c.with(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		if err := c.partitionIsThere(ctx, cl); err != nil {
			return err
		}
		if c.At != "" || c.Delay != nil {
			return c.schedule(ctx, cl, p)
		}
		packed := map[string]client.Compression{"none": client.NoCompression, "zstd": client.Zstd, "s2": client.S2}
		delivery := max(c.Timeout, model.MaxLeaderWait)
		ready, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		producer, err := cl.NewProducer(ready, c.Topic, client.WithCompression(packed[c.Compression]),
			client.WithDeliveryTimeout(delivery), client.WithPendingLimits(c.quotaBuffer(ready, cl, delivery), 0))
		if err != nil {
			return err
		}
		t := &tally{p: p, window: newReadAhead(delivery / 4)}
		if c.File != "" && c.File != "-" || !cli.IsTerminal(std.In) {
			defer cli.ShowProgress(std.Err, func() string { return cli.Count(t.stored(), "message") + " published" })()
		}
		err = cli.Interruptible(ctx, func() error { return c.publishLines(ctx, std.In, producer, t) })
		// What was read is stored, even if no more is to be. What cannot be stored says why
		// after the delivery timeout, so that is waited for.
		rest, cancel := context.WithTimeout(context.WithoutCancel(ctx), delivery+time.Second)
		defer cancel()
		err = errors.Join(err, producer.Close(rest), t.first())
		if t.first() != nil && delivery > c.Timeout {
			err = fmt.Errorf("%w; delivery is retried for %v even if --timeout is shorter", err, delivery)
		}
		if err != nil {
			return fmt.Errorf("%s published, then: %w", cli.Count(t.stored(), "message"), err)
		}
		if p.json {
			return nil
		}
		return p.value(nil, "published %s to %s%s", cli.Count(t.stored(), "message"), c.Topic, t.duplicateNote())
	})
	return c.lines.finish(err)
}

// partitionIsThere checks the partition asked for, if one is, before anything is read. It notes the
// partition count for lines that name their own.
func (c *pubCmd) partitionIsThere(ctx context.Context, cl *client.Client) error {
	if c.Partition == nil && c.Format != "jsonl" {
		return nil
	}
	t, err := topicOf(ctx, cl, c.Topic)
	c.partitions = t.GetPartitions()
	if err == nil && t != nil && c.Partition != nil && *c.Partition >= t.GetPartitions() {
		err = fmt.Errorf("--partition %d is out of range; the partition count of topic %q is %d",
			*c.Partition, c.Topic, t.GetPartitions())
	}
	return err
}

// tally counts what was stored and keeps the first error.
type tally struct {
	p          *printer
	window     *readAhead
	mu         sync.Mutex
	count      int
	duplicates int // among the messages with an ID
	err        error
}

func (t *tally) note(r client.Result, err error, hasID bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.count++
		if hasID && r.Duplicate {
			t.duplicates++
		}
		if t.p.json {
			err = t.p.value(published{r.Partition, r.Offset, r.Duplicate}, "")
		}
	}
	if t.err == nil {
		t.err = err
	}
}

func (t *tally) duplicateNote() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.duplicates == 0 {
		return ""
	}
	return fmt.Sprintf(" (%d already stored under the same ID)", t.duplicates)
}

// first is the first error.
func (t *tally) first() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

func (t *tally) stored() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.count
}

// splitLines is bufio.ScanLines that leaves a carriage return where it is: it may be a
// payload's last byte.
func splitLines(data []byte, atEnd bool) (advance int, token []byte, err error) {
	if i := bytes.IndexByte(data, '\n'); i >= 0 {
		return i + 1, data[:i], nil
	}
	if atEnd && len(data) > 0 {
		return len(data), data, nil
	}
	return 0, nil, nil
}

func (c *pubCmd) publishLines(ctx context.Context, in io.Reader, producer *client.Producer, t *tally) error {
	c.maxBytes = max(producer.MaxMessageBytes(), model.MaxMessageBytes)
	err := c.readInput(in, func(m inputMessage) error {
		size := len(m.Payload) + len(m.Key) + batch.Overhead
		t.window.acquire(size)
		began := time.Now()
		done := func(r client.Result, err error) {
			if err == nil {
				c.lines.stored(m.line)
			}
			t.note(r, err, m.ID != "")
			t.window.release(size, time.Since(began))
		}
		if t.first() != nil {
			return errStopReading
		}
		c.lines.begin(m.line)
		if m.partition != nil {
			return producer.PublishTo(ctx, *m.partition, m.Message, done)
		}
		return producer.PublishAsync(ctx, m.Message, done)
	})
	if errors.Is(err, errStopReading) {
		return nil // the caller reports t.first()
	}
	return err
}

var errStopReading = errors.New("an earlier message failed")
