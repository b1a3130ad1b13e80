package handlerorder_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/handlerorder"
)

func expect(t *testing.T, violations []error, want string) {
	t.Helper()
	if (want == "") != (len(violations) == 0) || !strings.Contains(fmt.Sprint(violations), want) {
		t.Errorf("got %v; want %q", violations, want)
	}
}

func TestRegressions(t *testing.T) {
	for _, test := range []struct {
		offsets []uint64
		want    string
	}{
		{offsets: []uint64{0, 3, 7}},
		{offsets: []uint64{0, 3, 7, 3, 3, 7, 9}},
		{offsets: []uint64{0, 3, 7, 3}, want: "ends with an old value"},
		{offsets: []uint64{0, 3, 7, 0, 7}, want: "skips offset 3"},
		{offsets: []uint64{0, 1, 10, 11, 1, 2}, want: "skips offset 2"},
		{offsets: []uint64{3, 0, 3}, want: "starts out of order"},
	} {
		// Neither a failed call nor another key matters.
		calls := []handlerorder.Call{{Key: "a", End: time.Hour}, {Key: "b", Offset: 5, Succeeded: true}}
		for i, offset := range test.offsets {
			calls = append(calls, handlerorder.Call{Key: "a", Offset: offset, End: time.Duration(i), Succeeded: true})
		}
		expect(t, handlerorder.Regressions(calls), test.want)
	}
}

func TestOverlaps(t *testing.T) {
	long := handlerorder.Call{Member: "a", Key: "k", Start: 0, End: 10}
	sameBatch := handlerorder.Call{Member: "a", Key: "k", Start: 1, End: 2}
	for _, test := range []struct {
		other handlerorder.Call
		want  string
	}{
		{other: handlerorder.Call{Member: "b", Key: "k", Start: 10, End: 11}},
		{other: handlerorder.Call{Member: "b", Key: "other", Start: 5, End: 6}},
		{other: handlerorder.Call{Member: "b", Key: "k", Start: 9, End: 11}, want: "two members"},
	} {
		expect(t, handlerorder.Overlaps([]handlerorder.Call{test.other, long, sameBatch}), test.want)
	}
}
