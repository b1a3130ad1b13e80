// Package appreplay holds what sim/apptest and tapedeck-sim test exchange: fault files, and the
// request and report of a test process.
//
// A fault file names a test and a seed, and lists the faults that replace those of the seed:
//
//	test TestPayments
//	seed 7
//	fault "node crash" at=1.5s for=4s target=n2
//	fault "crash after delivery" at=3.214s for=6s after=12ms
package appreplay

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Extension ends the name of a fault file.
const Extension = ".faults"

const maxPlanBytes = 16 << 20

// Fault is one injection.
type Fault struct {
	Kind string
	// Call counts the test's calls of StartFaults from 0, and At is the time since that call.
	Call    int
	At, For time.Duration
	// After delays the crash of a fault that waits for a request. For a slow link, it is the extra latency.
	After  time.Duration
	Target string
	// Point is the beginning of the name of the statement, HTTP call or crash point that the fault waits for.
	Point string
	// Skip is the number of matching requests or points that the fault lets pass.
	Skip int
	// Optional lets a run pass although the fault has had no effect.
	Optional bool
}

// String returns the fault's line in a file.
func (f Fault) String() string {
	line := fmt.Sprintf("fault %q at=%v for=%v", f.Kind, f.At, f.For)
	if f.After != 0 {
		line += fmt.Sprint(" after=", f.After)
	}
	if f.Target != "" {
		line += " target=" + f.Target
	}
	if f.Point != "" {
		line += fmt.Sprintf(" point=%q", f.Point)
	}
	if f.Skip != 0 {
		line += fmt.Sprint(" skip=", f.Skip)
	}
	if f.Call != 0 {
		line += fmt.Sprint(" call=", f.Call+1)
	}
	if f.Optional {
		line += " optional"
	}
	return line
}

// Plan is a fault file.
type Plan struct {
	Path   string // empty unless the plan was read from a file
	Test   string
	Seed   uint64
	Faults []Fault // by Call, then At
}

// String returns the text of the file.
func (p Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "test %s\nseed %d\n", p.Test, p.Seed)
	for _, f := range p.Faults {
		fmt.Fprintln(&b, f)
	}
	return b.String()
}

// AsObserved returns the plan with the faults made optional that had no effect in the reported run.
func (p Plan) AsObserved(report Report) Plan {
	if report.Coverage == nil { // the run did not get as far as reporting the effects
		return p
	}
	p.Faults = slices.Clone(p.Faults)
	for i, f := range p.Faults {
		p.Faults[i].Optional = !slices.Contains(report.Effective, f)
	}
	return p
}

// Saved reads the fault files in the testdata directory of the package in dir.
func Saved(dir string) (plans []Plan, err error) {
	dir = filepath.Join(dir, "testdata")
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), Extension) {
			plan, failure := ReadPlan(filepath.Join(dir, entry.Name()))
			plans, err = append(plans, plan), errors.Join(err, failure)
		}
	}
	return plans, err
}

// ReadPlan reads a fault file.
func ReadPlan(path string) (Plan, error) {
	file, err := os.Open(path)
	if err != nil {
		return Plan{}, err
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(io.LimitReader(file, maxPlanBytes+1))
	if err != nil {
		return Plan{}, err
	}
	if len(text) > maxPlanBytes {
		return Plan{}, fmt.Errorf("%s is larger than %d MiB", path, maxPlanBytes>>20)
	}
	return parsePlan(path, string(text))
}

func parsePlan(path, text string) (p Plan, err error) {
	p.Path = path
	hasSeed := false
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case word == "" || word[0] == '#':
		case word == "test" && p.Test == "":
			p.Test = strings.TrimSpace(rest)
		case word == "seed" && !hasSeed:
			p.Seed, err = strconv.ParseUint(strings.TrimSpace(rest), 10, 64)
			hasSeed = true
		case word == "fault":
			var f Fault
			f, err = parseFault(strings.TrimSpace(rest))
			p.Faults = append(p.Faults, f)
		default:
			err = fmt.Errorf("unexpected %.40q: a file has one test line, one seed line and fault lines", word)
		}
		if err != nil {
			return p, fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
	}
	if p.Test == "" || !hasSeed {
		return p, fmt.Errorf("%s: the line test NAME or seed NUMBER is missing", path)
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Or(a.Call-b.Call, cmp.Compare(a.At, b.At)) })
	return p, nil
}

// faultField matches a field of a fault line. A value in quotes can contain spaces.
var faultField = regexp.MustCompile(`("(\\.|[^"\\])*"|\S)+`)

func parseFault(text string) (f Fault, err error) {
	quoted, err := strconv.QuotedPrefix(text)
	if err != nil {
		return f, errors.New(`expected a kind in quotes, such as fault "node crash"`)
	}
	f.Kind, _ = strconv.Unquote(quoted)
	durations := map[string]*time.Duration{"at": &f.At, "for": &f.For, "after": &f.After}
	for _, field := range faultField.FindAllString(text[len(quoted):], -1) {
		key, value, _ := strings.Cut(field, "=")
		switch d := durations[key]; {
		case d != nil:
			if *d, err = time.ParseDuration(value); err != nil || *d < 0 {
				return f, fmt.Errorf("%.40q: expected a duration such as 1.5s", field)
			}
		case key == "target":
			f.Target = value
		case key == "point":
			if f.Point, err = strconv.Unquote(value); err != nil {
				return f, fmt.Errorf(`%.40q: expected a name in quotes, such as point="POST mail/send"`, field)
			}
		case key == "skip":
			if f.Skip, err = strconv.Atoi(value); err != nil || f.Skip < 0 {
				return f, fmt.Errorf("%.40q: expected a number from 0", field)
			}
		case field == "optional":
			f.Optional = true
		case key == "call":
			if f.Call, err = strconv.Atoi(value); err != nil || f.Call < 1 {
				return f, fmt.Errorf("%.40q: expected a number from 1", field)
			}
			f.Call--
		default:
			return f, fmt.Errorf("unknown field %.40q: the fields are at, for, after, target, point, skip, call "+
				"and optional", key)
		}
	}
	if f.For == 0 {
		return f, errors.New("the fault has no duration; add one such as for=2s")
	}
	return f, nil
}

// Pattern returns the value of go test's -run flag that selects the named test.
func Pattern(test string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
}
