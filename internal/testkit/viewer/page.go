// Package viewer writes a simulated run as one HTML page that needs nothing else:
// style, program and data are in it, and it asks no network for anything.
//
// It owns the page and what its data look like. Invariants: whatever the texts of
// a run hold, they are data to the page, never markup or program; how much a page
// holds is bounded by sim.Film's bounds, and the page says what was left out.
//
// Units: moments are nanoseconds of virtual time since the run began.
package viewer

import (
	"cmp"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/sim"
)

//go:embed page.html
var frame string

//go:embed page.css
var style string

//go:embed page.js
var program string

// Run is what a page shows.
type Run struct {
	Title   string
	Options string // in full, for people; may be empty
	Film    *sim.Film
	Exit    int
	Why     string
	// Broken is the invariant, if one broke.
	Broken  *sim.Violation
	Report  checker.Report
	History *checker.History // what Report's calls are numbers in; nil: none

	// Verdict replaces the name of Exit, unless it is empty.
	Verdict string
	// ClientLanes is the number of the film's first nodes that are clients.
	ClientLanes int
	// Stories follow the failed verdicts. The page opens on the first of them all.
	Stories []Story
}

// Story is what happened to a message that a failed test has asked about.
type Story struct {
	Title, Detail string
	Steps         []Step
}

// Step is an event of a story.
type Step struct {
	At   time.Duration
	Text string
}

// mostCalls is how many calls of one failed verdict are shown.
const mostCalls = 50

// data is what the program reads. Lists of numbers stand for many equal objects.
type data struct {
	Title    string    `json:"title"`
	Options  string    `json:"options"`
	Passed   bool      `json:"passed"`
	Exit     string    `json:"exit"`
	Why      string    `json:"why"`
	Claims   string    `json:"claims"`
	BrokenAt int64     `json:"brokenAt"` // -1: no invariant broke
	Failures []failure `json:"failures"`
	End      int64     `json:"end"`
	Nodes    []string  `json:"nodes"`
	Clients  int       `json:"clients"` // how many of the first nodes are clients
	Groups   []string  `json:"groups"`
	Texts    []string  `json:"texts"`
	Packets  [][]int64 `json:"packets"` // sent, got, from, to, lost, kind, text, groups…
	Calls    [][]int64 `json:"calls"`   // from, to, node, client, kind, text, outcome, answer
	Marks    [][]int64 `json:"marks"`   // at, node, kind, text, group
	Leads    [][]int64 `json:"leads"`   // from, to, node, group, term
	Lines    []line    `json:"lines"`
	Bars     bars      `json:"bars"`
	Left     []string  `json:"left"` // what the page does not hold
	texts    map[string]int64
}

type failure struct {
	Name   string `json:"name"`
	Detail string `json:"detail"`
	Calls  []op   `json:"calls"`
}

type op struct {
	From int64  `json:"from"`
	To   int64  `json:"to"` // -1: never answered
	Text string `json:"text"`
}

type line struct {
	Kind   string   `json:"kind"`
	Name   string   `json:"name"`
	Group  int      `json:"group"`
	Node   int      `json:"node"`
	At     []int64  `json:"at"`
	Values []uint64 `json:"values"`
}

type bars struct {
	Width int64 `json:"width"`
	Sent  []int `json:"sent"`
	Lost  []int `json:"lost"`
}

// Write writes the page.
func Write(w io.Writer, r Run) error {
	encoded, err := json.Marshal(newData(r)) // escapes <, > and &: it cannot end its element
	if err != nil {
		return err
	}
	_, err = strings.NewReplacer(
		"{{title}}", html.EscapeString(r.Title),
		"{{style}}", style,
		"{{program}}", program,
		"{{styleHash}}", sourceHash(style),
		"{{programHash}}", sourceHash(program),
		"{{data}}", string(encoded),
	).WriteString(w, frame)
	return err
}

// sourceHash allows one inline script or style in a content security policy.
func sourceHash(source string) string {
	sum := sha256.Sum256([]byte(strings.ReplaceAll(source, "\r\n", "\n"))) // as the HTML parser reads it
	return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
}

func newData(r Run) *data {
	f := r.Film
	d := &data{Title: r.Title, Options: r.Options, Passed: r.Exit == sim.Passed, Exit: sim.ExitName(r.Exit), Why: r.Why,
		BrokenAt: -1, End: int64(f.End), Groups: append([]string{}, f.Groups...), texts: map[string]int64{},
		Packets: [][]int64{}, Calls: [][]int64{}, Marks: [][]int64{}, Leads: [][]int64{}, Failures: []failure{},
		Lines: []line{}, Left: []string{}, Nodes: []string{}, Texts: []string{}}
	d.Exit = cmp.Or(r.Verdict, d.Exit)
	d.Clients = r.ClientLanes
	if len(r.Report.Verdicts) > 0 {
		d.Claims = r.Report.Line()
	}
	if r.Broken != nil {
		d.BrokenAt = int64(r.Broken.At)
	}
	for _, n := range f.Nodes {
		d.Nodes = append(d.Nodes, string(n))
	}
	d.film(f)
	d.failures(r)
	d.stories(r.Stories)
	d.left(f)
	return d
}

