package checker

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Limits of a history file.
const (
	MaxLineBytes = 16 << 20
	MaxOps       = 1 << 28
)

// messagesPerLine cuts final logs into lines that stay far below MaxLineBytes.
const messagesPerLine = 1000

// line is one line of a file: an operation, or a piece of the final state.
type line struct {
	Op
	Log     *FinalLog          `json:"log,omitempty"`
	Cursors *FinalSubscription `json:"cursors,omitempty"`
	Drained *bool              `json:"drained,omitempty"`
	Fault   *Annotation        `json:"fault,omitempty"`
}

// finalLine is a line without an operation.
type finalLine struct {
	Log     *FinalLog          `json:"log,omitempty"`
	Cursors *FinalSubscription `json:"cursors,omitempty"`
	Drained *bool              `json:"drained,omitempty"`
	Fault   *Annotation        `json:"fault,omitempty"`
}

// Read reads a history file: operations, then the final state. Errors name the
// line. What it returns has been validated, and has every field that a verdict needs.
func Read(r io.Reader) (*History, Final, error) {
	return ReadChecked(r, nil)
}

// LineCheck validates a line after it was parsed. op is nil for a line of the final state.
// If knownFields is false, the line may have fields that the parser ignored. The arguments
// are valid only during the call.
type LineCheck func(text []byte, op *Op, knownFields bool) error

// ReadChecked is like Read, and also fails at the first line that check rejects.
func ReadChecked(r io.Reader, check LineCheck) (*History, Final, error) {
	h, final := &History{}, Final{}
	_, err := read(r, h, &final, check)
	return h, final, err
}

// ReadFrom appends the operations of a history file; a final state in it is
// passed over. It implements io.ReaderFrom.
func (h *History) ReadFrom(r io.Reader) (int64, error) {
	return read(r, h, &Final{}, nil)
}

func read(r io.Reader, h *History, final *Final, check LineCheck) (int64, error) {
	buffered := bufio.NewReaderSize(r, 1<<16)
	var n int64
	var long []byte
	f := &fast{names: map[string]string{}}
	required := newRequiredFields()
	for number := 1; ; number++ {
		text, err := readLine(buffered, &long)
		n += int64(len(text))
		if err != nil && !errors.Is(err, io.EOF) {
			return n, fmt.Errorf("history line %d: %w", number, err)
		}
		if len(bytes.TrimSpace(text)) > 0 {
			l, err := readOne(f, text, h, final, check)
			if err != nil {
				return n, fmt.Errorf("history line %d: %w", number, err)
			}
			required.add(number, l)
		}
		if err != nil {
			break
		}
	}
	if err := h.Validate(); err != nil {
		return n, fmt.Errorf("history: %w", err)
	}
	return n, required.err()
}

// readLine returns the next line, its end included; it is good until the next call.
func readLine(r *bufio.Reader, long *[]byte) ([]byte, error) {
	text, err := r.ReadSlice('\n')
	if !errors.Is(err, bufio.ErrBufferFull) {
		return text, err
	}
	*long = append((*long)[:0], text...)
	for errors.Is(err, bufio.ErrBufferFull) {
		text, err = r.ReadSlice('\n')
		if len(*long)+len(text) > MaxLineBytes {
			return nil, fmt.Errorf("the line is longer than %d bytes; split logs into several lines", MaxLineBytes)
		}
		*long = append(*long, text...)
	}
	return *long, err
}

// parsed is what a line added to a history. It is valid until the next line is read.
type parsed struct {
	op     *Op       // nil for a line of the final state
	log    *FinalLog // nil for any other line
	absent []string  // the paths of the expected fields that it lacks
}

func (l parsed) kind() string {
	switch {
	case l.op != nil:
		return l.op.Kind()
	case l.log != nil:
		return "log"
	}
	return "cursors" // the other lines have no expected fields
}

func readOne(f *fast, text []byte, h *History, final *Final, check LineCheck) (l parsed, err error) {
	ops, logs := len(h.Ops), len(final.Logs)
	known := readFast(f, text, h, final) // the fast parser accepts no unknown field
	l.absent = f.absent
	if !known {
		if l.absent, err = readGeneral(text, h, final); err != nil {
			return l, err
		}
	}
	if len(h.Ops) > ops {
		l.op = &h.Ops[ops]
	}
	if len(final.Logs) > logs {
		l.log = &final.Logs[logs]
	}
	if check != nil {
		err = check(text, l.op, known)
	}
	if err == nil && l.op != nil {
		err = l.op.validate()
	}
	return l, err
}

