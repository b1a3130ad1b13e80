package core

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file remembers the latest known state of other nodes' data directories.
//
// A data folder that is set back to an old copy of itself has forgotten votes and
// messages that it promised. Each packet says how often its sender's folder was
// started, where its journal ended at this start, and how far it is durable now;
// the others remember the highest of it. A folder that comes with less is an old
// copy: nothing it says is heard, and it is told so. What is remembered is in the
// checkpoint and, now and then, in the journal.
//
// A copy that cannot be told from a current one, since nobody remembers better,
// counts as a lost machine.

const (
	// saveEvery spaces the journal's records of them.
	saveEvery = 10 * time.Second
	// saveStep is how many records a journal grows by before it is worth one: what
	// is written because of others' such records must not bring about more of them.
	saveStep = 64
	// maxUnused bounds how many folders are remembered beside those in use.
	maxUnused = 64
)

// life is the most that is known of a data folder.
type life struct {
	disk    model.DiskID
	boot    uint64
	durable uint64 // sequence of a journal record that it said is durable
	saved   uint64 // durable as last journaled here; not part of the format
}

// Code implements wire.Coder.
func (l *life) Code(c *wire.Codec) {
	wire.Uint(c, &l.disk)
	wire.Uint(c, &l.boot)
	wire.Uint(c, &l.durable)
	if c.Decoding {
		l.saved = l.durable
	}
}

// lives are sorted by disk.
type lives []life

// Code implements wire.Coder.
func (ls *lives) Code(c *wire.Codec) {
	wire.Slice(c, (*[]life)(ls), func(c *wire.Codec, l *life) { l.Code(c) })
}

func (ls lives) search(d model.DiskID) (int, bool) {
	return slices.BinarySearchFunc(ls, d, func(l life, d model.DiskID) int { return cmp.Compare(l.disk, d) })
}

// Find returns what is known of a folder, or nil.
func (ls lives) Find(d model.DiskID) *life {
	if i, ok := ls.search(d); ok {
		return &ls[i]
	}
	return nil
}

// Beats says that a life that began with the given journal cannot follow this one, which may be nil:
// it is an earlier life of the folder, or that of an old copy.
func (l *life) Beats(inc model.Incarnation, base uint64) bool {
	if l == nil || inc.Disk != l.disk || inc.Boot == l.boot {
		return false
	}
	return inc.Starts() <= model.Incarnation{Boot: l.boot}.Starts() || base < l.durable
}

func (l *life) String() string {
	return fmt.Sprintf("boot %d with %d journal records", model.Incarnation{Boot: l.boot}.Starts(), l.durable)
}

// Add makes room for a folder that is not known yet.
func (ls *lives) Add(d model.DiskID) *life {
	i, _ := ls.search(d)
	*ls = slices.Insert(*ls, i, life{disk: d})
	return &(*ls)[i]
}

// retain forgets all other folders.
func (ls *lives) retain(inUse map[model.DiskID]bool) {
	*ls = slices.DeleteFunc(*ls, func(l life) bool { return !inUse[l.disk] })
}

// Observe takes up what a packet says of the folder. It returns saveAt, the time of the next journal
// record, which it may advance.
func (l *life) Observe(boot, durable uint64, now, saveAt model.Mono) model.Mono {
	l.durable = max(l.durable, durable)
	if l.boot != boot {
		l.boot = boot
		return now // a new life is worth a record at once
	}
	if saveAt == model.Never && l.durable >= l.saved+saveStep {
		return now.Add(saveEvery)
	}
	return saveAt
}

// Saved notes that all of it is in the journal.
func (ls lives) Saved() {
	for i := range ls {
		ls[i].saved = ls[i].durable
	}
}
