package apply

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	secret      = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"
	otherSecret = "whsec_YWJjZGVmZ2hpamtsbW5vcHFyc3R1dnd4"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// directory writes files, given as pairs of a path and its content, into a new directory.
func directory(t *testing.T, pairs ...string) string {
	t.Helper()
	dir := t.TempDir()
	for i := 0; i < len(pairs); i += 2 {
		path := filepath.Join(dir, pairs[i])
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, []byte(pairs[i+1]), 0o600))
	}
	return dir
}

func load(t *testing.T, text string) (*Files, error) {
	t.Helper()
	dir := directory(t, "a.yaml", text, "secret", secret+"\r\n", "other", otherSecret, "bad", "hunter2")
	return Load([]string{dir}, nil)
}

func wantError(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got error %v\nwant %q", err, text)
		}
	}
}

func TestMistakesAreNamedWithTheirLine(t *testing.T) {
	const (
		aTopic = "topics:\n- name: t\n  "
		aSub   = "subscriptions:\n- name: t/s\n  "
		aPush  = "subscriptions:\n- {name: t/s, mode: shared, push-url: 'http://h/',\n  "
	)
	for text, want := range map[string]string{
		"":                                 "found no section",
		"topic: []":                        `a.yaml:1: "topic" is not a section; did you mean "topics"?`,
		"topics:":                          "a.yaml:1: topics must be a list",
		"topics: []\ntopics: []":           `a.yaml:2: mapping key "topics" already defined`,
		"topics:\n- orders":                "a.yaml:2: expected fields",
		"topics:\n\t- name: t":             "contains tabs",
		"topics:\n- partitions: 2":         "a.yaml:2: a topic needs the field name",
		"topics:\n- name: a b":             "a.yaml:2: name",
		"topics:\n- name: t\n- name: t":    `a.yaml:3: topic "t" is already declared at`,
		aTopic + "retenton: 1d":            `a.yaml:3: "retenton" is not a field of a topic; did you mean "retention"?`,
		aTopic + "retention:":              "a.yaml:3: retention: has no value",
		aTopic + "retention: 7":            "a.yaml:3: retention: invalid duration",
		aTopic + "retention: 0":            "a.yaml:3: retention: must be positive; write forever",
		aTopic + "retention: [1d]":         "a.yaml:3: retention: expected a single value",
		aTopic + "retention: 1ms":          "a.yaml:3: retention 1ms is below the minimum of 1s",
		aTopic + "local-retention: 30d":    "a.yaml:3: local-retention 30d exceeds the retention of 7d",
		aTopic + "partitions: 1,000":       `a.yaml:3: partitions: "1,000" is not a whole number`,
		aTopic + "partitions: 0":           "a.yaml:3: partitions: 0 is below",
		aTopic + "partitions: 4294967297":  "a.yaml:3: partitions: 4294967297 exceeds",
		aTopic + "replicas: 2":             "a.yaml:3: replicas 2 is not supported",
		aTopic + "max-message-bytes: 4GiB": "a.yaml:3: max-message-bytes: 4GiB exceeds",
		aTopic + "max-compaction-lag: 1ms": "a.yaml:3: max-compaction-lag must be at least 1s",
		aTopic + "~: 1":                    "a.yaml:3: a value has no field name",
		"subscriptions:\n- name: s":        "a.yaml:2: name",
		aSub + "max-attempts: 3":           "a.yaml:3: max-attempts requires a dead-letter-topic",
		aSub + "filter: a ==":              "a.yaml:3: filter",
		aSub + "filter: !has(x)":           "a.yaml:3: write a value that begins with ! in quotes",
		aSub + "from: 1h":                  "a.yaml:3: from",
		aSub + "from: 2026-01-01 10:00":    "a time with a zone",
		aSub + "event-time: true":          "a.yaml:3: event-time requires a time",
		aSub + "push-format: raw":          "a.yaml:3: push-format requires push-url",
		aSub + "push-url: http://h/":       "requires shared mode",
		aPush + "push-url-file: bad}":      "a.yaml:3: push-url-file cannot be combined",
		aPush + "push-secret-file: none}":  "a.yaml:3: push-secret-file: cannot open the file: no such file",
		aPush + "push-secret-file: bad}":   "a.yaml:3: push-secret-file must be whsec_",
		"quotas:\n- principal: *":          "write * in quotes",
		"quotas:\n- principal: a b":        "a.yaml:2: principal",

		aSub + "filter: ! has(attributes.x)":               "a.yaml:3: write a value that begins with !",
		aSub + "filter: &f ! has(attributes.x)":            "a.yaml:3: write a value that begins with !",
		aSub + "push-url-file: bad":                        "a.yaml:3: push-url must be an http",
		aPush + "push-secret-file: " + secret + "}":        "give the name of a file",
		"rules:\n- {principal: a, permissions: [read]}":    `a.yaml:2: permissions: "read" is not one of`,
		"rules:\n- {principal: a, permissions: ''}":        "a.yaml:2: permissions",
		"rules:\n- {principal: a b, permissions: []}":      "a.yaml:2: principal",
		"rules:\n- {principal: a, permissions: [publish]}": "a.yaml:2: resource is empty",

		"rules:\n- {principal: a, permissions: [], resource: t}": "a.yaml:2: permissions: [] cannot have a resource",
	} {
		_, err := load(t, text)
		wantError(t, err, want)
		if err != nil && (strings.Contains(err.Error(), secret) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("the error quotes a secret: %v", err)
		}
	}
}

