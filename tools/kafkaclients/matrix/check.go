package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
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
	pollInterval = 500 * time.Millisecond
	// defaultFaultTime applies without the variable MATRIX_FAULT_TIME.
	defaultFaultTime = "40s"
	// recoveryRecords is how many records each producer must get acknowledged after the heal.
	recoveryRecords   = 20
	printedViolations = 5
)

// trial is one run of a driver.
type trial struct {
	*observed
	parsed    map[string]int // bytes, by the name of the driver's output file
	producers map[string]promise
	dir       string
	input     io.Closer     // of the driver
	exited    chan struct{} // closed when the driver has ended
}

func check(producers map[string]promise, driver []string) error {
	faultTime, err := time.ParseDuration(cmp.Or(os.Getenv("MATRIX_FAULT_TIME"), defaultFaultTime))
	if err != nil {
		return fmt.Errorf("MATRIX_FAULT_TIME: %w", err)
	}
	ctx := context.Background() // tapedeck-sim exec has the deadline, and ends the driver
	t := &trial{observed: newObserved(), parsed: map[string]int{}, producers: producers,
		dir: os.Getenv("TAPEDECK_SIM_DIR"), exited: make(chan struct{})}
	if err := prepareTopic(ctx); err != nil {
		return fmt.Errorf("prepare the topic: %w", err)
	}
	// The static member waits for this file, because a group with members refuses the commit above.
	if err := os.WriteFile(filepath.Join(t.dir, "static.log"), nil, 0o644); err != nil {
		return err
	}
	if err := t.startDriver(driver); err != nil {
		return err
	}
	if err := t.produceUnderFaults(faultTime); err != nil {
		return err
	}
	log, err := readLog(ctx)
	if err != nil {
		return fmt.Errorf("read the log: %w", err)
	}
	err = t.awaitGroups(log)
	return errors.Join(err, report(judge(producers, t.observed, log), t.observed))
}

// awaitGroups waits for as long as the groups read further, because a client that commits each record is slow.
func (t *trial) awaitGroups(log topicLog) error {
	countReads := func() int { return len(t.reads[dynamicGroup]) + len(t.reads[staticGroup]) }
	for !haveReadAll(t.observed, log) {
		before := countReads()
		if err := t.await("the groups to read on", func() bool { return countReads() > before }); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) startDriver(command []string) error {
	output, err := os.Create(filepath.Join(t.dir, "driver.log"))
	if err != nil {
		return err
	}
	defer func() { _ = output.Close() }() // the driver has its own descriptor
	clientLog, err := os.Create(filepath.Join(t.dir, "client.log"))
	if err != nil {
		return err
	}
	defer func() { _ = clientLog.Close() }()
	roles := append(slices.Sorted(maps.Keys(t.producers)), dynamicMember, dynamicMember)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "MATRIX_ROLES="+strings.Join(roles, ","))
	cmd.Stdout = output
	cmd.Stderr = clientLog
	if t.input, err = cmd.StdinPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		_ = cmd.Wait() // any exit is a failure
		close(t.exited)
	}()
	return nil
}

func (t *trial) produceUnderFaults(faultTime time.Duration) error {
	haveStarted := func() bool {
		areConsuming := len(t.reads[dynamicGroup]) > 0 && len(t.reads[staticGroup]) > 0
		return areConsuming && t.allProducers(func(role string) bool { return t.lastAcked(role) >= 0 })
	}
	if err := t.await("the clients to start", haveStarted); err != nil {
		return err
	}
	if err := control("/faults/start", nil); err != nil {
		return err
	}
	time.Sleep(faultTime)
	if err := control("/faults/heal", nil); err != nil {
		return err
	}
	t.observe()
	goal := map[string]int{}
	for role := range t.producers {
		goal[role] = t.lastAcked(role) + recoveryRecords
	}
	hasRecovered := func(role string) bool { return t.lastAcked(role) >= goal[role] }
	if err := t.await("the producers to recover", func() bool { return t.allProducers(hasRecovered) }); err != nil {
		return err
	}
	time.Sleep(recoveryRecords * sendInterval) // the last records are sent after the recovery
	if err := t.input.Close(); err != nil {
		return err
	}
	return t.await("the producers to flush", func() bool { return len(t.flushed) == len(t.producers) })
}

func (t *trial) allProducers(condition func(role string) bool) bool {
	for role := range t.producers {
		if !condition(role) {
			return false
		}
	}
	return true
}

// haveReadAll reports whether both groups have read the last record of each partition.
func haveReadAll(o *observed, log topicLog) bool {
	for _, reads := range o.reads {
		for partition, payloads := range log {
			if _, ok := reads[position{int32(partition), int64(len(payloads) - 1)}]; !ok {
				return false
			}
		}
	}
	return true
}

// observe adds the drivers' new output.
func (t *trial) observe() {
	for _, name := range []string{"driver.log", "static.log"} {
		data, err := os.ReadFile(filepath.Join(t.dir, name))
		if err != nil {
			t.problems = append(t.problems, err.Error())
			continue
		}
		t.parsed[name] += t.parse(string(data[t.parsed[name]:]))
	}
}

// await polls until the condition holds. It fails as soon as a client has died.
func (t *trial) await(what string, condition func() bool) error {
	deadline := time.After(stepTimeout)
	for {
		t.observe()
		if len(t.problems) > 0 {
			return fmt.Errorf("dead client: %s", t.problems[0])
		}
		if condition() {
			return nil
		}
		select {
		case <-t.exited:
			t.observe()
			return fmt.Errorf("dead client: the driver has exited %q", t.problems)
		case <-deadline:
			printGroups()
			return fmt.Errorf("dead client: waited %v for %s", stepTimeout, what)
		case <-time.After(pollInterval):
		}
	}
}

// report prints the first violations, and asks for the story of the first.
func report(violations []violation, o *observed) error {
	fmt.Printf("%d records were acknowledged, and %d failed\n", len(o.acked), len(o.failed))
	if len(violations) == 0 {
		return nil
	}
	for _, v := range violations[:min(len(violations), printedViolations)] {
		fmt.Println("violation:", v.text)
	}
	err := control("/explain", url.Values{"topic": {topic}, "payload": {violations[0].payload}})
	return errors.Join(fmt.Errorf("%d violations", len(violations)), err)
}
