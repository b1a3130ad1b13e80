package record_test

import (
	"fmt"
	"testing"

	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

func TestDiscardedTailStaysDiscarded(t *testing.T) {
	d := simdisk.New()
	l, _, err := open(d, 0, 0, 1)
	must(t, err)
	add(t, l, "witnessed")
	must(t, l.Sync())
	add(t, l, "kept")
	add(t, l, "discarded")
	must(t, l.Sync())
	must(t, l.Close())

	id := uint64(1)
	reopen := func(check record.TailCheck, want string) *record.Log {
		t.Helper()
		id++
		l, records, err := record.OpenChecked(simdisk.NewEngine(d.FS(), "journal"), 0, record.Mark{}, id, check)
		must(t, err)
		got := ""
		for _, r := range records {
			got += fmt.Sprintf("%d=%s ", r.Sequence, r.Payload)
		}
		if got != want {
			t.Fatalf("start %d: got %q, want %q", id, got, want)
		}
		return l
	}
	must(t, reopen(func(tail []record.Record) (int, error) {
		if len(tail) != 2 {
			t.Errorf("%d records are offered, of which 2 have no witness", len(tail))
		}
		return 1, nil
	}, "1=witnessed 2=kept ").Close())
	for range 3 { // each start removes the part before it
		must(t, reopen(nil, "1=witnessed 2=kept ").Close())
	}
	l = reopen(nil, "1=witnessed 2=kept ")
	add(t, l, "new")
	must(t, l.Sync())
	must(t, l.Close())
	must(t, reopen(nil, "1=witnessed 2=kept 3=new ").Close())
}
