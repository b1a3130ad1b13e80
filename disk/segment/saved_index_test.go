package segment

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

const (
	indexedBatches    = 20
	indexedBatchBytes = 24 << 10
)

func indexedBatch(o model.Offset) []byte { return make1(o, at(o), 1, indexedBatchBytes) }

// indexedFile writes one file, and returns the indexes that were saved at a number of batches.
func indexedFile(t *testing.T, savedAt model.Offset, roll bool) (*simdisk.Disk, SavedIndexes) {
	d := simdisk.New()
	s, err := Open(d.FS(), dir, 0, 0, nil)
	must(t, err)
	var saved SavedIndexes
	for o := range model.Offset(indexedBatches) {
		must(t, s.Append(indexedBatch(o)))
		if o+1 == savedAt {
			must(t, wire.Decode(wire.Encode(new(s.SaveIndexes())), &saved))
		}
	}
	if roll {
		must(t, s.Roll(indexedBatches))
	}
	must(t, s.Sync())
	must(t, s.Close())
	return d, saved
}

func TestASavedIndexOfAnyAgeGivesTheSameStore(t *testing.T) {
	for _, savedAt := range []model.Offset{7, indexedBatches} {
		d, saved := indexedFile(t, savedAt, false)
		for end := model.Offset(1); end <= indexedBatches; end++ {
			want, err := Recover(d.Clone().FS(), dir, 0, end, nil, nil)
			must(t, err)
			got, err := RecoverIndexed(d.Clone().FS(), dir, 0, end, nil, nil, saved)
			must(t, err)
			a, b := got.parts[0], want.parts[0]
			if a.end != b.end || a.bytes != b.bytes || !reflect.DeepEqual(a.index, b.index) {
				t.Fatalf("saved at %d, cut at %d: got %+v, want %+v", savedAt, end, a.index, b.index)
			}
			if least := (int64(min(end, savedAt)) - 3) * indexedBatchBytes; got.SkippedBytes() < least {
				t.Errorf("saved at %d, cut at %d: skipped %d bytes, want %d", savedAt, end, got.SkippedBytes(), least)
			}
		}
	}
}

func TestAFileThatRolledAfterTheCheckpointIsReadByItsOwnIndex(t *testing.T) {
	d, _ := indexedFile(t, 0, true)
	s, err := Recover(d.FS(), dir, 0, 15, nil, nil)
	must(t, err)
	if s.End() != 15 || s.SkippedBytes() < 12*indexedBatchBytes {
		t.Errorf("the store ends at %d and skipped %d bytes", s.End(), s.SkippedBytes())
	}
}

func TestASavedIndexHidesNoDamage(t *testing.T) {
	intact, saved := indexedFile(t, indexedBatches, false)
	name := intact.Files()[0].Name

	d := intact.Clone()
	must(t, d.Replace(name, d.Bytes(name)[:5*indexedBatchBytes]))
	s, err := RecoverIndexed(d.FS(), dir, 0, indexedBatches, nil, nil, saved)
	must(t, err)
	if gaps := s.Gaps(); len(gaps) != 1 || gaps[0].Offset != 4 {
		t.Errorf("a truncated file has the gaps %v, want one from offset 4", gaps)
	}

	d = intact.Clone()
	must(t, d.FlipBit(name, 5)) // in the first stamp
	s, err = RecoverIndexed(d.FS(), dir, 0, indexedBatches, nil, nil, saved)
	must(t, err)
	if _, err := s.Read(0, 1); !errors.As(err, new(*Damaged)) {
		t.Fatalf("a read of the corrupt batch returns %v", err)
	}
	must(t, s.Repair(indexedBatch(0)))
	if run, err := s.Read(0, 1); err != nil || !bytes.Equal(run, indexedBatch(0)) {
		t.Errorf("a read after the repair returns %d bytes and %v", len(run), err)
	}
}
