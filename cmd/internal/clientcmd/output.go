package clientcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/errtext"
)

// printer writes a command's result: tables and sentences for people, or JSON,
// one value per line.
type printer struct {
	out  io.Writer
	json bool
	std  *cli.Stdio // for notes and warnings
}

func newPrinter(std *cli.Stdio, asJSON bool) *printer { return &printer{std.Out, asJSON, std} }

// proto prints an answer as the API's JSON, or calls text.
func (p *printer) proto(m proto.Message, text func() error) error {
	if !p.json {
		return text()
	}
	raw, err := apiJSON(m)
	if err != nil {
		return err
	}
	return cli.WriteJSON(p.out, raw)
}

func apiJSON(m proto.Message) (json.RawMessage, error) {
	raw, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode the response: %w", err)
	}
	return raw, nil
}

// value prints a value as JSON, or a sentence.
func (p *printer) value(v any, format string, args ...any) error {
	if !p.json {
		_, err := fmt.Fprintf(p.out, format+"\n", args...)
		return err
	}
	if m, ok := v.(proto.Message); ok {
		return p.proto(m, nil)
	}
	return cli.WriteJSON(p.out, v)
}

// table prints rows under a head, in columns.
func (p *printer) table(head string, rows [][]any) error {
	w := tabwriter.NewWriter(p.out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, strings.ReplaceAll(head, " ", "\t"))
	for _, row := range rows {
		for i, cell := range row {
			if i > 0 {
				fmt.Fprint(w, "\t")
			}
			fmt.Fprint(w, cmp.Or(cellText(cell), "-"))
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}

// facts prints names and values, one per line.
func (p *printer) facts(pairs ...any) {
	w := tabwriter.NewWriter(p.out, 0, 8, 2, ' ', 0)
	for i := 0; i+1 < len(pairs); i += 2 {
		if text := cellText(pairs[i+1]); text != "" {
			fmt.Fprintf(w, "%v\t%s\n", pairs[i], text)
		}
	}
	_ = w.Flush() // out's error shows at the next write
}

// message prints a message: partition/offset, key and payload in columns.
func (p *printer) message(m *client.Message) error {
	payload := readable(m.Payload)
	if m.Tombstone {
		payload = "(tombstone)"
	}
	return p.value(cli.LineOf(m), "%d/%d\t%s\t%s", m.Partition, m.Offset, readable(m.Key), payload)
}

// cellText is readable and without what would end a column.
func cellText(cell any) string {
	text := fmt.Sprint(cell)
	if strings.Contains(text, "\t") {
		return strconv.Quote(text)
	}
	return readable([]byte(text))
}

// readable keeps what is not text from disturbing a terminal. Some take U+0080 to U+009F
// for the beginnings of commands, too.
func readable(b []byte) string {
	if !utf8.Valid(b) || bytes.ContainsFunc(b, func(r rune) bool { return errtext.IsControl(r) && r != '\t' }) {
		return fmt.Sprintf("%q", b)
	}
	return string(b)
}

// ago is a duration for people, written as flags take it: 7d, 6d23h, 1h, 1m30s,
// 250ms. Absent is empty.
func ago(d *durationpb.Duration) string {
	if d == nil {
		return ""
	}
	const day = 24 * time.Hour
	v := d.AsDuration()
	switch {
	case v > cli.MaxDuration:
		return exactDuration(d)
	case v >= day:
		v = v.Round(time.Hour)
	case v > time.Minute:
		v = v.Round(time.Second)
	default:
		v = v.Round(time.Millisecond)
	}
	return cli.FormatDuration(v)
}

func moment(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().Local().Format(time.DateTime)
}
