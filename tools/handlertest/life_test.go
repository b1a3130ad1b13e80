//go:build integration

package handlertest

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/tools/handlertest/life"
)

var (
	lifeTable     = flag.String("life-table", "", "the file for the table of ordinary life; empty: skip those tests")
	lifeSystem    = flag.String("life-system", binary("tapedeck", 0), `a tapedeck binary, or "kafka"`)
	lifeCells     = flag.String("life-cells", "", "a regular expression that selects cells by event/client/jobs")
	lifeBaselines = flag.String("life-baselines", "", "the tables to compare with, separated by spaces")
	lifeAgain     = flag.Bool("life-again", false, "add a run to the table's cells that are worse than a baseline")
)

type protocol int

const (
	nativeAPI protocol = iota
	pubsubAPI
	shareGroups
)

// lifeClient is a library with its default settings.
type lifeClient struct {
	name string
	protocol
	program []string
	slots   int // the number of handlers that it runs at the same time
}

const kafkaScript = "tools/kafkaclients/testdata/run.sh"

// buildLifeClients installs the libraries and compiles the workers.
func buildLifeClients(t *testing.T) []lifeClient {
	install(t, variant{consumer: google}, 0)
	output(t, "sh "+kafkaScript+" python-install")
	output(t, "make bin/share-worker")
	return []lifeClient{
		{golang, nativeAPI, program(golang, 0), 1},
		{typescript, nativeAPI, program(typescript, 0), 1},
		{googleGo, pubsubAPI, program(googleGo, 0), 1000},
		{googlePython, pubsubAPI, program(googlePython, 0), 10},
		{googleNode, pubsubAPI, program(googleNode, 0), 1000},
		{"java", shareGroups, buildJavaWorker(t), 1},
		{"franz-go", shareGroups, []string{binary("share-worker", 0)}, 1},
		{"librdkafka", shareGroups, []string{"sh", filepath.Join(root, kafkaScript), "python", "share_worker.py"}, 1},
	}
}

// buildJavaWorker returns the worker's command. It leaves out Kafka's other jars, which would slow each start by half.
func buildJavaWorker(t *testing.T) []string {
	jars := strings.TrimSpace(string(must(exec.Command("sh", filepath.Join(root, "bench/peers/kafka.sh")).Output())(t)))
	classes := t.TempDir()
	classPath := classes
	for _, pattern := range []string{"kafka-clients-*.jar", "slf4j-*.jar"} {
		classPath += ":" + strings.Join(must(filepath.Glob(filepath.Join(jars, pattern)))(t), ":")
	}
	const quickStart = "-XX:TieredStopAtLevel=1"
	source := filepath.Join(root, filepath.Dir(kafkaScript), "ShareWorker.java")
	compile := exec.Command("javac", "-J"+quickStart, "-proc:none", "-cp", classPath, "-d", classes, source)
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("compile %s: %v\n%s", source, err, out)
	}
	return []string{"java", quickStart, "-XX:+UseSerialGC", "-Xmx128m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", classPath, "ShareWorker"}
}

var jobLengths = map[string]time.Duration{"short": 200 * time.Millisecond, "long": 12 * time.Second}

// cellPlan names a cell.
type cellPlan struct {
	event  lifeEvent
	client lifeClient
	jobs   string
}

func (p cellPlan) name() string { return p.event.name + "/" + p.client.name + "/" + p.jobs }

// planCells returns the selected cells that a system can run. Those that take longest come first.
func planCells(t *testing.T, b broker, libraries []lifeClient) (plans []cellPlan) {
	selected := must(regexp.Compile(*lifeCells))(t)
	for _, jobs := range []string{"long", "short"} {
		for _, event := range lifeEvents {
			for _, client := range libraries {
				if p := (cellPlan{event, client, jobs}); b.canRun(p) && selected.MatchString(p.name()) {
					plans = append(plans, p)
				}
			}
		}
	}
	if len(plans) == 0 {
		t.Fatalf("%s has no cell that matches %q", *lifeSystem, *lifeCells)
	}
	return plans
}

