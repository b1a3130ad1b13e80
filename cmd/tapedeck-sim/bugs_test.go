package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func allBugs(t *testing.T) (root string, bugs []bug) {
	t.Helper()
	root, err := moduleRoot()
	if err == nil {
		bugs, err = readBugs(root, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return root, bugs
}

// Every planted bug applies to the product's text as it stands.
func TestBugsApply(t *testing.T) {
	root, bugs := allBugs(t)
	for i, b := range bugs {
		if i > 0 && bugs[i-1].number == b.number {
			t.Errorf("%s and %s have one number", bugs[i-1].path, b.path)
		}
		if len(b.edits) == 0 {
			continue // it cannot exist here
		}
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			if _, err := b.overlay(root, t.TempDir()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestCatchCountsTheFirstDecidedFailure(t *testing.T) {
	const undecidedSeed = "verdict   seed 2 undecided: " + undecided
	for _, c := range []struct {
		name, script string
		seed         int
		fails        bool
	}{
		{"missed", "exit 0", 0, false},
		{"any check", "echo 'verdict   seed 3 safety broken: a new check at 1.5s: details'; exit 1", 3, false},
		{"only undecided", "[ $4 = --seeds=3..9 ] && exit 0; echo '" + undecidedSeed + "'; exit 3", 0, false},
		{"after undecided", "[ $4 = --seeds=3..9 ] && echo 'verdict   seed 7 safety broken: gap' || echo '" +
			undecidedSeed + "'; exit 1", 7, false},
		{"crash", "exit 2", 0, true},
	} {
		simulator := filepath.Join(t.TempDir(), "simulator")
		if err := os.WriteFile(simulator, []byte("#!/bin/sh\n"+c.script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		seed, _, err := catch(simulator, faultSuite, 1, 9)
		if seed != c.seed || (err != nil) != c.fails {
			t.Errorf("%s: seed %d, %v; want seed %d", c.name, seed, err, c.seed)
		}
	}
}

func TestBugFilesThatCannotBeMeant(t *testing.T) {
	const good = "number: 9\nname: n\nseen in: s\nfile: f.go\n---- text\na\n---- by\nb\n----\n"
	b, err := parseBug("good", good)
	if err != nil || b.number != 9 || b.edits[0] != (edit{"f.go", "a\n", "b\n"}) {
		t.Errorf("%+v, %v", b, err)
	}
	const cannot = "number: 9\nname: n\nseen in: s\ncannot exist because: there is\ncannot exist because: no such thing\n"
	if b, err := parseBug("cannot", cannot); err != nil || b.cannot != "there is no such thing" {
		t.Errorf("%+v, %v", b, err)
	}
	if b, err := parseBug("shown", "shown by: x.txt, y.txt\n"+good); err != nil || len(b.shown) != 2 {
		t.Errorf("%+v, %v", b, err)
	}
	for name, text := range map[string]string{
		"planted and impossible": good + "cannot exist because: x\n",
		"shown, not planted":     cannot + "shown by: x.txt\n",
		"no number":              strings.Replace(good, "number: 9\n", "", 1),
		"no end":                 strings.TrimSuffix(good, "----\n"),
		"stray":                  good + "stray\n",
		"no file":                strings.Replace(good, "file: f.go\n", "", 1),
	} {
		if _, err := parseBug(name, text); err == nil {
			t.Errorf("%s: is taken", name)
		}
	}
}

func TestParseSeeds(t *testing.T) {
	if from, to, err := parseSeeds("3..17"); from != 3 || to != 17 || err != nil {
		t.Errorf("3..17 gives %d, %d, %v", from, to, err)
	}
	if from, to, err := parseSeeds("5"); from != 5 || to != 5 || err != nil {
		t.Errorf("5 gives %d, %d, %v", from, to, err)
	}
	for _, s := range []string{"", "a..b", "9..1", "1.."} {
		if _, _, err := parseSeeds(s); err == nil {
			t.Errorf("%q is taken", s)
		}
	}
}

func TestSeedsThatDecideTheMedian(t *testing.T) {
	for _, c := range []struct {
		seeds []int
		want  int
	}{
		{nil, 500}, {[]int{7}, 500}, {[]int{0}, 500}, {[]int{7, 90}, 90}, {[]int{90, 0}, 500}, {[]int{0, 0}, 0},
	} {
		p := planting{seeds: c.seeds}
		if n := p.enough(len(c.seeds), 3, 500); n != c.want {
			t.Errorf("after %v the third start tries %d seeds, not %d", c.seeds, n, c.want)
		}
	}
}

func TestWhatTheBugsShrankTo(t *testing.T) {
	_, bugs := allBugs(t)
	var plantings []*planting
	for _, b := range bugs {
		p := &planting{bug: b}
		content, err := os.ReadFile(p.shrunkFile())
		if err != nil {
			continue
		}
		p.shrunk, plantings = red, append(plantings, p)
		commands := 0
		fmt.Sscanf(strings.Split(comment(string(content), "after:"), "· commands ")[1], "%d", &commands)
		if commands < 1 || commands > 25 {
			t.Errorf("%s has %d commands, not 1 to 25", p.shrunkFile(), commands)
		}
	}
	line := reduced(plantings)
	t.Log(line)
	if n := len(plantings); n < 10 || !strings.Contains(line, fmt.Sprintf(" %d runs", n)) {
		t.Errorf("%d bugs were shrunk", n)
	}
}

// A few bugs' rows take the place of their former ones, and all others stay.
func TestSomeBugsAreRenewed(t *testing.T) {
	c := bugsCommand{Starts: 1, Most: 9}
	of := func(n, seeds int, by string) *planting {
		b := bug{number: n, name: fmt.Sprint("bug ", n), seen: "NATS", shown: []string{"a.txt"}}
		return &planting{bug: b,
			seeds: []int{seeds}, by: []string{by}, shown: []string{red}}
	}
	page := func(ps ...*planting) string {
		var rows []string
		for _, p := range ps {
			row, _ := p.row(c.Most)
			rows = append(rows, row)
		}
		return c.boardPage(ps, rows, "control")
	}
	old := page(of(1, 3, "lost write"), of(2, 8, "gap"), of(3, 1, "gap"))
	got, err := joined(old, page(of(2, 5, "duplicate"), of(4, 7, "fatal")))
	want := page(of(1, 3, "lost write"), of(2, 5, "duplicate"), of(3, 1, "gap"), of(4, 7, "fatal"))
	if err != nil || got != want {
		t.Errorf("%v; the page is\n%s\nand not\n%s", err, got, want)
	}
	if _, err := joined("something else", old); err == nil {
		t.Error("a file that is no board was taken for one")
	}
}

const reportFile = "../../scenarios/bugs/README.md"

func TestManualHasTheReportsSummary(t *testing.T) {
	const page = "../../docs/internals/bugs.md"
	report, err := os.ReadFile(reportFile)
	manual, pageErr := os.ReadFile(page)
	if err := errors.Join(err, pageErr); err != nil {
		t.Fatal(err)
	}
	_, generated, _ := strings.Cut(string(report), reportMarker)
	figures := strings.TrimSpace(parts(generated)[0].after)
	if !strings.HasPrefix(figures, "summary ") || !strings.Contains(string(manual), figures) {
		t.Errorf("%s must have the report's summary:\n%s", page, figures)
	}
}

// Full and partial updates of the report keep the prose above it.
func TestReportUpdatesKeepTheProse(t *testing.T) {
	original, err := os.ReadFile(reportFile)
	if err != nil {
		t.Fatal(err)
	}
	prose, _, found := strings.Cut(string(original), reportMarker)
	if !found {
		t.Fatal("the page has no marker, so --write would replace all of it")
	}
	c := bugsCommand{Starts: 1, Most: 9}
	p := &planting{bug: bug{number: 999, name: "new"}, seeds: []int{3}, by: []string{"gap"}}
	row, _ := p.row(c.Most)
	report := c.boardPage([]*planting{p}, []string{row}, "control")
	for partial, update := range map[bool]func(string) (string, error){
		true:  func(old string) (string, error) { return joined(old, report) },
		false: func(string) (string, error) { return report, nil },
	} {
		file := filepath.Join(t.TempDir(), "bugs.md")
		if err := updateReport(file, partial, update); (err != nil) != partial {
			t.Errorf("partial=%t, missing file: %v", partial, err)
		}
		if err := errors.Join(os.WriteFile(file, original, 0o600), updateReport(file, partial, update)); err != nil {
			t.Fatal(err)
		}
		page, err := os.ReadFile(file)
		got, kept := strings.CutPrefix(string(page), prose+reportMarker)
		if err != nil || !kept || !strings.Contains(got, row) || strings.Contains(got, "\n| 1 | ") != partial {
			t.Errorf("partial=%t: %v; the page is\n%s", partial, err, page)
		}
	}
}

// A replay renews what the board says of scenarios, and leaves the rest.
func TestARenewedPageKeepsItsSeeds(t *testing.T) {
	c := bugsCommand{Starts: 1, Most: 9}
	p := &planting{bug: bug{number: 2, name: "ack before fsync", seen: "NATS", shown: []string{"a.txt"}},
		seeds: []int{3}, by: []string{"lost write"}, shown: []string{notRed}}
	row, _ := p.row(c.Most)
	page := c.boardPage([]*planting{p}, []string{row}, "control")
	p.seeds, p.shown = nil, []string{red}
	if got, want := renewed(page, []*planting{p}), strings.Replace(page, notRed, red, 1); got != want {
		t.Errorf("the page is\n%s\nand not\n%s", got, want)
	}
}