func TestTyposShowNoCredential(t *testing.T) {
	for fields, want := range map[string]string{
		"push-url:http://h/hunter2":                     "push-url needs a colon and a space",
		"push-secret-file:whsec_hunter2":                "push-secret-file needs a colon and a space",
		"push-url=h/hunter2":                            "push-url needs a colon and a space",
		"push-ulr:h/hunter2":                            `did you mean "push-url"?`,
		"push-url: http://h/a,hunter2":                  "not a field",
		"push-url-file: h/hunter2":                      "cannot open the file",
		"push-url-file: bad/hunter2":                    "cannot open the file",
		"push-url: http://h, push-secret-file: hunter2": "cannot open the file",
		"mode: shared push-url:http://h/hunter2":        "mode",
		"mode: shared push-secret-file:whsec_hunter2":   "mode",
	} {
		_, err := load(t, "subscriptions: [{name: t/s, "+fields+"}]")
		wantError(t, err, "a.yaml:1: ", want)
		if err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the error quotes a credential: %v", err)
		}
	}
}

func TestAllMistakesAreReported(t *testing.T) {
	dir := directory(t, "a.yaml", "topics: [{name: t, replicas: 2}, {nam: u}]", "b/c.yml", "\nrule: []")
	_, err := Load([]string{dir}, nil)
	wantError(t, err, "a.yaml:1: replicas", `a.yaml:1: "nam"`, `c.yml:2: "rule"`)
}

func TestValuesAreTakenAsTyped(t *testing.T) {
	files, err := load(t, "\ufefftopics:\r\n"+`
- &standard {name: 007, partitions: 010, retention: 7 days, cleanup: "Delete, compact", owner: no}
- {<<: *standard, name: 1e3, partitions: 2}
---
---
subscriptions:
- name: 007/s
  from: 2026-01-01T01:00:00+01:00
  mode: shared
  key-ordered: yes
  filter: "!has(attributes.x)"
  push-url: http://h/
  push-secret-file: secret
rules:
- {principal: a, permissions: "publish, consume", resource: "*"}
- {principal: a, permissions: [publish], resource: "*"}
`)
	must(t, err)
	first, second := files.topics["007"].spec, files.topics["1e3"].spec
	if first.partitions != 10 || first.owner != "no" || first.cleanup.Policy != model.CleanupCompactDelete {
		t.Errorf("the first topic is %+v", first)
	}
	if second.partitions != 2 || second.RetentionTime != 7*24*time.Hour || second.owner != "no" {
		t.Errorf("the second topic is %+v", second)
	}
	s := files.subscriptions["007/s"].spec
	if s.from != startAt(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)) || !s.KeyOrdered || s.Push.Secret != secret {
		t.Errorf("the subscription is %+v", s)
	}
	if len(files.rules) != 2 {
		t.Errorf("the rules are %v", files.rules)
	}
}

func TestExtensionsHoldAnchors(t *testing.T) {
	files, err := load(t, "%YAML 1.2\n---\nx-defaults: &wide {partitions: 6}\ntopics: [{<<: *wide, name: t}]")
	must(t, err)
	if got := files.topics["t"].spec.partitions; got != 6 {
		t.Errorf("the topic has %d partitions", got)
	}
	_, err = load(t, "x-topics: [{name: t}]")
	wantError(t, err, "found no section")
}

func TestDirectoriesAreReadWhole(t *testing.T) {
	linked := directory(t, "linked.yaml", "topics: [{name: linked}]")
	dir := directory(t, "a.YAML", "topics: [{name: a}]", "team/b.yml", "topics: [{name: b}]", "README.md", "# [",
		".github/ci.yaml", "on: push")
	must(t, os.Symlink(linked, filepath.Join(dir, "link")))
	must(t, os.Symlink(dir, filepath.Join(dir, "loop")))
	files, err := Load([]string{dir, Stdin}, strings.NewReader(`{"topics": [{"name": "piped"}]}`))
	must(t, err)
	if got := strings.Join(sortedKeys(files.topics), " "); got != "a b linked piped" {
		t.Errorf("found the topics %s", got)
	}
}

func TestADumpKeepsEachValueOnOneLine(t *testing.T) {
	owner := strings.Repeat("team ", 24) + "a"
	declared := topics.defaults
	declared.name, declared.owner = "t", owner
	root := &yaml.Node{Kind: yaml.MappingNode}
	addSection(root, &topics, []topic{declared})
	text, err := encode(root, false)
	must(t, err)
	wantText(t, string(text), "topics:\n  - name: t\n    owner: "+owner+"\n")
}
