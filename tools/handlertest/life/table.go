package life

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// A figure is worse than a baseline's if it exceeds it both by this share and by this time.
const (
	tolerancePercent = 20
	toleranceTime    = 2 * time.Second
)

// Cell is the result of one client in one event.
type Cell struct {
	Figures
	Job      time.Duration // the length of a job
	Messages int
	// Failures are the workers that ended by themselves or had to be killed, and a subscription that did not drain.
	Failures []string `json:",omitempty"`
	// Earlier are the runs before this one, if the cell was measured again.
	Earlier []Figures `json:",omitempty"`
}

func (c Cell) runs() []Figures { return append(slices.Clone(c.Earlier), c.Figures) }

// Table is one run on one system.
type Table struct {
	System string
	// MayBreakOrder says that only the cells which kept the order are baselines.
	MayBreakOrder bool            `json:",omitempty"`
	Cells         map[string]Cell // by "event/client/jobs"
}

// Load reads a table that Save has written.
func Load(file string) (*Table, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	t := &Table{}
	if err := json.Unmarshal(data, t); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if len(t.Cells) == 0 {
		return nil, fmt.Errorf("%s has no cells", file)
	}
	return t, nil
}

// Save writes JSON with a line for each cell.
func (t *Table) Save(file string) error {
	data, err := json.Marshal(t)
	if err != nil {
		return err
	}
	text := string(data)
	for name := range t.Cells {
		text = strings.Replace(text, `"`+name+`":`, "\n"+`"`+name+`":`, 1)
	}
	return os.WriteFile(file, []byte(text+"\n"), 0o644)
}

// Add adds a run of a cell.
func (t *Table) Add(name string, c Cell) {
	if earlier, ok := t.Cells[name]; ok {
		c.Earlier = earlier.runs()
		c.Failures = slices.Concat(earlier.Failures, c.Failures)
	}
	t.Cells[name] = c
}

func (t *Table) names() []string { return slices.Sorted(maps.Keys(t.Cells)) }

// Format returns a row for each cell of the first table, and a column for each table.
func Format(tables ...*Table) string {
	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 3, ' ', 0)
	row := "wait, repeats, violations, unseen"
	for _, t := range tables {
		row += "\t" + t.System
	}
	_, _ = fmt.Fprintln(columns, row)
	for _, name := range tables[0].names() {
		row := name
		for _, t := range tables {
			row += "\t"
			if c, ok := t.Cells[name]; ok {
				row += c.format()
			}
		}
		_, _ = fmt.Fprintln(columns, row)
	}
	_ = columns.Flush()
	return text.String()
}

func (c Cell) format() string {
	var runs []string
	for _, f := range c.runs() {
		runs = append(runs, fmt.Sprintf("%5.1fs %3d %2d %2d", f.Wait.Seconds(), f.Repeats, len(f.Violations), f.Unseen))
	}
	return strings.Join(runs, " /")
}

// Compare returns a line for each fault of a table, and for each figure that is worse than on another system.
//
// Waits and repeats depend on which worker happens to get a message. They are therefore worse only if each run of the
// cell is worse than all runs on that system. The other figures count in any run.
func Compare(t *Table, baselines []*Table) (problems []string) {
	for _, name := range t.names() {
		c := t.Cells[name]
		found := slices.Clone(c.Failures)
		for _, f := range c.runs() {
			found = append(found, f.Violations...)
			if f.Unfinished > 0 {
				found = append(found, fmt.Sprintf("%d messages are neither done nor dead letters", f.Unfinished))
			}
		}
		for _, problem := range append(found, t.Regressions(name, baselines)...) {
			problems = append(problems, name+": "+problem)
		}
	}
	return problems
}

// Regressions returns a line for each figure of a cell that is worse than on another system.
func (t *Table) Regressions(name string, baselines []*Table) (problems []string) {
	c, ok := t.Cells[name]
	if !ok {
		return nil
	}
	own := c.Figures
	for _, f := range c.Earlier {
		own.Wait = min(own.Wait, f.Wait)
		own.Repeats = min(own.Repeats, f.Repeats)
		own.Unseen = max(own.Unseen, f.Unseen)
	}
	limits := worstBySystem(baselines, name)
	for _, system := range slices.Sorted(maps.Keys(limits)) {
		base := limits[system]
		if isWorse(own.Wait, base.Wait) {
			problems = append(problems,
				fmt.Sprintf("a wait of %.1fs; on %s %.1fs", own.Wait.Seconds(), system, base.Wait.Seconds()))
		}
		// Repeats count by the time that they take.
		if isWorse(time.Duration(own.Repeats)*c.Job, time.Duration(base.Repeats)*c.Job) {
			problems = append(problems, fmt.Sprintf("%d repeats; on %s %d", own.Repeats, system, base.Repeats))
		}
		// Google's libraries nack their buffers when they stop, and those nacks count, as in Google's service.
		nacksBuffers := strings.Contains(name, "/google-")
		if !nacksBuffers && 100*own.Unseen > (100+tolerancePercent)*base.Unseen {
			problems = append(problems, fmt.Sprintf("%d unseen dead letters; on %s %d", own.Unseen, system, base.Unseen))
		}
	}
	return problems
}

func worstBySystem(baselines []*Table, name string) map[string]Figures {
	worst := map[string]Figures{}
	for _, b := range baselines {
		c, ok := b.Cells[name]
		if !ok {
			continue
		}
		for _, f := range c.runs() {
			if b.MayBreakOrder && len(f.Violations) > 0 {
				continue
			}
			other := worst[b.System]
			worst[b.System] = Figures{
				Wait:    max(f.Wait, other.Wait),
				Repeats: max(f.Repeats, other.Repeats),
				Unseen:  max(f.Unseen, other.Unseen),
			}
		}
	}
	return worst
}

func isWorse(d, base time.Duration) bool {
	return d > base+max(base*tolerancePercent/100, toleranceTime)
}
