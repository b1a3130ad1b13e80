package clientcmd

import (
	"bytes"
	"encoding/json"
	"maps"
	"testing"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// Every message that pub reads from a file is unchanged by an export and another import.
func FuzzImport(f *testing.F) {
	f.Add([]byte(`{"key":"k","payloadBase64":"/wA=","attributes":{"a":"\n"},"eventTime":"2026-12-24T10:00:00+01:00"}`))
	f.Add([]byte("\xef\xbb\xbf{\"payload\":\"a\"}\r\n\n{\"payload\":\"\"}"))
	f.Add([]byte("\xff\xfea\x00\n\x00\x3d\xd8\x00\xde"))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, format := range []string{"jsonl", "lines", "raw", "binary"} {
			c := &pubCmd{Format: format, maxBytes: 1 << 10, lines: &lineLedger{}}
			_ = c.readMessages(bytes.NewReader(data), func(m inputMessage) error { // most input is invalid
				line, err := json.Marshal(struct {
					Topic string `json:"topic"`
					cli.MessageLine
				}{MessageLine: cli.LineOf(m.Message)})
				if err != nil {
					t.Fatal(err)
				}
				got, err := c.parseJSON(1, line)
				if err != nil || !bytes.Equal(got.Key, m.Key) || !bytes.Equal(got.Payload, m.Payload) ||
					!maps.Equal(got.Attributes, m.Attributes) || !got.EventTime.Equal(m.EventTime) {
					t.Fatalf("%s: %+v became %+v: %v", format, m, got, err)
				}
				return nil
			})
		}
	})
}
