//go:build integration

package kafkaclients

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/tapedeck/tapedeck/core/compat"
)

var (
	matrixSeeds = flag.String("matrix-seeds", "",
		"run the whole matrix with the seeds N or FROM..TO, instead of a sample")
	matrixClients = flag.String("matrix-clients", "",
		"with -matrix-seeds, run only the clients that match this expression")
	matrixFault = flag.String("matrix-fault", "",
		"with -matrix-seeds, inject only this long fault, or only the short ones: exec")
	matrixKafka = flag.Bool("matrix-kafka", false, "with -matrix-seeds, inject the long faults into Apache Kafka")
)

const (
	// shortFaults names the faults of tapedeck-sim exec.
	shortFaults = "exec"
	// clientsPerExec share a cluster. With more, the faults would seldom kill each one's static member.
	clientsPerExec = 3
)

// Each seed has one long fault, in this order. Every other round is secured.
var (
	longFaults      = []string{"stop", "upgrade", "store", "kill", "recover"}
	longKafkaFaults = []string{"stop", "kill", "pause"}
)

// matrix is a build of the command matrix and its clients.
type matrix struct {
	dir string
	env []string
}

// TestIntegrationMatrix runs client libraries under faults. See the command matrix.
func TestIntegrationMatrix(t *testing.T) {
	t.Parallel()
	m := matrix{dir: t.TempDir()}
	if *matrixSeeds == "" {
		m.runSample(t)
		return
	}
	seeds := parseSeeds(t, *matrixSeeds)
	m.run(t, "build")
	listed := strings.Fields(string(must(exec.CommandContext(t.Context(), m.dir+"/matrix", "list").Output())))
	clients := selectClients(t, listed...)
	hasShortFaults := !*matrixKafka && len(clients) > 0 && (*matrixFault == "" || *matrixFault == shortFaults)
	hasLongFaults := len(clients) > 0 && *matrixFault != shortFaults
	if !hasShortFaults && !hasLongFaults {
		t.Fatal("the filters leave nothing to run")
	}
	m.run(t, "build", clients...)
	if hasLongFaults {
		m.runLongFaults(t, seeds, clients)
	}
	if hasShortFaults {
		runs := map[string][]string{}
		for group := range slices.Chunk(clients, clientsPerExec) {
			names := strings.Join(group, ",")
			runs[names] = []string{"exec", names, "--seeds", *matrixSeeds}
		}
		m.runAll(t, runs, len(runs))
	}
}

func (m matrix) runSample(t *testing.T) {
	m.env = []string{"MATRIX_FAULT_TIME=15s"}
	m.run(t, "build", "java", "confluent", "librdkafka-2.6")
	runs := map[string][]string{
		"java":      {"exec", "java", "--seeds", "1"},
		"confluent": {"exec", "confluent", "--seeds", "3"},
		"franz-go":  {"exec", "franz-go", "--seeds", "4"},
		"stop": {"run", "-bin", "../../bin/tapedeck", "-fault", "stop", "-limit", "40s", "librdkafka-2.6",
			"franz-go-848", "franz-go-share"},
	}
	m.runAll(t, runs, len(runs))
}

func (m matrix) runLongFaults(t *testing.T, seeds []int, clients []string) {
	faults := longFaults
	if *matrixKafka {
		faults = longKafkaFaults
	}
	if *matrixFault != "" {
		faults = []string{*matrixFault}
	}
	runs := map[string][]string{}
	for _, seed := range seeds {
		fault := faults[(seed-1)%len(faults)]
		round := (seed - 1) / len(faults)
		name := fmt.Sprint(seed, "-", fault)
		args := []string{"run", "-fault", fault, "-seed", strconv.Itoa(seed)}
		if *matrixKafka {
			runs[name] = slices.Concat(args, []string{"-kafka"}, clients)
			continue
		}
		args = append(args, "-bin", "../../bin/tapedeck", "-old", fmt.Sprint("../../bin/tapedeck-v", compat.Floor))
		isSecured := round%2 == 1
		if isSecured {
			name += "-secured"
			args = append(args, "-secured")
		}
		runs[name] = append(args, clients...)
	}
	m.runAll(t, runs, 1) // a run has all clients, and two would starve the nodes of a two-core machine
}

// runAll makes each run a subtest. They mostly wait, so -parallel should not limit them.
func (m matrix) runAll(t *testing.T, runs map[string][]string, parallel int) {
	var running sync.WaitGroup
	slots := make(chan struct{}, parallel)
	for _, name := range slices.Sorted(maps.Keys(runs)) {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) { m.run(t, runs[name][0], runs[name][1:]...) })
		})
	}
	running.Wait()
}

func (m matrix) run(t *testing.T, action string, args ...string) {
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"testdata/matrix/run.sh", action, m.dir}, args...)...)
	cmd.Env = append(os.Environ(), m.env...)
	output, err := cmd.CombinedOutput()
	t.Logf("%s", output)
	check(t, err)
}

func selectClients(t *testing.T, names ...string) []string {
	filter, err := regexp.Compile(*matrixClients)
	check(t, err)
	return slices.DeleteFunc(names, func(name string) bool { return !filter.MatchString(name) })
}

func parseSeeds(t *testing.T, text string) (seeds []int) {
	from, to, isRange := strings.Cut(text, "..")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.Atoi(from)
	last, lastErr := strconv.Atoi(to)
	if firstErr != nil || lastErr != nil || first < 1 || last < first {
		t.Fatalf("-matrix-seeds is %q; use N or FROM..TO, from 1 on", text)
	}
	for seed := first; seed <= last; seed++ {
		seeds = append(seeds, seed)
	}
	return seeds
}