func readFast(f *fast, text []byte, h *History, final *Final) bool {
	if n := len(h.Ops); n < MaxOps {
		h.Ops = append(h.Ops, Op{})
		if f.operation(text, &h.Ops[n]) {
			return true
		}
		h.Ops = h.Ops[:n]
	}
	var piece FinalLog
	if f.log(text, &piece) {
		final.Logs = append(final.Logs, piece)
		return true
	}
	return false
}

// parseGeneral parses any line, and lists the expected fields that it lacks.
func parseGeneral(text []byte) (l line, absent []string, err error) {
	l = line{Op: Op{Return: Open}}
	if err := json.Unmarshal(text, &l); err != nil {
		return l, nil, explainType(err)
	}
	// A struct cannot tell a missing field from zero. Numbers stay text, since an ignored one may not fit a float.
	var fields any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&fields); err != nil {
		return l, nil, err
	}
	l.markProducerZero(fields)
	return l, absentFields(fields, l.Kind() != ""), nil
}

func readGeneral(text []byte, h *History, final *Final) (absent []string, err error) {
	l, absent, err := parseGeneral(text)
	if err != nil {
		return nil, err
	}
	return absent, l.addTo(h, final)
}

func (l *line) addTo(h *History, final *Final) error {
	isOp, pieces := l.Kind() != "", 0
	for _, there := range [...]bool{l.Log != nil, l.Cursors != nil, l.Drained != nil, l.Fault != nil} {
		if there {
			pieces++
		}
	}
	switch {
	case isOp && pieces > 0 || pieces > 1:
		return fmt.Errorf("the line has more than one record; write one operation or one piece of the final state")
	case l.Log != nil:
		final.Logs = append(final.Logs, *l.Log)
	case l.Cursors != nil:
		final.Subscriptions = append(final.Subscriptions, *l.Cursors)
	case l.Drained != nil:
		final.Drained = *l.Drained
	case l.Fault != nil:
		final.Faults = append(final.Faults, *l.Fault)
	case !isOp:
		return fmt.Errorf("the line holds neither an operation nor a final state; see docs/reference/histories.md")
	case len(h.Ops) == MaxOps:
		return fmt.Errorf("the history exceeds the limit of %d operations", MaxOps)
	default:
		h.Ops = append(h.Ops, l.Op)
	}
	return nil
}

// WriteTo writes the operations as JSON lines. It implements io.WriterTo.
func (h *History) WriteTo(w io.Writer) (int64, error) {
	counted := &countingWriter{w: w}
	buffered := bufio.NewWriterSize(counted, 1<<16)
	encoder := json.NewEncoder(buffered)
	encoder.SetEscapeHTML(false)
	for i := range h.Ops {
		if err := encoder.Encode(&h.Ops[i]); err != nil {
			return counted.n, fmt.Errorf("write operation %d: %w", i, err)
		}
	}
	err := buffered.Flush()
	return counted.n, err
}

// Write writes a history and its final state; Read reads them back.
func Write(w io.Writer, h *History, final Final) error {
	if _, err := h.WriteTo(w); err != nil {
		return err
	}
	buffered := bufio.NewWriterSize(w, 1<<16)
	encoder := json.NewEncoder(buffered)
	encoder.SetEscapeHTML(false)
	for i := range final.Logs {
		for _, piece := range cut(final.Logs[i]) {
			if err := encoder.Encode(finalLine{Log: &piece}); err != nil {
				return fmt.Errorf("write the final log of %s/%d: %w", piece.Topic, piece.Partition, err)
			}
		}
	}
	for i := range final.Subscriptions {
		if err := encoder.Encode(finalLine{Cursors: &final.Subscriptions[i]}); err != nil {
			return fmt.Errorf("write the cursors of %s: %w", final.Subscriptions[i].Subscription, err)
		}
	}
	for i := range final.Faults {
		if err := encoder.Encode(finalLine{Fault: &final.Faults[i]}); err != nil {
			return fmt.Errorf("write fault %d: %w", i, err)
		}
	}
	if final.Drained {
		if err := encoder.Encode(finalLine{Drained: &final.Drained}); err != nil {
			return err
		}
	}
	return buffered.Flush()
}

// cut splits a log into pieces for one line each, at least one.
func cut(l FinalLog) []FinalLog {
	rest := l.Messages
	var pieces []FinalLog
	for len(pieces) == 0 || len(rest) > 0 {
		piece := l
		piece.Messages = rest[:min(len(rest), messagesPerLine)]
		rest = rest[len(piece.Messages):]
		pieces = append(pieces, piece)
	}
	return pieces
}

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}

// PayloadID hashes a payload for recorders that have no ids of their own
// (FNV-1a; made for telling payloads apart, not for safety).
func PayloadID(payload []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, b := range payload {
		h = (h ^ uint64(b)) * 1099511628211
	}
	return h
}
