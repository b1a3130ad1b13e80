package checker_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/checker"
)

// The checker and the reference in mutation_reference_test.go judge mutants of correct histories. The checker must
// not pass a broken history, nor blame a correct one. For a long run, use -rapid.checks=10000.
func TestMutatedHistories(t *testing.T) {
	const mutantsPerHistory = 5
	counts := map[judgment]int{}
	rapid.Check(t, func(t *rapid.T) {
		original := drawHistory(t)
		if want, why := judge(encode(original)); want != correct {
			t.Fatalf("the reference finds the original %s: %s\n%s", want, why, encode(original))
		}
		compare(t, encode(original), correct, "", "no change")
		for range mutantsPerHistory {
			m := &mutant{t: t}
			for _, line := range original {
				m.lines = append(m.lines, clone(line).(object))
			}
			for range rapid.IntRange(1, 2).Draw(t, "mutations") {
				m.mutate()
			}
			counts[m.check()]++
		}
	})
	t.Logf("mutants: %v", counts)
	if !t.Failed() && (counts[broken] == 0 || counts[correct] == 0) {
		t.Error("the mutants must include broken and correct histories")
	}
}

// check compares the verdicts on a mutant, and again after it has lost a field without a default.
func (m *mutant) check() judgment {
	text := encode(m.lines)
	want, why := judge(text)
	if want == unspecified {
		verdictOn(text) // it must not panic
		return want
	}
	if compare(m.t, text, want, why, m.changes) == checker.Undecided {
		return want
	}
	fields := slices.DeleteFunc(m.fields(), func(f field) bool { return !f.isScalar() || f.hasDefault() })
	if len(fields) == 0 {
		return want
	}
	f := pick(m.t, fields)
	delete(f.in, f.name)
	text = encode(m.lines)
	switch result, report := verdictOn(text); {
	case want == correct && result == checker.Failed:
		m.t.Fatalf("blamed without %s, after %s: %s\n%s", f.path, m.changes, report, text)
	case want == correct && result == checker.Undecided && !strings.Contains(report, f.name):
		m.t.Fatalf("the missing %s is not named, after %s: %s\n%s", f.path, m.changes, report, text)
	case want == broken && result == checker.OK:
		if still, why := judge(text); still == broken { // unless the changed field is the missing one
			m.t.Fatalf("passed without %s, after %s: %s\n%s", f.path, m.changes, why, text)
		}
	}
	return want
}

func compare(t *rapid.T, text string, want judgment, why, changes string) checker.Result {
	got, report := verdictOn(text)
	// A mutation can also take a field away that has a default only if the whole history lacks it.
	// Or it turns an operation into a success that has no response.
	_, named, _ := strings.Cut(report, `field "`)
	named, _, isRejected := strings.Cut(named, `" is missing`)
	isRejected = isRejected && (strings.Contains(changes, named) || strings.Contains(changes, " to ok") || want == broken)
	agrees := map[judgment]bool{
		correct:    got == checker.OK || isRejected,
		broken:     got == checker.Failed || isRejected,
		incomplete: got == checker.Undecided,
	}
	if !agrees[want] {
		t.Fatalf("after %s, the history is %s (%s), and the verdict is %s: %s\n%s", changes, want, why, got, report, text)
	}
	return got
}

// verdictOn does what the check command does. A file that it rejects is undecided.
func verdictOn(text string) (checker.Result, string) {
	h, final, err := checker.Read(strings.NewReader(text))
	if err != nil {
		return checker.Undecided, err.Error()
	}
	report, _ := checker.CheckAll(h, final, checker.DefaultBudget)
	return report.Result(), report.String()
}

// encode writes a history whose operations follow each other in the order of their lines.
func encode(lines []object) string {
	var text strings.Builder
	for i, line := range lines {
		if line["outcome"] != nil {
			line = maps.Clone(line)
			line["call"], line["return"] = 10*i, 10*i+5
		}
		_ = json.NewEncoder(&text).Encode(line) // it has only types that can be encoded
	}
	return text.String()
}

type mutant struct {
	t       *rapid.T
	lines   []object
	changes string
}

// pick draws evenly; rapid prefers the first items, and with them the first lines.
func pick[T any](t *rapid.T, items []T) T {
	const largePrime = 2654435761
	return items[uint64(rapid.Uint32().Draw(t, "pick"))*largePrime%uint64(len(items))]
}

// field is a field of any object in a history.
type field struct {
	in         object
	name, path string
	line       int
}

func (f field) isScalar() bool {
	switch f.in[f.name].(type) {
	case object, []any:
		return false
	}
	return true
}

// hasDefault reports whether the format gives the field's absence a meaning.
func (f field) hasDefault() bool {
	optional := []string{"key", "tag", "producer", "epoch", "sequence", "duplicate", "append_time", "attempt", "fresh",
		"pull_sequence", "delivery", "drained", "outcome"}
	isSetting := strings.Count(f.path, ".") == 1 && strings.HasPrefix(f.path, "create.")
	return slices.Contains(optional, f.name) || isSetting || f.path == "pull.messages.partition" ||
		f.path == "pull.generation"
}