// lifeRun is one table on one cluster.
//
// Starting the workers takes most of the CPU time. So one cell at a time starts all its processes, which then wait for
// their signal. The cells that restart nodes share one rolling restart, after the other cells have ended.
type lifeRun struct {
	broker
	dir string // for the logs
	// awaited counts the cells that restart nodes, until their traffic runs.
	awaited sync.WaitGroup
	// othersEnded and nodesRestarted are closed at those events.
	othersEnded, nodesRestarted chan struct{}

	mu    sync.Mutex
	table *life.Table
}

// TestLifeMeasure writes the table of ordinary life. It fails only if it cannot measure a cell.
func TestLifeMeasure(t *testing.T) {
	if *lifeTable == "" {
		t.Skip("make life runs it")
	}
	libraries := buildLifeClients(t)
	r := &lifeRun{dir: *lifeTable + ".logs", othersEnded: make(chan struct{}), nodesRestarted: make(chan struct{})}
	if *lifeAgain {
		r.dir = filepath.Join(r.dir, time.Now().Format("again-150405"))
	} else {
		check(t, os.RemoveAll(r.dir))
		check(t, os.RemoveAll(*lifeTable))
	}
	check(t, os.MkdirAll(r.dir, 0o755))
	r.broker = startBroker(t, *lifeSystem, r.dir)
	r.table = r.newTable()
	plans := planCells(t, r.broker, libraries)
	if *lifeAgain {
		earlier, baselines := must(life.Load(*lifeTable))(t), loadBaselines(t)
		if earlier.System != r.table.System {
			t.Fatalf("%s is a table of %s, not of %s", *lifeTable, earlier.System, r.table.System)
		}
		r.table = earlier
		plans = slices.DeleteFunc(plans, func(p cellPlan) bool { return earlier.Regressions(p.name(), baselines) == nil })
	}
	r.measure(t, plans)
	check(t, r.table.Save(*lifeTable))
}

func (r *lifeRun) measure(t *testing.T, plans []cellPlan) {
	restartsNodes := func(p cellPlan) bool { return p.event.restartsNodes }
	var others, last sync.WaitGroup
	for _, p := range slices.DeleteFunc(slices.Clone(plans), restartsNodes) {
		r.launch(t, p, &others)
	}
	for _, p := range plans {
		if restartsNodes(p) {
			r.awaited.Add(1)
			r.launch(t, p, &last)
		}
	}
	others.Wait()
	close(r.othersEnded)
	r.awaited.Wait()
	if slices.ContainsFunc(plans, restartsNodes) {
		if err := r.restartNodes(t.Context()); err != nil {
			t.Error(err)
		}
	}
	close(r.nodesRestarted)
	last.Wait()
}

// launch runs a cell, and returns when its processes have started.
func (r *lifeRun) launch(t *testing.T, p cellPlan, running *sync.WaitGroup) {
	started := make(chan struct{})
	noteStarted := sync.OnceFunc(func() { close(started) })
	noteTraffic := func() {}
	if p.event.restartsNodes {
		noteTraffic = sync.OnceFunc(r.awaited.Done)
	}
	running.Go(func() {
		defer noteStarted()
		defer noteTraffic()
		t.Run(p.name(), func(t *testing.T) {
			c := newCell(t, r, p)
			c.noteTraffic = noteTraffic
			noteStarted()
			result := c.play()
			r.mu.Lock()
			defer r.mu.Unlock()
			r.table.Add(p.name(), result)
			fmt.Printf("%s %s: wait %.1fs, %d repeats, %d violations, %d unseen %s\n", time.Now().Format(time.TimeOnly),
				p.name(), result.Wait.Seconds(), result.Repeats, len(result.Violations), result.Unseen,
				strings.Join(result.Failures, "; "))
		})
	})
	<-started
}

func loadBaselines(t *testing.T) (tables []*life.Table) {
	for _, file := range strings.Fields(*lifeBaselines) {
		tables = append(tables, must(life.Load(file))(t))
	}
	return tables
}

// TestLifeCompare prints the table beside its baselines, and fails if a cell has a fault or is worse than theirs.
func TestLifeCompare(t *testing.T) {
	if *lifeTable == "" {
		t.Skip("make life runs it")
	}
	table, baselines := must(life.Load(*lifeTable))(t), loadBaselines(t)
	fmt.Print(life.Format(append([]*life.Table{table}, baselines...)...))
	for _, problem := range life.Compare(table, baselines) {
		t.Error(problem)
	}
}