// text is a text's number: most are there many times.
func (d *data) text(s string) int64 {
	i, known := d.texts[s]
	if !known {
		i = int64(len(d.Texts))
		d.texts[s], d.Texts = i, append(d.Texts, s)
	}
	return i
}

func (d *data) film(f *sim.Film) {
	for _, list := range [][]sim.Packet{f.Rare.List, f.Packets.List} {
		for i := range list {
			p := &list[i]
			row := []int64{int64(p.Sent), int64(p.Got), int64(p.From), int64(p.To), 0, d.text(p.Kind), d.text(p.Text)}
			if p.Lost {
				row[4] = 1
			}
			for _, g := range p.Groups {
				row = append(row, int64(g))
			}
			d.Packets = append(d.Packets, row)
		}
	}
	for _, c := range f.Calls.List {
		to := int64(c.To)
		if c.Outcome == "" {
			to = -1
		}
		d.Calls = append(d.Calls, []int64{int64(c.From), to, int64(c.Node), d.text(c.Client), d.text(c.Kind),
			d.text(c.Text), d.text(c.Outcome), d.text(c.Answer)})
	}
	for _, m := range f.Marks.List {
		d.Marks = append(d.Marks, []int64{int64(m.At), int64(m.Node), d.text(m.Kind), d.text(m.Text), int64(m.Group)})
	}
	for _, l := range f.Leads.List {
		to := int64(l.To)
		if to == 0 {
			to = int64(f.End)
		}
		d.Leads = append(d.Leads, []int64{int64(l.From), to, int64(l.Node), int64(l.Group), int64(l.Term)})
	}
	for _, l := range f.Lines {
		out := line{Kind: l.Kind, Name: l.Name, Group: l.Group, Node: l.Node}
		for _, p := range l.Points.List {
			out.At, out.Values = append(out.At, int64(p.At)), append(out.Values, p.Value)
		}
		d.Lines = append(d.Lines, out)
	}
	d.Bars = bars{int64(f.Bars.Width), append([]int{}, f.Bars.Sent...), append([]int{}, f.Bars.Lost...)}
}

// failures are the failed verdicts with the calls that they rest on.
func (d *data) failures(r Run) {
	if r.Broken != nil {
		d.Failures = append(d.Failures, failure{Name: r.Broken.Invariant, Detail: r.Broken.String(), Calls: []op{}})
	}
	for _, v := range r.Report.Failures() {
		f := failure{Name: v.Name, Detail: v.Detail, Calls: []op{}}
		for _, i := range v.Ops[:min(len(v.Ops), mostCalls)] {
			if r.History == nil || i >= len(r.History.Ops) {
				continue
			}
			o := &r.History.Ops[i]
			text, err := json.Marshal(o)
			if err != nil {
				continue
			}
			to := int64(o.Return)
			if o.Return == checker.Open {
				to = -1
			}
			f.Calls = append(f.Calls, op{int64(o.Call), to, o.Kind() + " " + string(text)})
		}
		d.Failures = append(d.Failures, f)
	}
}

// stories shows the last steps of each story as the calls of a failure.
func (d *data) stories(stories []Story) {
	for _, story := range stories {
		f := failure{Name: story.Title, Detail: story.Detail, Calls: []op{}}
		for _, step := range story.Steps[max(0, len(story.Steps)-mostCalls):] {
			f.Calls = append(f.Calls, op{From: int64(step.At), To: int64(step.At), Text: step.Text})
		}
		d.Failures = append(d.Failures, f)
	}
}

// left says what the page does not hold.
func (d *data) left(f *sim.Film) {
	note := func(what string, seen, kept int) {
		if seen > kept {
			d.Left = append(d.Left, fmt.Sprintf("%d of %d %s", kept, seen, what))
		}
	}
	note("election and snapshot packets", f.Rare.Seen, len(f.Rare.List))
	note("other packets", f.Packets.Seen, len(f.Packets.List))
	note("client calls", f.Calls.Seen, len(f.Calls.List))
	note("marks", f.Marks.Seen, len(f.Marks.List))
	note("leadership periods", f.Leads.Seen, len(f.Leads.List))
	if f.Left > 0 {
		d.Left = append(d.Left, "only some high watermark and cursor lines")
	}
	if f.From > 0 || f.Until > 0 {
		until := "the end"
		if f.Until > 0 {
			until = f.Until.Round(time.Microsecond).String()
		}
		d.Left = append(d.Left, fmt.Sprintf("packets and calls from %v to %s only", f.From, until))
	}
}
