package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// singleNode starts a node that has the topic t and the subscription t/s.
func singleNode(t *testing.T) shell {
	t.Helper()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create t --replicas 1 --retention 30d")
	s.ok("", "subscription create t/s")
	return s
}

// messages returns the contents of a topic's first partition, without the append times.
func (s shell) messages(topic string) (all []cli.MessageLine) {
	s.t.Helper()
	for line := range strings.Lines(s.ok("", "fetch --json "+topic)) {
		var m cli.MessageLine
		if err := json.Unmarshal([]byte(line), &m); err != nil {
			s.t.Fatal(err)
		}
		m.AppendTime = time.Time{}
		all = append(all, m)
	}
	return all
}

// utf16Text encodes ASCII text as Windows PowerShell writes it.
func utf16Text(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(text, "\n", "\r\n"), ""), "\x00") + "\x00"
}

func TestUpdateChangesOnlyNamedSettings(t *testing.T) {
	s := singleNode(t)
	config := " --config " + configFile(t, "retention: 2h\nack-deadline: 2m\n")
	s.ok("", "topic update t --partitions 2"+config, "topic t changed\n", "partitions: 1 -> 2\n")
	s.ok("", "subscription update t/s --limit 5"+config, "limit: none -> 5\n")
	t.Setenv("TAPEDECK_RETENTION", "1h")
	t.Setenv("TAPEDECK_ACK_DEADLINE", "1m")
	s.ok("", "topic update t --partitions 3 --json", `{"mapVersion"`, "partitions: 2 -> 3\n")
	s.ok("", "subscription update t/s --limit 0", "limit: 5 -> none\n")
	// Without a setting on the command line, the environment applies.
	s.ok("", "topic update t", "retention: 30d -> 1h\n")
	s.ok("", "subscription update t/s", "ack-deadline: 30s -> 1m\n")
}

func TestUpdateReportsStoredValues(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.fails("topic create zero --replicas 1 --retention 0", "--retention 0 is not a time limit", "forever")
	s.fails("topic update t --retention 0", "--retention 0 is not a time limit")
	s.fails("topic update t --local-retention 0", "--local-retention 0 is not a time limit")
	for _, flag := range []string{"retention-bytes", "max-message-bytes"} {
		s.ok("", "topic update t --"+flag+" 0", "nothing changed", flag+": ")
	}
	for flag := range strings.FieldsSeq("ack-deadline session-timeout min-backoff max-backoff member-limit limit " +
		"max-attempts expire") {
		s.ok("", "subscription update t/s --"+flag+" 0", "nothing changed", flag+": ")
	}
	for _, c := range [][2]string{
		{"--retention 1w", "30d -> 7d"}, {"--retention 1.5d", "7d -> 1d12h"}, {"--retention 36h1s", "-> 1d12h0m1s"},
		{"--retention-bytes 10gb", "none -> 9.3 GiB (10000000000 bytes)"}, {"--retention-bytes 10Gi", "-> 10.0 GiB"},
		{"--retention-bytes 1.5GiB", "-> 1.5 GiB"}, {"--retention-bytes 0", "-> none"},
		{"--max-message-bytes 2ki", "-> 2.0 KiB"}, {"--max-message-bytes 0", "-> 1.0 MiB"},
	} {
		s.ok("", "topic update t "+c[0], "topic t changed", c[1])
	}
	s.ok("", "topic describe t", "1d12h0m1s", "replication factor 1")
	s.ok("", "topic create dead --replicas 1")
	s.ok("", "subscription update t/s --max-attempts 3 --dead-letter-topic dead", "max-attempts: any -> 3")
	s.ok("", "subscription update t/s --max-attempts 0", `dead-letter-topic: "dead" -> none`)
}

