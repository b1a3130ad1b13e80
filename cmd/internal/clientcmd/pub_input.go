package clientcmd

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// jsonExpansion bounds a JSON line relative to its message: a control character is escaped as six bytes.
const jsonExpansion = 7

func (c *pubCmd) maxLineBytes() int { return c.maxBytes + model.MaxKeyBytes }

func (c *pubCmd) tooLarge() error {
	return fmt.Errorf("the input exceeds the maximum message size of %d bytes", c.maxBytes)
}

// resolveSeparator validates --key-separator and expands escapes such as \t in it.
func (c *pubCmd) resolveSeparator() error {
	if c.KeySeparator != "" && c.Format != "lines" && c.Format != "raw" {
		return errors.New("--key-separator requires --format lines or raw")
	}
	if expanded, err := strconv.Unquote(`"` + c.KeySeparator + `"`); err == nil {
		c.KeySeparator = expanded
	}
	return nil
}

// readInput calls emit for each message of --file or stdin. A regular file is parsed once
// beforehand, so that a format error does not leave it half published.
func (c *pubCmd) readInput(stdin io.Reader, emit func(inputMessage) error) error {
	if c.Tombstone && c.Key != "" {
		m := c.newMessage(0, nil)
		m.Tombstone = true
		return emit(m)
	}
	if c.File == "" || c.File == "-" {
		return c.readStream(c.lines.watch(stdin, c.Format), emit)
	}
	f, err := os.Open(c.File)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return c.readStream(c.lines.watch(f, c.Format), emit)
	}
	return c.readTwice(f, c.File, emit)
}

// readTwice parses a file from its start before it emits any message.
func (c *pubCmd) readTwice(f *os.File, name string, emit func(inputMessage) error) error {
	c.isCheckedFirst = true
	if err := c.readMessages(f, func(inputMessage) error { return nil }); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return c.readMessages(f, emit)
}

func (c *pubCmd) readMessages(in io.Reader, emit func(inputMessage) error) error {
	if c.Tombstone {
		emit = asTombstones(emit)
	}
	if c.ID != "" {
		emit = onlyOne(emit)
	}
	switch c.Format {
	case "binary":
		payload, err := io.ReadAll(io.LimitReader(in, int64(c.maxBytes)+1))
		if err != nil {
			return err
		}
		if len(payload) > c.maxBytes {
			return c.tooLarge()
		}
		return emit(c.newMessage(0, payload))
	case "raw":
		return c.eachLine(in, c.maxLineBytes(), splitLines, func(number int, line []byte) error {
			return c.emitLine(number, line, emit)
		})
	case "jsonl":
		return c.eachTextLine(in, jsonExpansion*c.maxLineBytes(), func(number int, line []byte) error {
			if len(bytes.TrimSpace(line)) == 0 {
				return nil
			}
			m, err := c.parseJSON(number, line)
			if err != nil {
				return err
			}
			return emit(m)
		})
	}
	err := c.readLines(in, emit)
	if errors.Is(err, cli.ErrEncoding) {
		return fmt.Errorf("%w (--format raw and --format binary publish bytes unchanged)", err)
	}
	return err
}

// onlyOne refuses a second message, which would be dropped for having the ID of the first.
func onlyOne(emit func(inputMessage) error) func(inputMessage) error {
	isFirst := true
	return func(m inputMessage) error {
		if !isFirst {
			return errors.New(`--id is for one message; for several, use --format jsonl with an "id" in each line`)
		}
		isFirst = false
		return emit(m)
	}
}

// asTombstones takes each payload as a key to delete.
func asTombstones(emit func(inputMessage) error) func(inputMessage) error {
	return func(m inputMessage) error {
		if len(m.Payload) == 0 {
			return errors.New("--tombstone needs a key, but the line is empty")
		}
		m.Key, m.Payload, m.Tombstone = m.Payload, nil, true
		return emit(m)
	}
}

