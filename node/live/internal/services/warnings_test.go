package services

import (
	"slices"
	"strconv"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestPartitionWarningsAreJoinedAndBounded(t *testing.T) {
	paused := []string{"paused"}
	got := partitionWarnings([]call.PartitionStatus{
		{Partition: 0, Leader: "n1", Warnings: paused},
		{Partition: 1, Leader: "n2", Warnings: paused},
		{Partition: 2, Leader: "n3"},
		{Partition: 3, Leader: "n1", Warnings: paused},
	})
	want := []string{"partition 0 and 1 more, led by n1: paused", "partition 1, led by n2: paused"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	var many []call.PartitionStatus
	for i := range 100 {
		many = append(many, call.PartitionStatus{Partition: model.Partition(i), Warnings: []string{strconv.Itoa(i)}})
	}
	got = partitionWarnings(many)
	if len(got) != maxPartitionWarnings+1 || got[maxPartitionWarnings] != "further warnings of partitions: 90" {
		t.Errorf("got %q", got)
	}
}