func TestRetentionForeverFlag(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("", "cluster upgrade")
	s.ok("", "topic create archive --replicas 1 --retention forever")
	s.ok("", "topic list", " forever ")
	s.ok("", "topic describe archive", " forever\n")
	s.ok("", "topic update t --retention forever", "retention: 30d -> forever")
	s.ok("a\n", "pub t")
	s.ok("", "subscription get t/s", " forever ")
	if _, err := parsed(t, "sub", "t/s", "--wait", "forever"); err == nil {
		t.Error("--wait accepted forever")
	}
}

func TestSeekPrintsTimeAndCursors(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("a\nb\n", "pub t")
	s.ok("", "subscription seek t/s now --yes", "time: ", "UTC", "partition 0: cursor 0 -> 2\n")
	s.ok("", "subscription snapshot create t/s end")
	s.ok("", "subscription seek t/s -1h", "cursor 2 -> 0\n")
	s.ok("", "subscription seek t/s --json -1w", "cursor 0 (unchanged)\n")
	s.ok("", "subscription seek t/s --snapshot end --yes", "cursor 0 -> 2\n")
	s.ok("", "sub t/s --seek -1.5d", "time: ", "cursor 2 -> 0\n", "0/1\t\tb\n")
	s.ok("", "subscription create t/a --from -1h", "time: ")
	s.ok("", "subscription create t/b --from 2020-12-24T10:00Z", "time: 2020-12-24 10:00:00 UTC\n")
	out, code := s.run("", "subscription", "seek", "t/s", "2020-12-24 10:00")
	if code != 0 || !strings.Contains(out, "time: 2020-12-24 10:00:00 ") {
		t.Errorf("exit code %d: %s", code, out)
	}
	s.fails("subscription seek t/s 0:1 --partitions 1", "--partitions")
}