func (m *mutant) fields() (all []field) {
	var walk func(value any, prefix string, line int)
	walk = func(value any, prefix string, line int) {
		switch v := value.(type) {
		case object:
			for _, name := range slices.Sorted(maps.Keys(v)) {
				all = append(all, field{v, name, prefix + name, line})
				walk(v[name], prefix+name+".", line)
			}
		case []any:
			for _, item := range v {
				walk(item, prefix, line)
			}
		}
	}
	for i, line := range m.lines {
		walk(line, "", i+1)
	}
	return all
}

func (m *mutant) note(format string, args ...any) { m.changes += fmt.Sprintf("["+format+"]", args...) }

func (m *mutant) mutate() {
	pick(m.t, []func(){m.changeLines, m.changeLines, m.changeField, m.changeField, m.changeField, m.changeList,
		m.changeList, m.rewriteLog, m.dropPartition})()
}

// rearranged removes, repeats or swaps a run of items.
func rearranged[T any](t *rapid.T, items []T) []T {
	if len(items) == 0 {
		return items
	}
	places := make([]int, len(items))
	for i := range places {
		places[i] = i
	}
	from := pick(t, places)
	to := min(len(items), from+pick(t, []int{1, 1, 2, 4}))
	switch pick(t, []string{"remove", "repeat", "swap"}) {
	case "remove":
		return slices.Delete(items, from, to)
	case "repeat":
		for i := from; i < to; i++ {
			items = slices.Insert(items, to+i-from, clone(items[i]).(T))
		}
	default:
		other := pick(t, places)
		items[from], items[other] = items[other], items[from]
	}
	return items
}

func (m *mutant) changeLines() {
	m.lines = rearranged(m.t, m.lines)
	// Operations come first.
	slices.SortStableFunc(m.lines, func(a, b object) int { return min(len(b), 2) - min(len(a), 2) })
	m.note("lines rearranged")
}

func (m *mutant) changeField() {
	fields := slices.DeleteFunc(m.fields(), func(f field) bool { return !f.isScalar() || f.name == "client" })
	if len(fields) == 0 {
		return
	}
	f := pick(m.t, fields)
	before := f.in[f.name]
	switch v := before.(type) {
	case int:
		f.in[f.name] = max(0, pick(m.t, []int{v - 1, v + 1, v + 2, 0}))
	case bool:
		f.in[f.name] = !v
	case string:
		others := map[string][]string{"outcome": {"ok", "refused", "unknown"}, "member": {"m0", "m1", "m9"},
			"key": {"k00", "k01", "k10"}, "tag": {wantedTag, "blue"}, "subscription": {"t/a", "t/b"}}
		f.in[f.name] = pick(m.t, append(others[f.name], "other"))
	}
	isRemovable := f.hasDefault() && f.name != "outcome" && f.name != "drained"
	if isRemovable && pick(m.t, []bool{false, false, true}) {
		delete(f.in, f.name)
	}
	m.note("line %d: %s from %v to %v", f.line, f.path, before, f.in[f.name])
}

func (m *mutant) pickList(matches func(field) bool) (field, bool) {
	lists := slices.DeleteFunc(m.fields(), func(f field) bool {
		list, _ := f.in[f.name].([]any)
		return len(list) == 0 || !matches(f)
	})
	if len(lists) == 0 {
		return field{}, false
	}
	return pick(m.t, lists), true
}

func (m *mutant) changeList() {
	if f, ok := m.pickList(func(field) bool { return true }); ok {
		f.in[f.name] = rearranged(m.t, f.in[f.name].([]any))
		m.note("line %d: %s rearranged", f.line, f.path)
	}
}

// rewriteLog rearranges a part of a log and renumbers the whole, so that no gap gives the change away.
func (m *mutant) rewriteLog() {
	f, ok := m.pickList(func(f field) bool { return f.path == "log.messages" })
	if !ok {
		return
	}
	f.in[f.name] = rearranged(m.t, f.in[f.name].([]any))
	next := f.in["log_start"].(int)
	var pieces []object
	for _, line := range m.lines {
		log, _ := line["log"].(object)
		if log != nil && log["topic"] == f.in["topic"] && log["partition"] == f.in["partition"] {
			pieces = append(pieces, log)
		}
	}
	for _, log := range pieces {
		for _, message := range log["messages"].([]any) {
			message.(object)["offset"], message.(object)["append_time"] = next, 100+next
			next++
		}
	}
	for _, log := range pieces {
		log["high_watermark"] = next
	}
	m.note("line %d: log rewritten", f.line)
}

// dropPartition removes the lines of some kinds that concern one partition, or any.
func (m *mutant) dropPartition() {
	kinds := pick(m.t, [][]string{{"pull", "ack", "nack"}, {"pull", "ack", "nack", "cursors"}, {"pull"}, {"log"},
		{"publish"}})
	partition := pick(m.t, []int{-1, 0, 1, 2})
	var doomed []int
	for _, f := range m.fields() {
		kind, _, _ := strings.Cut(f.path, ".")
		if slices.Contains(kinds, kind) && f.name == "partition" && (partition < 0 || f.in[f.name] == partition) {
			doomed = append(doomed, f.line-1)
		}
	}
	for _, i := range slices.Backward(slices.Compact(doomed)) {
		m.lines = slices.Delete(m.lines, i, i+1)
	}
	m.note("%v of partition %d removed", kinds, partition)
}