// readLines implements --format lines. Empty lines are held back until text follows, which
// drops those at the end of a file. Input without any text is published as it is, so that
// `echo | tapedeck pub` sends an empty message.
func (c *pubCmd) readLines(in io.Reader, emit func(inputMessage) error) error {
	empty, sawText := 0, false
	lastEmpty := 0 // the number of the last line that is held back
	flush := func() (err error) {
		for ; empty > 0 && err == nil; empty-- {
			err = emit(c.newMessage(lastEmpty-empty+1, nil))
		}
		return err
	}
	err := c.eachTextLine(in, c.maxLineBytes(), func(number int, line []byte) error {
		switch {
		case c.KeySeparator != "" && len(bytes.TrimSpace(line)) == 0 && !bytes.Contains(line, []byte(c.KeySeparator)):
			return nil
		case len(line) == 0:
			empty++
			lastEmpty = number
			return nil
		}
		sawText = true
		if err := flush(); err != nil {
			return err
		}
		return c.emitLine(number, line, emit)
	})
	if err != nil || sawText {
		return err
	}
	return flush()
}

// eachLine calls do with each line and its number. A line has at most limit bytes, lacks its LF, and is
// valid only during the call.
func (c *pubCmd) eachLine(in io.Reader, limit int, split bufio.SplitFunc, do func(int, []byte) error) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, 64<<10), limit)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		return split(data, atEOF && lines.Err() == nil) // a read error does not complete a line
	})
	n := 1
	for ; lines.Scan(); n++ {
		if err := do(n, lines.Bytes()); err != nil {
			return fmt.Errorf("line %d: %w", n, err)
		}
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return fmt.Errorf("line %d: %w", n, c.tooLarge())
	case err != nil:
		return fmt.Errorf("line %d: %w", n, err)
	}
	return nil
}

// eachTextLine is eachLine for text. Any line can start with a byte order mark, because
// files are often concatenated.
func (c *pubCmd) eachTextLine(in io.Reader, limit int, do func(number int, line []byte) error) error {
	in, err := cli.DecodeText(in)
	if err != nil {
		return err
	}
	first := true
	split := func(data []byte, atEOF bool) (int, []byte, error) {
		if first && (atEOF || len(data) >= limit) && !bytes.ContainsRune(data, '\n') &&
			bytes.ContainsRune(bytes.TrimRight(data, "\r"), '\r') {
			return 0, nil, fmt.Errorf(`%w: its lines end in CR only; convert it with tr '\r' '\n'`, cli.ErrEncoding)
		}
		advance, line, err := splitLines(data, atEOF)
		first = first && advance == 0
		return advance, line, err
	}
	return c.eachLine(in, limit, split, func(number int, line []byte) error {
		return do(number, bytes.TrimRight(bytes.TrimPrefix(line, []byte(cli.BOM)), "\r"))
	})
}

// newMessage returns a message with the key, attributes and partition of the flags.
func (c *pubCmd) newMessage(line int, payload []byte) inputMessage {
	m := &client.Message{Key: []byte(c.Key), Payload: payload, Attributes: c.Attribute, ID: c.ID}
	return inputMessage{Message: m, partition: c.Partition, line: line}
}

func (c *pubCmd) emitLine(number int, line []byte, emit func(inputMessage) error) error {
	m := c.newMessage(number, bytes.Clone(line))
	if c.KeySeparator != "" {
		var found bool
		if m.Key, m.Payload, found = bytes.Cut(m.Payload, []byte(c.KeySeparator)); !found {
			return fmt.Errorf("no %q; with --key-separator each line is a key, the separator and a payload", c.KeySeparator)
		}
	}
	return emit(m)
}

