package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

func writeFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// encodings returns ASCII text as different editors save it.
func encodings(text string) []string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	utf16 := "\xff\xfe" + strings.Join(strings.Split(crlf, ""), "\x00") + "\x00"
	return []string{text, "\ufeff" + text, crlf + "\r\n", utf16}
}

const (
	emptyLog  = `{"log":{"topic":"t","partition":0,"log_start":0,"high_watermark":0}}` + "\n"
	lostWrite = `{"call":1,"return":2,"outcome":"ok","publish":{"topic":"t","messages":[{"payload":7}],"offset":0}}` +
		"\n" + emptyLog
)

func TestCheckRejectsMisspelledAndEmptyHistories(t *testing.T) {
	rename := func(from, to string) string { return strings.Replace(lostWrite, from, to, 1) }
	for _, c := range [][2]string{
		{"[\n" + lostWrite + "]", "no enclosing array"},
		{"", "no operations"},
		{"\n" + emptyLog, "no operations"},
		{rename("messages", "message"), `line 1: unknown field "publish.message"; did you mean "messages"?`},
		{rename("messages", "records"), `line 1: a successful publish requires "messages"`},
		{rename("payload", "value"), `line 1: unknown field "publish.messages.value"; did you mean "payload"?`},
		{rename("high_watermark", "highWatermark"), `line 2: unknown field "log.highWatermark"`},
		{rename(`"ok"`, `"refused"`), "no check applies"},
	} {
		var b strings.Builder
		err := (&checkCommand{File: writeFile(t, c[0]), Window: 10, Steps: 100}).Run(&output{Writer: &b, stderr: &b})
		if !strings.Contains(fmt.Sprint(err), c[1]) || strings.Contains(b.String(), "history   ok") {
			t.Errorf("%q: got %v, want %q", c[0], err, c[1])
		}
	}
}

func TestCheckReadsEncodingsAndExtraFields(t *testing.T) {
	for _, text := range encodings(strings.Replace(lostWrite, `{"call"`, `{"index":1,"lag":2,"calls":3,"call"`, 1)) {
		var out, notes strings.Builder
		err := (&checkCommand{File: writeFile(t, text), Window: 10, Steps: 100}).Run(&output{Writer: &out, stderr: &notes})
		if err != nil || !strings.Contains(out.String(), "FAILED    lost write") ||
			!strings.Contains(notes.String(), `["calls" "index" "lag"]`) {
			t.Errorf("%q: %v\n%s%s", text, err, &notes, &out)
		}
	}
}

func TestScenariosAndTapesInOtherEncodings(t *testing.T) {
	const scenario = "# A comment.\n  # Indented.\ncluster nodes=1 topic=t replicas=1 seed=1\npublish t key=a\n----\n0@0\n"
	for _, text := range append(encodings(scenario), strings.Replace(scenario, "key=a", "key=caf\xe9", 1)) {
		var b strings.Builder
		out := &output{Writer: &b}
		if err := (&scenarioCommand{Files: []string{writeFile(t, text)}}).Run(out); err != nil || out.exit != sim.Passed {
			t.Errorf("%q: %v\n%s", text, err, &b)
		}
	}
	for _, text := range encodings("seed 5\n") {
		if o, err := (&runCommand{Tape: writeFile(t, text)}).options(); err != nil || o.Seed != 5 {
			t.Errorf("%q: seed %d, %v", text, o.Seed, err)
		}
	}
}
