package main

import "testing"

func TestIntegrationARecordMayReturnOnlyUntilItIsSettled(t *testing.T) {
	const read, settled = "read dynamic 0 1 default 0\n", "settled dynamic 0 1\n"
	for output, wantProblems := range map[string]int{
		"held dynamic 0 1\n" + read + read + settled:   0,
		read + settled + "read static 0 1 default 0\n": 0,
		read + settled + read:                          1,
		read + settled + "held dynamic 0 1\n":          1,
	} {
		o := newObserved()
		o.parse(output)
		if len(o.problems) != wantProblems {
			t.Errorf("%q has the problems %q, want %d", output, o.problems, wantProblems)
		}
	}
}

func TestIntegrationAShareGroupMustReadAndSettleItsRecords(t *testing.T) {
	var log topicLog
	for partition := range int32(partitions) {
		log.add(position{partition, firstOffset}, "default 0")
	}
	log.add(position{0, 2}, "default 3")
	o := newObserved()
	delete(o.reads, staticGroup)
	o.parse("held dynamic 0 1\nread dynamic 0 2 default 3\nread dynamic 1 1 default 0\nread dynamic 2 1 default 0\n")
	if haveReadEach(o, log) {
		t.Error("a released record counts as read")
	}
	o.parse("read dynamic 0 1 default 0\n")
	if !haveReadEach(o, log) {
		t.Error("all records were read")
	}
	if len(judgeSettlements(o)) != 1 {
		t.Error("a group without confirmations passes")
	}
}
