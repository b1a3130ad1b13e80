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
	t := &trial{producers: producers, dir: os.Getenv("TAPEDECK_SIM_DIR"), exited: make(chan struct{})}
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
	o, err := t.awaitGroups(log)
	return errors.Join(err, report(judge(producers, o, log), o))
}

// awaitGroups waits for as long as the groups read further, because a client that commits each record is slow.
func (t *trial) awaitGroups(log topicLog) (o *observed, err error) {
	countReads := func(o *observed) int { return len(o.reads[dynamicGroup]) + len(o.reads[staticGroup]) }
	for o = t.observe(); err == nil && !haveReadAll(o, log); {
		before := countReads(o)
		o, err = t.await("the groups to read on", func(o *observed) bool { return countReads(o) > before })
	}
	return o, err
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
	_, err := t.await("the clients to start", func(o *observed) bool {
		areConsuming := len(o.reads[dynamicGroup]) > 0 && len(o.reads[staticGroup]) > 0
		return areConsuming && t.allProducers(func(role string) bool { return o.lastAcked(role) >= 0 })
	})
	if err != nil {
		return err
	}
	if err := control("/faults/start", nil); err != nil {
		return err
	}
	time.Sleep(faultTime)
	if err := control("/faults/heal", nil); err != nil {
		return err
	}
	// A producer has recovered when its acknowledgments have passed all records that it sent during the faults.
	atHeal := t.observe()
	if _, err := t.await("the producers to recover", func(o *observed) bool {
		return t.allProducers(func(role string) bool { return o.lastAcked(role) >= atHeal.lastAcked(role)+recoveryRecords })
	}); err != nil {
		return err
	}
	time.Sleep(recoveryRecords * sendInterval)
	if err := t.input.Close(); err != nil {
		return err
	}
	_, err = t.await("the producers to flush", func(o *observed) bool { return len(o.flushed) == len(t.producers) })
	return err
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

func (t *trial) observe() *observed {
	var output string
	for _, name := range []string{"driver.log", "static.log"} {
		data, _ := os.ReadFile(filepath.Join(t.dir, name)) // a file that stays unreadable ends in a timeout
		text := string(data)
		output += text[:strings.LastIndexByte(text, '\n')+1]
	}
	return parse(output)
}

// await polls until the condition holds. It fails as soon as a client has died.
func (t *trial) await(what string, condition func(*observed) bool) (*observed, error) {
	deadline := time.After(stepTimeout)
	for {
		o := t.observe()
		if len(o.problems) > 0 {
			return o, fmt.Errorf("dead client: %s", o.problems[0])
		}
		if condition(o) {
			return o, nil
		}
		select {
		case <-t.exited:
			return o, fmt.Errorf("dead client: the driver has exited %q", t.observe().problems)
		case <-deadline:
			printGroups()
			return o, fmt.Errorf("dead client: waited %v for %s", stepTimeout, what)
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
