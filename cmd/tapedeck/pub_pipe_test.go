package main

import (
	"bytes"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// failOnPipe runs a command that fails while its input stays open. It returns the content of the files that the error
// names, and the input that was not read.
func failOnPipe(s shell, input, args string) (saved []string, unread string) {
	t := s.t
	t.Helper()
	r, w, err := os.Pipe()
	noError(t, err)
	defer func() { _ = r.Close() }()
	_, err = w.WriteString(input)
	noError(t, err)
	if strings.Contains(input, `"topic"`) || strings.Contains(args, "binary") { // pub reads these to their end
		noError(t, w.Close())
	}
	var out bytes.Buffer
	code := run(t.Context(), append(strings.Fields(args), "--server", s.server), &cli.Stdio{In: r, Out: &out, Err: &out})
	if code != 1 {
		t.Errorf("%s: exit code %d:\n%s", args, code, &out)
	}
	for _, name := range regexp.MustCompile(`/\S*tapedeck-pub-\d+`).FindAllString(out.String(), -1) {
		info, err := os.Stat(name)
		noError(t, err)
		if info.Mode().Perm() != 0o600 {
			t.Errorf("%s has the mode %v", name, info.Mode())
		}
		content, err := os.ReadFile(name)
		noError(t, err)
		noError(t, os.Remove(name))
		saved = append(saved, string(content))
	}
	_ = w.Close() // it may be closed already
	rest, err := io.ReadAll(r)
	noError(t, err)
	return saved, string(rest)
}

func TestAFailedPubSavesWhatItTookFromAPipe(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("", "topic create small --replicas 1 --max-message-bytes 1024")
	large := strings.Repeat("x", 2000)
	utf16 := func(text string) string { return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	export := `{"topic":"a","payload":"1"}` + "\n" + `{"topic":"b","payload":"2"}` + "\n"
	for _, c := range []struct{ flags, input, want string }{
		{"", "a\n\n" + large + "\nb\n", large + "\nb\n"},
		{"", "a\n" + large + "\nb\nhal", large + "\nb\n|hal"},
		{"--key-separator :", "k:1\n\nbad\nk:2\n", "\nbad\nk:2\n"},
		{"--key-separator :", utf16("k:1\nbad\nk:2\n"), utf16("bad\nk:2\n")},
		{"--delay 1h", large + "\nb\n", large + "\nb\n"},
		{"--format binary", "a\n" + large, "a\n" + large},
		{"--format jsonl", export, export},
	} {
		saved, unread := failOnPipe(s, c.input, "pub small "+c.flags)
		if got := strings.Join(saved, "|") + unread; got != c.want {
			t.Errorf("pub %s of %.30q leaves %.60q, want %.60q", c.flags, c.input, got, c.want)
		}
	}
}
