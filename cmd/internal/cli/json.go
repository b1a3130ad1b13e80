package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/client"
)

// jsonWriter escapes the control characters that JSON allows in strings, U+007F to U+009F, because
// terminals interpret some of them. Each Write must hold whole characters of valid UTF-8.
type jsonWriter struct{ out io.Writer }

func (w jsonWriter) Write(text []byte) (int, error) {
	const del, c1Lead, lastC1 = 0x7f, 0xc2, 0x9f
	if bytes.IndexByte(text, del) < 0 && bytes.IndexByte(text, c1Lead) < 0 {
		return w.out.Write(text)
	}
	escaped := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == del:
			escaped = append(escaped, `\u007f`...)
		case text[i] == c1Lead && i+1 < len(text) && text[i+1] <= lastC1:
			i++
			escaped = fmt.Appendf(escaped, `\u%04x`, text[i])
		default:
			escaped = append(escaped, text[i])
		}
	}
	if _, err := w.out.Write(escaped); err != nil {
		return 0, err
	}
	return len(text), nil
}

// MessageLine is a message in JSON. Key and payload are text when they are
// UTF-8; else the fields ending in Base64 are there in their place.
type MessageLine struct {
	Partition     uint32            `json:"partition"`
	Offset        uint64            `json:"offset"`
	ID            string            `json:"id,omitempty"`
	Key           *string           `json:"key,omitempty"`
	KeyBase64     []byte            `json:"keyBase64,omitempty"`
	Payload       *string           `json:"payload,omitempty"`
	PayloadBase64 []byte            `json:"payloadBase64,omitempty"`
	Tombstone     bool              `json:"tombstone,omitempty"`
	Attributes    map[string]string `json:"attributes,omitempty"`
	AppendTime    time.Time         `json:"appendTime"`
	EventTime     *time.Time        `json:"eventTime,omitempty"`
	Attempt       uint32            `json:"attempt,omitempty"`
}

// LineOf converts a message.
func LineOf(m *client.Message) MessageLine {
	line := MessageLine{
		Partition: m.Partition, Offset: m.Offset, ID: m.ID, Attributes: m.Attributes,
		AppendTime: m.AppendTime.UTC(), Attempt: m.Attempt, Tombstone: m.Tombstone,
	}
	if !m.EventTime.IsZero() {
		at := m.EventTime.UTC()
		line.EventTime = &at
	}
	line.Key, line.KeyBase64 = textOrBytes(m.Key)
	line.Payload, line.PayloadBase64 = textOrBytes(m.Payload)
	return line
}

func textOrBytes(b []byte) (text *string, raw []byte) {
	if !utf8.Valid(b) {
		return nil, b
	}
	s := string(b)
	return &s, nil
}

// WriteJSON writes a value as one line that is safe to show on a terminal.
func WriteJSON(out io.Writer, v any) error {
	enc := json.NewEncoder(jsonWriter{out})
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// BytesOf is the inverse of textOrBytes.
// bytesOf returns the value of a text field of a MessageLine, or else that of its Base64 field.
func BytesOf(text *string, raw []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return raw
}
