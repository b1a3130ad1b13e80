package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/sim"
)

// startEvery is the distance between the first seeds of a bug's starts.
const startEvery = 100_000

// planting is what came of one bug.
type planting struct {
	bug   bug
	seeds []int    // to catch it, by start; 0: missed
	by    []string // who saw it first, by start; empty: nobody
	// shrunk says whether its shrunk scenario is red with it; empty: there is none.
	// shown says the same of the scenarios that it names.
	shrunk string
	shown  []string
	err    error
}

// What a scenario is with a bug that it should show.
const (
	red    = "red"
	notRed = "NOT RED"
)

// first is the first seed of a start, the first of which is start 0.
func first(start int) int { return start*startEvery + 1 }

// plantAll plants the bugs, several at a time, each in processes of its own, and
// hands each over when all before it are done.
func (c *bugsCommand) plantAll(out *output, root, temp string, bugs []bug, done func(*planting)) {
	workers := c.Workers
	if workers <= 0 {
		workers = runtime.GOMAXPROCS(0)
	}
	results := make([]chan *planting, len(bugs))
	for i := range results {
		results[i] = make(chan *planting, 1)
	}
	next := make(chan int, len(bugs))
	for i := range bugs {
		next <- i
	}
	close(next)
	var tested atomic.Int64
	defer commandline.ShowProgress(out.stderr,
		func() string { return fmt.Sprintf("%d of %d bugs", tested.Load(), len(bugs)) })()
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for i := range next {
				results[i] <- c.plant(root, temp, bugs[i])
				tested.Add(1)
			}
		})
	}
	for i := range results {
		done(<-results[i])
	}
	wg.Wait()
}

// plant builds the simulator with the bug in, sweeps it from each start, and
// replays what the bug shrank to.
func (c *bugsCommand) plant(root, temp string, b bug) *planting {
	p := &planting{bug: b}
	if b.cannot != "" {
		return p
	}
	binary, err := b.build(root, temp)
	if err != nil {
		p.err = err
		return p
	}
	defer os.Remove(binary)
	p.replay(binary)
	if c.Replay {
		return p
	}
	for start := range max(c.Starts, 1) {
		seed, why, err := catch(binary, b.suite, first(start), p.enough(start, max(c.Starts, 1), c.Most))
		if p.err = err; err != nil {
			return p
		}
		by, n := checkerOf(why), 0
		if seed > 0 {
			n = seed - first(start) + 1
		}
		p.seeds, p.by = append(p.seeds, n), append(p.by, by)
	}
	return p
}

// shrunkFile is the scenario that the bug shrank to, if there is one.
func (p *planting) shrunkFile() string { return strings.TrimSuffix(p.bug.path, ".txt") + ".shrunk.txt" }

// replay replays what the bug shrank to, which says what it comes to with the bug,
// and the scenarios that show it, which say what they come to without.
func (p *planting) replay(binary string) {
	file := p.shrunkFile()
	if _, err := os.Stat(file); err == nil {
		printed, _ := exec.Command(binary, "scenario", file).Output()
		if p.shrunk = red; !strings.HasPrefix(string(printed), "ok ") {
			p.shrunk = notRed + ": run shrink again"
		}
	}
	for _, file := range p.bug.shown {
		err := exec.Command(binary, "scenario", p.bug.scenario(file)).Run()
		var exit *exec.ExitError
		switch {
		case errors.As(err, &exit):
			p.shown = append(p.shown, red)
		case err == nil:
			p.shown = append(p.shown, notRed)
		default:
			p.err = err
		}
	}
}

// printReplays prints which scenarios are not red that should be, or all.
func (p *planting) printReplays(out *output, all bool) {
	line := func(file, is string) {
		if good := is == red; all || !good {
			fmt.Fprintf(out, "scenario  bug %d %s is %s\n", p.bug.number, file, is)
		}
		if is != red {
			out.worsen(sim.SafetyBroken)
		}
	}
	if p.shrunk != "" {
		line(filepath.Base(p.shrunkFile()), p.shrunk)
	}
	for i, is := range p.shown {
		line(p.bug.shown[i], is)
	}
}

