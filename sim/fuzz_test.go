package sim

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// FuzzTape searches tapes. What steers the search is which points a run passed, and
// how often: each fault on each phase of each role is one of them.
//
// With TAPEDECK_SIM the runs are made by that binary of tapedeck-sim, as the search's
// own instrumentation of the whole core would drown the points in noise (and take
// twice the time). With TAPEDECK_TAPES each run leaves a line in a file in that
// folder: its CPU time in nanoseconds, its exit code, and the points that it passed.
func FuzzTape(f *testing.F) {
	for seed := range uint64(4) {
		f.Add(seed+1, []byte{}, []byte{}, []byte{}, []byte{}, []byte{}, []byte{})
		o, w := bytes.Repeat([]byte{byte(40 * seed)}, 200), bytes.Repeat([]byte{byte(251 * seed), 90}, 200)
		f.Add(seed+1, o, w, w, o, w, w)
	}
	f.Fuzz(func(t *testing.T, seed uint64, a, b, c, d, e, g []byte) {
		tape := Tape{Seed: seed, Lanes: [Lanes][]byte{a, b, c, d, e, g}}
		r := playTape(t, &tape)
		for i, name := range Probes() {
			pass(i, r.probes[name])
		}
		r.note(t)
		if r.exit != Passed {
			t.Fatalf("%s: keep what follows as a file, and run: tapedeck-sim run --tape FILE\n%s\n%s", ExitName(r.exit),
				r.why, tape.String())
		}
	})
}

// played is what a tape came to.
type played struct {
	probes map[string]int
	exit   int
	why    string
	cpu    time.Duration
}

func playTape(t *testing.T, tape *Tape) (p played) {
	binary := os.Getenv("TAPEDECK_SIM")
	if binary == "" {
		r := Run(FromTape(*tape), nil)
		return played{r.Probes, r.Exit, r.Why + "\n" + r.Stack, 0}
	}
	cmd := exec.Command(binary, "run", "--tape", "-")
	cmd.Stdin = strings.NewReader(tape.String())
	printed, err := cmd.Output()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	p = played{map[string]int{}, cmd.ProcessState.ExitCode(), string(printed),
		cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}
	for line := range strings.Lines(p.why) {
		if rest, ok := strings.CutPrefix(line, "probe "); ok {
			count, name, _ := strings.Cut(strings.TrimSpace(rest), " ")
			p.probes[name], _ = strconv.Atoi(count)
		}
	}
	return p
}

// note adds the run to the file of this process.
func (p *played) note(t *testing.T) {
	dir := os.Getenv("TAPEDECK_TAPES")
	if dir == "" {
		return
	}
	f, err := os.OpenFile(filepath.Join(dir, fmt.Sprintf("%d.txt", os.Getpid())),
		os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	fmt.Fprintf(f, "%d %d %s\n", p.cpu, p.exit, strings.Join(slices.Sorted(maps.Keys(p.probes)), "|"))
}

// pass goes through the code of one point as often as a run passed it, up to 128
// times. The search sees functions, and how often each was gone through to the next
// power of two: so that is what it keeps tapes for.
func pass(point, times int) {
	for range min(times, 128) {
		edges[point]()
	}
}

var passed int

// edges has a function per point: each is code of its own to the search.
var edges = [...]func(){
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
	func() { passed++ }, func() { passed++ }, func() { passed++ }, func() { passed++ },
}
