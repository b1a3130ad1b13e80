//go:build integration

package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestIntegrationProgress(t *testing.T) {
	// The goal is record 6, so the records 6, 7 and 8 are the first to count, in the partitions 0, 1 and 2.
	const before = "acked p 2 -1\n"
	lines := func(format string, numbers ...int) (output string) {
		for _, number := range numbers {
			output += fmt.Sprintf(format, number, number%partitions)
		}
		return output
	}
	const acked, dynamic, static = "acked p %[1]d %[2]d\n", "read dynamic %[2]d %[1]d p %[1]d\n",
		"read static %[2]d %[1]d p %[1]d\n"
	for _, c := range []struct{ name, output, want string }{
		{"all progress", lines(acked+dynamic+static, 6, 7, 8), ""},
		{"only records that were under way", lines(acked+dynamic+static, 3, 4, 5), "producer p on partitions [0 1 2]"},
		{"one partition is stuck", lines(acked+dynamic+static, 6, 8, 9, 11), "producer p on partitions [1]"},
		{"a failure is no progress", lines(acked+dynamic+static, 6, 7) + "failed p 8 x\n", "producer p on partitions [2]"},
		{"a group reads only old records", lines(acked+dynamic, 6, 7, 8) + lines(static, 3, 7, 8),
			"group static on partitions [0]"},
	} {
		goal := progressGoal(map[string]promise{"p": exactlyOnce}, parse(before))
		o := parse(before + c.output)
		if got := strings.Join(stalled(goal, o), ", "); got != c.want || len(o.problems) > 0 {
			t.Errorf("%s: got %q and the problems %q, want %q", c.name, got, o.problems, c.want)
		}
	}
}

func TestIntegrationArchiveMustBeRead(t *testing.T) {
	log := topicLog{{{position{0, 0}, "seed 0"}}, {{position{1, 0}, "seed 1"}}, {{position{2, 0}, "seed 2"}}}
	o := newObserved()
	o.addGroup(archiveReader)
	for group := range o.reads {
		for partition := range partitions {
			o.parse(fmt.Sprintf("read %s %d 0 seed %[2]d\n", group, partition))
		}
	}
	for partition := range archivePartitions {
		if haveReadAll(o, log) {
			t.Fatalf("the run ends after %d partitions of the archive", partition)
		}
		o.parse(fmt.Sprintf("archived archive %d 0 seed %[1]d\n", partition))
	}
	if !haveReadAll(o, log) {
		t.Error("the run does not end after the whole archive")
	}
	o.parse("archived archive 1 0 seed 2\n")
	if len(o.problems) != 1 {
		t.Errorf("another partition's record gives the problems %q", o.problems)
	}
}