// summary is how many bugs a board's rows say were caught, and which took longest.
func summary(rows []string) string {
	planted, caught, worst, most := 0, 0, 0, 0
	for _, row := range rows {
		c := cells(row)
		if strings.HasPrefix(c[2], "cannot exist") {
			continue
		}
		planted++
		if !strings.HasPrefix(c[2], "MISSED") {
			caught++
			if n := numberOf(c[3]); n > most {
				most, worst = n, numberOf(row)
			}
		}
	}
	return fmt.Sprintf("summary   %d planted, %d caught; the worst median is %d seeds (bug %d)", planted, caught,
		most, worst)
}

// undecided begins what a run says that could not be judged: it shows no bug.
const undecided = "a verdict is undecided"

// catch returns the first of so many seeds that fails, or 0. Any check counts, because a run ends at its first
// violation, which hides those of other checks. The control sweep shows that the seed passes without the bug.
func catch(binary string, suite sim.Suite, from, most int) (seed int, why string, err error) {
	for last := from + most - 1; from <= last; from = seed + 1 {
		cmd := exec.Command(binary, "sweep", "--first", "--workers=1", fmt.Sprintf("--seeds=%d..%d", from, last),
			"--suite="+string(suite))
		printed, err := cmd.Output()
		seed, why = firstVerdict(string(printed))
		if err != nil && seed == 0 {
			return 0, "", fmt.Errorf("%s: the sweep ended without a verdict: %w", filepath.Base(binary), err)
		}
		if !strings.HasPrefix(why, undecided) {
			return seed, why, nil
		}
	}
	return 0, "", nil
}

// moment is what an invariant's verdict says of when it broke.
var moment = regexp.MustCompile(` at [0-9.]+s$`)

// checkerOf names who gave a verdict: an invariant, a verdict on the history, or
// the first words of what was not reached.
func checkerOf(why string) string {
	name, _, _ := strings.Cut(why, ": ")
	return moment.ReplaceAllString(name, "")
}

// median of a bug's starts; 0 if it was missed in half of them or more.
func (p *planting) median() int {
	seeds := slices.Clone(p.seeds)
	for i := range seeds {
		if seeds[i] == 0 {
			seeds[i] = 1 << 30
		}
	}
	slices.Sort(seeds)
	if m := seeds[(len(seeds)-1)/2]; m < 1<<30 {
		return m
	}
	return 0
}

// enough is how many seeds the next of so many starts needs to try. Once as many
// have caught the bug as decide the median, more seeds than the slowest of them
// took would change nothing; and when most have missed it, neither would any.
func (p *planting) enough(done, starts, most int) int {
	seeds := slices.Clone(p.seeds)
	seeds = slices.DeleteFunc(seeds, func(n int) bool { return n == 0 })
	slices.Sort(seeds)
	decides := (starts - 1) / 2
	switch {
	case len(seeds) > decides:
		return seeds[decides]
	case len(seeds)+starts-done <= decides:
		return 0
	}
	return most
}

// row is the board's row for it; good says that it counts as caught.
func (p *planting) row(most int) (row string, good bool) {
	b := &p.bug
	if b.cannot != "" {
		return fmt.Sprintf("| %d | %s (%s) | cannot exist: %s | |", b.number, b.name, b.seen, b.cannot), true
	}
	median := p.median()
	if median == 0 {
		return fmt.Sprintf("| %d | %s (%s) | MISSED | over %d |", b.number, b.name, b.seen, most), false
	}
	var by []string
	for i, name := range p.by {
		if p.seeds[i] > 0 && !slices.Contains(by, name) {
			by = append(by, name)
		}
	}
	return fmt.Sprintf("| %d | %s (%s) | %s | %d |", b.number, b.name, b.seen, strings.Join(by, ", "), median), true
}

const boardHead = "| number | bug | caught by | seeds to catch |\n| --- | --- | --- | --- |\n"

