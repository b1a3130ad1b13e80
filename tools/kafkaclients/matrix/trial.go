package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	// stepTimeout exceeds a default session timeout followed by a default request timeout.
	stepTimeout  = 2 * time.Minute
	pollInterval = 250 * time.Millisecond
	// recoveryRecords is how many records each producer must get acknowledged after the heal.
	recoveryRecords = 20

	driverLog = "driver.log"
	staticLog = "static.log"
)

// errDead marks a failure after which a client cannot be tested further.
var errDead = errors.New("dead client")

// trial is one run of a client's driver.
type trial struct {
	*observed
	client     string
	names      names
	producers  map[string]promise
	dir        string
	parsed     map[string]int64 // bytes, by the name of the driver's output file
	input      io.WriteCloser   // of the driver
	isStarted  bool
	exited     chan struct{} // closed when the driver has ended
	failures   []error
	violations []violation
}

func newTrial(client, dir string) *trial {
	return &trial{
		observed:  newObserved(),
		client:    client,
		names:     names(client + "-"),
		producers: promises[client],
		dir:       filepath.Join(dir, client),
		parsed:    map[string]int64{},
		exited:    make(chan struct{}),
	}
}

// prepare writes the first records, and sets the start of each group. The late roles start during the run.
func (t *trial) prepare(ctx context.Context, lateRoles []string) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := seedTopic(ctx, t.names.topic(), partitions); err != nil {
		return err
	}
	setStart := t.commitStart
	if usesShareGroups(t.client) {
		setStart = t.createShareGroups
	}
	if err := setStart(ctx, append([]string{dynamicMember, staticMember}, lateRoles...)); err != nil {
		return err
	}
	if err := os.MkdirAll(t.dir, 0o755); err != nil {
		return err
	}
	// A static member that runs as an --app waits for this file, because a group with members refuses the commit.
	return os.WriteFile(filepath.Join(t.dir, staticLog), nil, 0o644)
}

// startDriver starts the producers, two dynamic members and the given roles. The end of ctx kills the driver.
func (t *trial) startDriver(ctx context.Context, roles ...string) error {
	output, err := os.Create(filepath.Join(t.dir, driverLog))
	if err != nil {
		return err
	}
	defer func() { _ = output.Close() }() // the driver has its own descriptor
	clientLog, err := os.Create(filepath.Join(t.dir, "client.log"))
	if err != nil {
		return err
	}
	defer func() { _ = clientLog.Close() }()
	roles = slices.Concat(slices.Sorted(maps.Keys(t.producers)), []string{dynamicMember, dynamicMember}, roles)
	cmd := exec.CommandContext(ctx, "sh", os.Getenv("MATRIX_SCRIPT"), "drive", os.Getenv("MATRIX_BUILD"), t.client)
	cmd.Env = append(os.Environ(), "MATRIX_ROLES="+strings.Join(roles, ","), "MATRIX_PREFIX="+string(t.names))
	cmd.Stdout = output
	cmd.Stderr = clientLog
	t.input, err = cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	t.isStarted = true
	go func() {
		_ = cmd.Wait() // any exit is a failure
		close(t.exited)
	}()
	return nil
}

// startConsumer adds a role to the running driver.
func (t *trial) startConsumer(role string) error {
	t.addGroup(groupOf(role))
	_, err := fmt.Fprintln(t.input, role)
	return err
}

// finish stops the producers after the heal, waits for the groups, and judges.
func (t *trial) finish(ctx context.Context) error {
	if err := t.stopProducers(ctx); err != nil {
		return err
	}
	log, err := readLog(ctx, t.names.topic())
	if err != nil {
		return fmt.Errorf("read the log: %w", err)
	}
	err = t.awaitGroups(ctx, log)
	promised := t.producers
	if !isTapedeck() {
		promised = promisesOfKafka(promised)
	}
	t.violations = judge(promised, t.observed, log)
	if usesShareGroups(t.client) {
		t.violations = append(t.violations, judgeSettlements(t.observed)...)
	}
	return err
}

func (t *trial) stopProducers(ctx context.Context) error {
	t.observe()
	goal := map[string]int{}
	for role := range t.producers {
		goal[role] = t.lastAcked(role) + recoveryRecords
	}
	haveRecovered := func() bool {
		for role, number := range goal {
			if t.lastAcked(role) < number {
				return false
			}
		}
		return true
	}
	if err := t.await(ctx, stepTimeout, haveRecovered); err != nil {
		return fmt.Errorf("the producers do not recover: %w", err)
	}
	time.Sleep(recoveryRecords * sendInterval()) // the last records are sent after the recovery
	if err := t.input.Close(); err != nil {
		return err
	}
	if err := t.await(ctx, stepTimeout, func() bool { return len(t.flushed) == len(t.producers) }); err != nil {
		return fmt.Errorf("the producers do not flush: %w", err)
	}
	return nil
}

// awaitGroups waits for as long as the groups read further, because a client that commits each record is slow.
func (t *trial) awaitGroups(ctx context.Context, log topicLog) error {
	countReads := func() int {
		count := len(t.archived)
		for _, reads := range t.reads {
			count += len(reads)
		}
		return count
	}
	isDone := haveReadAll
	if usesShareGroups(t.client) {
		isDone = haveReadEach
	}
	for !isDone(t.observed, log) {
		before := countReads()
		err := t.await(ctx, stepTimeout, func() bool { return countReads() > before })
		if err != nil && isTapedeck() && !usesShareGroups(t.client) {
			fmt.Print(describeGroups(ctx, t.names))
		}
		if err != nil {
			return fmt.Errorf("the groups do not read to the end: %w", err)
		}
	}
	return nil
}

// haveReadAll reports whether all groups have read the last record of each partition.
func haveReadAll(o *observed, log topicLog) bool {
	for _, reads := range o.reads {
		for _, entries := range log {
			if _, ok := reads[entries[len(entries)-1].position]; !ok {
				return false
			}
		}
	}
	_, readsArchive := o.reads[archiveReader]
	return !readsArchive || len(o.archived) == archivePartitions
}

// observe adds the drivers' new output.
func (t *trial) observe() {
	for _, name := range []string{driverLog, staticLog} {
		data, err := readFrom(filepath.Join(t.dir, name), t.parsed[name])
		if err != nil {
			t.problems = append(t.problems, err.Error())
		}
		t.parsed[name] += int64(t.parse(string(data)))
	}
}

func readFrom(path string, offset int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	if _, err := file.Seek(offset, io.SeekStart); err != nil {
		return nil, err
	}
	return io.ReadAll(file)
}

// await polls until the condition holds. It fails as soon as a client has died.
func (t *trial) await(ctx context.Context, timeout time.Duration, condition func() bool) error {
	deadline := time.After(timeout)
	for {
		t.observe()
		if len(t.problems) > 0 {
			return fmt.Errorf("%w: %s", errDead, t.problems[0])
		}
		if condition() {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.exited:
			t.observe()
			return fmt.Errorf("%w: the driver has exited %q", errDead, t.problems)
		case <-deadline:
			return fmt.Errorf("waited %v", timeout)
		case <-time.After(pollInterval):
		}
	}
}