// parseJSON is the inverse of lineOf. The offset and the times that the broker assigns are ignored.
func (c *pubCmd) parseJSON(number int, line []byte) (inputMessage, error) {
	var none inputMessage
	var l struct {
		cli.MessageLine
		EventTime       string `json:"eventTime"`
		AppendTime      string `json:"appendTime"` // it is not published, so any form will do
		Redrive         string `json:"redrive"`
		Topic           string `json:"topic"`
		PartitionChosen bool   `json:"partitionChosen"`
		// These hide the fields of MessageLine, in which a missing number is 0.
		Partition *uint32 `json:"partition"`
		Offset    *uint64 `json:"offset"`
	}
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&l)
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("%s cannot be a JSON %s", cmp.Or(strings.TrimPrefix(e.Field, "messageLine."), "a line"), e.Value)
	}
	switch {
	case !utf8.Valid(line):
		return none, errors.New("invalid UTF-8; use keyBase64 and payloadBase64 for binary data")
	case err != nil:
		return none, fmt.Errorf(`%s; expected one object per line, such as {"key":"k","payload":"text",`+
			`"attributes":{"name":"value"}} (--format lines publishes any line as a payload)`,
			strings.TrimPrefix(err.Error(), "json: "))
	case len(bytes.TrimSpace(line[decoder.InputOffset():])) > 0:
		return none, errors.New("unexpected text after the JSON object")
	case !jsontext.Value(line).IsValid(): // the decoder has dropped or replaced something
		return none, errors.New(`a name is repeated, or a \u escape is half of a surrogate pair`)
	case l.Tombstone && len(cli.BytesOf(l.Payload, nil))+len(l.PayloadBase64) > 0:
		return none, errors.New("a tombstone cannot have a payload")
	case !l.Tombstone && (l.Payload == nil) == (l.PayloadBase64 == nil):
		return none, errors.New("exactly one of payload and payloadBase64 is required")
	case l.Key != nil && l.KeyBase64 != nil:
		return none, errors.New("key and keyBase64 cannot be combined")
	}
	m := c.newMessage(number, cli.BytesOf(l.Payload, l.PayloadBase64))
	m.Tombstone = l.Tombstone
	if key := cli.BytesOf(l.Key, l.KeyBase64); len(key) > 0 {
		m.Key = key
	}
	if len(l.Attributes) > 0 {
		m.Attributes = map[string]string{}
		maps.Copy(m.Attributes, c.Attribute)
		maps.Copy(m.Attributes, l.Attributes)
	}
	// A line with an offset describes a stored message. Its topic can hold an ID twice, and the copy must lose neither.
	if isCopy := l.Offset != nil; isCopy && l.ID != "" {
		attributes := map[string]string{}
		maps.Copy(attributes, m.Attributes)
		attributes[batch.IDAttribute] = l.ID
		m.Attributes = attributes
	} else {
		m.ID = l.ID
	}
	if err := c.checkTopic(l.Topic); err != nil {
		return none, err
	}
	origin := &lineOrigin{Topic: l.Topic, Partition: l.Partition, Offset: l.Offset, PartitionChosen: l.PartitionChosen}
	if m.partition, err = c.partitionOf(origin, len(m.Key) > 0); err != nil {
		return none, err
	}
	if l.EventTime != "" {
		m.EventTime, err = parseEventTime(l.EventTime)
	}
	return m, err
}

// parseEventTime accepts only times that do not depend on the local clock or zone.
func parseEventTime(text string) (time.Time, error) {
	t, ok := cli.ParseTime(text, time.Time{})
	elsewhere, _ := cli.ParseTime(text, time.Unix(0, 0).In(time.FixedZone("", 1)))
	switch {
	case !ok || !t.Equal(elsewhere):
		return t, fmt.Errorf("invalid eventTime %q; use a time with a zone, such as 2026-12-24T10:00:00Z", text)
	case !time.Unix(0, t.UnixNano()).Equal(t):
		return t, errors.New("eventTime must be between the years 1678 and 2261")
	}
	return t, nil
}

const (
	minReadAhead = 256 << 10
	maxReadAhead = 64 << 20
)

// readAhead limits the bytes that pub has read and that are not stored yet. The delivery timeout
// includes a message's time in the queue, so a long queue would fail on a slow link. The limit grows
// while messages are stored within target, and shrinks otherwise.
type readAhead struct {
	target time.Duration

	mu      sync.Mutex
	freed   sync.Cond
	pending int
	limit   int
}

func newReadAhead(target time.Duration) *readAhead {
	w := &readAhead{target: target, limit: minReadAhead}
	w.freed.L = &w.mu
	return w
}

// acquire waits until there is room. A message of any size fits while the limit is not reached.
func (w *readAhead) acquire(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.pending >= w.limit {
		w.freed.Wait()
	}
	w.pending += bytes
}

// release takes the result of a message that was published took ago.
func (w *readAhead) release(bytes int, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending -= bytes
	if took > w.target {
		bytes = -bytes
	}
	w.limit = min(max(w.limit+bytes, minReadAhead), maxReadAhead)
	w.freed.Signal()
}