// boardPage is the generated part of scenarios/bugs/README.md.
func (c *bugsCommand) boardPage(plantings []*planting, rows []string, control string) string {
	var b strings.Builder
	fmt.Fprintf(&b, `## Seeds that detect the bugs

Measured with `+"`tapedeck-sim bugs --starts %d --most %d`"+`.
"Seeds to catch" counts the seeds of the bug's suite until any check fails. With several starts, it is the median of
sweeps from different first seeds. MISSED means that the count exceeds %d.

`, max(c.Starts, 1), c.Most, c.Most)
	b.WriteString(boardHead)
	for _, row := range rows {
		b.WriteString(row + "\n")
	}
	fmt.Fprintf(&b, "\n%s\n%s%s\n", summary(rows), reduced(plantings), control)
	writeShown(&b, plantings)
	writeShrunk(&b, plantings)
	return b.String()
}

// renewed is a page whose scenarios were replayed, and its seeds not swept, since it was written.
func renewed(page string, plantings []*planting) string {
	head, _, _ := strings.Cut(page, shownHead)
	lines := strings.SplitAfter(head, "\n")
	for i := range lines {
		if strings.HasPrefix(lines[i], "shrunk ") {
			lines[i] = reduced(plantings)
		}
	}
	var b strings.Builder
	b.WriteString(strings.Join(lines, ""))
	writeShown(&b, plantings)
	writeShrunk(&b, plantings)
	return b.String()
}

const shownHead = "\n## Scenarios that detect the bugs"

// writeShown lists the scenarios that tell a bug's story.
func writeShown(b *strings.Builder, plantings []*planting) {
	b.WriteString(shownHead + "\n\nEach scenario passes without the bug; red means that it fails with the bug.\n" +
		"`tapedeck-sim bugs --replay` replays them.\n\n| number | file | with the bug |\n| --- | --- | --- |\n")
	for _, p := range plantings {
		for i, is := range p.shown {
			fmt.Fprintf(b, "| %d | %s | %s |\n", p.bug.number, p.bug.shown[i], is)
		}
	}
}

// reduced is by how much the runs that show the bugs shrank, as the files say.
func reduced(plantings []*planting) string {
	var operations, faults []int
	for _, p := range plantings {
		content, err := os.ReadFile(p.shrunkFile())
		if p.shrunk == "" || err != nil {
			continue
		}
		var o, f [2]int
		for i, word := range []string{"before:", "after:"} {
			size := comment(string(content), word)
			_, size, _ = strings.Cut(size, "client operations ")
			fmt.Sscanf(size, "%d · faults %d", &o[i], &f[i])
		}
		operations = append(operations, 100-100*o[1]/max(o[0], 1))
		if f[0] > 0 {
			faults = append(faults, 100-100*f[1]/f[0])
		}
	}
	if len(operations) == 0 || len(faults) == 0 {
		return ""
	}
	slices.Sort(operations)
	slices.Sort(faults)
	return fmt.Sprintf("shrunk    %d runs: client operations by %d %%, faults by %d %% (medians)\n", len(operations),
		operations[len(operations)/2], faults[len(faults)/2])
}

// writeShrunk lists what the bugs shrank to, as the files say.
func writeShrunk(b *strings.Builder, plantings []*planting) {
	b.WriteString("\n## Reduced scenarios\n\n" +
		"`tapedeck-sim shrink --bug NUMBER` generates these files. Each fails with its bug and passes without it.\n\n" +
		"| number | file | with the bug | before | after |\n| --- | --- | --- | --- | --- |\n")
	for _, p := range plantings {
		file := p.shrunkFile()
		content, err := os.ReadFile(file)
		if p.shrunk == "" || err != nil {
			continue
		}
		fmt.Fprintf(b, "| %d | %s | %s | %s | %s |\n", p.bug.number, filepath.Base(file), p.shrunk,
			comment(string(content), "before:"), comment(string(content), "after:"))
	}
}

// comment is what a file's comment says after a word.
func comment(content, word string) string {
	for line := range strings.Lines(content) {
		if rest, ok := strings.CutPrefix(line, "# "+word); ok {
			return strings.TrimSpace(rest)
		}
	}
	return ""
}
