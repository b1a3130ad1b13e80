package pull

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
)

func TestPlanSizesTheNextWindow(t *testing.T) {
	limit := amount{100, 1 << 20}
	for name, c := range map[string]struct {
		plan        plan
		read, width int
		missing     amount
	}{
		"first":           {plan{limit: limit}, 0, 1, limit},
		"nothing yet":     {plan{limit: limit}, 1, 8, limit},
		"still nothing":   {plan{limit: limit}, 9, 64, limit},
		"by messages":     {plan{limit: limit, taken: amount{20, 1}}, 1, 4, amount{80, 1<<20 - 1}},
		"by bytes":        {plan{limit: limit, taken: amount{1, 1 << 18}}, 2, 6, amount{99, 3 << 18}},
		"node's limit":    {plan{limit: limit, taken: amount{1, 500}, readBytes: 1000}, 1, 2, amount{99, 1000}},
		"spare":           {plan{limit: limit, spare: 256}, 0, 1, amount{356, spareBytes}},
		"filtered":        {plan{limit: limit, filtered: true, taken: amount{20, 1 << 19}}, 1, 2, amount{80, 1 << 20}},
		"spare only once": {plan{limit: limit, spare: 256, taken: amount{60, 1}}, 1, 1, amount{40, 1<<20 - 1}},
	} {
		if width, missing := c.plan.width(c.read), c.plan.missing(); width != c.width || missing != c.missing {
			t.Errorf("%s: %d partitions for %v; want %d for %v", name, width, missing, c.width, c.missing)
		}
	}
}

func TestSpanCoversExcludedOffsets(t *testing.T) {
	excluded := []call.Range{{From: 2, To: 4}, {From: 11, To: 15}, {From: 17, To: 18}}
	for _, c := range []struct {
		granted call.Range
		count   uint64
		want    uint32
	}{{call.Range{From: 10}, 1, 1}, {call.Range{From: 10}, 3, 7}, {call.Range{From: 10}, 4, 9},
		{call.Range{From: 10, To: 16}, 4, 6}, {call.Range{From: 10}, 1 << 40, 1<<32 - 1}} {
		if got := span(c.granted, excluded, c.count); got != c.want {
			t.Errorf("%d messages of %v span %d offsets, want %d", c.count, c.granted, got, c.want)
		}
	}
}

func TestAFilteredResponseIsFilledFurther(t *testing.T) {
	p := plan{limit: amount{100, 800}, taken: amount{1, 700}}
	plain := p.satisfied()
	if p.filtered = true; !plain || p.satisfied() {
		t.Errorf("with 700 of 800 bytes, satisfied is %t without a filter and %t with one", plain, p.satisfied())
	}
}