func TestPubReadsTextFiles(t *testing.T) {
	t.Parallel()
	s, offset := singleNode(t), 0
	const keyed = "--key-separator :"
	for _, c := range []struct{ name, flags, in, want string }{
		{"BOM", keyed, "\ufeffk:1\nk:2\n", "k=1|k=2|"},
		{"concatenated files", keyed, "\ufeffk:1\n\ufeffk:2", "k=1|k=2|"},
		{"CRLF", "", "a\r\nb\r\n", "=a|=b|"},
		{"CR within lines", "", "a\rb\nc\rd", "=a\rb|=c\rd|"},
		{"UTF-16", keyed, utf16Text("k:1\nk:2\n"), "k=1|k=2|"},
		{"blank lines with keys", keyed, "\nk:1\n \nk:2\n\r\n", "k=1|k=2|"},
		{"blank lines", "", "a\n\n b \n\n\r\n", "=a|=|= b |"},
		{"empty message", "--key k", "\n", "k=|"},
		{"tab", `--key-separator \t`, "k\t1\t2\n\t\n", "k=1\t2|=|"},
		{"backslash", `--key-separator \`, `k\1`, "k=1|"},
		{"raw", "--format raw", "\ufeffa\r\n\n", "=\ufeffa\r|=|"},
		{"binary", "--format binary --key k", "\ufeffa\r\n\n", "k=\ufeffa\r\n\n|"},
		{"jsonl", "--format jsonl --key d", utf16Text(`{"key":"k","payload":"1"}` + "\n\n" + `{"payload":""}`), "k=1|d=|"},
		{"file", keyed + " --file " + configFile(t, utf16Text("k:1\n\n")), "unused", "k=1|"},
	} {
		out, code := s.run(c.in, strings.Fields("pub t "+c.flags)...)
		got := ""
		for _, m := range s.messages(fmt.Sprint("t --offset ", offset)) {
			if offset++; m.Key != nil && m.Payload != nil {
				got += *m.Key + "=" + *m.Payload
			}
			got += "|"
		}
		if code != 0 || got != c.want {
			t.Errorf("%s: published %q, want %q; exit code %d: %s", c.name, got, c.want, code, out)
		}
	}
}

func TestPubRejectsAnInvalidFileBeforePublishing(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	const jsonl = "--format jsonl"
	for _, c := range []struct{ flags, line, want string }{
		{"--key-separator :", "no key", `line 2: no ":"`},
		{"", strings.Repeat("x", 2<<20), "line 2: the input exceeds the maximum"},
		{"--format binary", strings.Repeat("x", 2<<20), "exceeds the maximum"},
		{jsonl, `{"data":"a"}`, `line 2: unknown field "data"`},
		{jsonl, `{"key":"a"}`, "exactly one of payload and payloadBase64"},
		{jsonl, `{"payload":{"a":1}}`, "payload cannot be a JSON object"},
		{jsonl, `{"payload":"a"}{"payload":"b"}`, "after the JSON object"},
		{jsonl, "{\"payload\":\"\xe9\"}", "invalid UTF-8"},
		{jsonl, `{"payload":"a","eventTime":"9999-01-01T00:00:00Z"}`, "eventTime"},
		{jsonl, `{"payload":"a","eventTime":"2020-01-01 10:00"}`, "a time with a zone"},
		{jsonl + " --key-separator :", "", "--key-separator requires"},
	} {
		s.fails("pub t "+c.flags+" --file "+configFile(t, `{"payload":"ok"}`+"\n"+c.line), c.want)
	}
	s.fails("pub t --file "+configFile(t, "a\rb\r"), "CR only", "--format raw")
	if got := s.messages("t"); len(got) > 0 {
		t.Errorf("%d messages were published", len(got))
	}
}

func TestMessageFormatsRoundTrip(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok(`{"keyBase64":"/w==","payloadBase64":"/woA","attributes":{"v":"1.10"},"eventTime":"2020-01-02 04:04:05.6+01"}`+
		"\n"+`{"payload":"b\r"}`, "pub t --format jsonl --attribute v=2;region=eu")
	s.ok("", "fetch t --format jsonl", `"keyBase64":"/w=="`, `{"region":"eu","v":"1.10"}`, `"v":"2"`, "03:04:05.6Z")
	for format, want := range map[string]string{
		"payload": "\xff\n\x00\nb\r\n", "raw": "\xff\n\x00\nb\r\n", "binary": "\xff\n\x00b\r",
	} {
		for _, command := range []string{"fetch t", "sub --create t/" + format} {
			if got := s.ok("", command+" --format "+format); got != want {
				t.Errorf("%s --format %s: got %q, want %q", command, format, got, want)
			}
		}
	}
	if out, code := s.run("", "fetch", "t", "--json", "--format", "raw"); code != 2 {
		t.Errorf("conflicting formats: exit code %d: %s", code, out)
	}
	s.ok(strings.Repeat("\x01", 1_000_000), "pub t --format binary") // six times as long in JSON
	s.ok("", "topic create copy --replicas 1")
	s.ok(s.ok("", "sub t/s --json"), "pub copy --format jsonl", "published 3 messages")
	if got, want := show(s.messages("copy")), show(s.messages("t")); got != want {
		t.Errorf("got %.500s, want %.500s", got, want)
	}
}

func TestConfigKeepsTextAsTyped(t *testing.T) {
	const text = "key: 007\nattribute: {v: 1.10, region: eu, list: 'a,b;c', day: 2026-12-24, 1: null}\n"
	want := map[string]string{"v": "1.10", "region": "eu", "list": "a,b;c", "day": "2026-12-24", "1": "null"}
	for _, text := range []string{
		text, "\ufeff" + text, utf16Text(text), "---\n" + text + "dev:\n---\n",
		"key: &k 007\npub:\n  <<: {key: *k}\n  attribute: [v=1.10, region=eu, 'list=a,b;c', day=2026-12-24, 1=null]\n",
	} {
		r, err := parsed(t, "--config", configFile(t, text), "pub", "t")
		if err != nil || r.Pub.Key != "007" || !maps.Equal(r.Pub.Attribute, want) {
			t.Errorf("%q: key %q, attributes %q, %v", text, r.Pub.Key, r.Pub.Attribute, err)
		}
	}
	config := configFile(t, "from: 2026-12-24\nlimit: 010\nmember-limit: 1e3\njson: true\ntopic: {replicas: 1}\n"+
		"server: [a:1, b:2]\nmessage-size: 1.5Ki\nbatch-bytes: 1_000\n")
	r, err := parsed(t, "--config", config, "subscription", "create", "t/s")
	if c := r.Subscription.Create; err != nil || c.From != "2026-12-24" || c.Limit != 10 || c.MemberLimit != 1000 ||
		!c.JSON || !slices.Equal(c.Server, []string{"a:1", "b:2"}) {
		t.Errorf("%+v, %v", c, err)
	}
	r, err = parsed(t, "--config", configFile(t, "dev: {apply: [a.yaml, 'b,c.yaml']}"), "dev")
	if err != nil || !slices.Equal(r.Dev.Apply, []string{"a.yaml", "b,c.yaml"}) {
		t.Errorf("dev applies %q, %v", r.Dev.Apply, err)
	}
	// For bench, --json is a file name and --topic is a flag.
	r, err = parsed(t, "--config", config, "bench", "publish")
	if c := r.Bench.Publish; err != nil || c.JSON != "" || c.Topic != "" || c.MessageSize != 1536 || c.BatchBytes != 1000 {
		t.Errorf("%+v, %v", c, err)
	}
	for text, want := range map[string]string{
		"key: [a, b]": "line 1: expected a single value", "key: a\nkey: b": "already defined",
		"key: a\n---\nkey: b": "more than one YAML document", "\nkey_separator: a": `did you mean "key-separator"`,
		"attribute: {a: {b: c}}": "expected a single value", "- a": "expected a mapping", "pub:\n\tkey: a": "tabs",
		"\nfilter: !has(attributes.a) && true": "line 2: write a value that begins with ! in quotes",
		"filter: ! has(attributes.a)":          "in quotes",
		"sub:\n  filter: !has(attributes.a)":   "in quotes",
		"attribute: {a: !b c}":                 "in quotes",
		"server: [!a b]":                       "in quotes",
		"key: #1":                              "key has no value",
		"null: a":                              "no field name",
	} {
		if _, err := parsed(t, "--config", configFile(t, text), "pub", "t"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestSubFailsWhenItCannotRead(t *testing.T) {
	s := singleNode(t)
	s.ok("a\nb\n", "pub t")
	s.ok("", "subscription create t/shared --mode shared")
	node, err := url.Parse(s.server)
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(node)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Upgrade") != "": // makes the client send each pull as an HTTP request
			http.NotFound(w, r)
		case strings.Contains(r.URL.Path, "Pull"):
			http.Error(w, "", http.StatusServiceUnavailable)
		default:
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	for _, command := range []string{"sub t/s", "sub t/shared"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			shell{t, proxy.URL}.fails(command+" --no-direct --wait 100ms --timeout 2s",
				"cannot read t/", "2 messages", "last error")
		})
	}
}

func TestSubSucceedsWhenTheRestIsFilteredOut(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	s.ok("wanted\n", "pub t --attribute a=1")
	s.ok("other\n", "pub t")
	for _, mode := range []string{"ordered", "shared"} {
		s.ok("", "subscription create t/"+mode+" --filter has(attributes.a) --mode "+mode)
		s.ok("", "sub --wait 1ms t/"+mode, "wanted")
	}
}

func TestCompletion(t *testing.T) {
	for args, want := range map[string]string{
		"completion bash": "__start_tapedeck", "completion zsh": "#compdef tapedeck", "completion fish": "-c tapedeck",
		"__complete topic des": "describe\t", "__complete pub t --json --key-s": "--key-separator\t",
		"__complete pub t --format j": "jsonl\n", "__complete help su": "subscription\t",
	} {
		if out, code := printed(t, strings.Fields(args)...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, no %q in %.200s", args, code, want, out)
		}
	}
}
