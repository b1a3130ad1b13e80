package lease

import (
	"iter"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file decides who may take a message with key order. A key belongs to the session that has its leases. While a
// key has a Stale lease, only that lease's session can take the earlier messages, and nobody can take the later ones.

// Key is the upper half of the hash of a message's key.
type Key = uint32

// NoKey is the Key of messages without one, which are in no order. A key with the same hash counts as none.
var NoKey = Key(batch.KeyHash(nil) >> 32)

// keyHolders has the session that may take the next message of each key, during a pass over a table.
type keyHolders map[Key]uint64

const (
	anySession = 0
	noSession  = ^uint64(0)
)

// staleHolders begins a pass.
func (t *View) staleHolders() keyHolders {
	holders := keyHolders{}
	for i := range t.slots.items {
		if s := &t.slots.items[i].value; s.state == Stale {
			holders.set(s.key, s.session)
		}
	}
	return holders
}

func (h keyHolders) set(key Key, session uint64) {
	if key != NoKey {
		h[key] = session
	}
}

func (h keyHolders) allows(key Key, session uint64) bool {
	holder, hasHolder := h[key]
	return !hasHolder || holder == session
}

// pass goes by a message. It blocks the later ones of its key if it is Free, Void or Stale, or has OnePerKey.
func (h keyHolders) pass(s *slot) {
	if (s.state == Leased || s.state == Held) && !s.policy.OnePerKey {
		h.set(s.key, s.session)
	} else {
		h.set(s.key, noSession)
	}
}

// Track adds a Free message above all the others.
func (t *Table) Track(o model.Offset, key Key) { t.slots.push(single(o), slot{key: key}) }

// KeyScan takes the messages of one pull with key order. Meanwhile its tables may change only by Track. The zero value
// is ready.
type KeyScan struct {
	table   *Table
	holders keyHolders // of the slots before index
	index   int
}

// Seek moves to a message, and reports whether the table has it. Going forward costs least.
func (k *KeyScan) Seek(t *Table, o model.Offset) bool {
	items := t.slots.items
	isBehind := k.table == t && k.index > 0 && items[k.index-1].From >= o
	if k.table != t || isBehind {
		*k = KeyScan{table: t, holders: t.staleHolders()}
	}
	for k.index < len(items) && items[k.index].From < o {
		k.holders.pass(&items[k.index].value)
		k.index++
	}
	return k.index < len(items) && items[k.index].From == o
}

// Take leases the message that Seek has found, unless it has a lease or must wait for its key.
func (k *KeyScan) Take(g *Grant) bool {
	s := &k.table.slots.items[k.index].value
	if s.state.HasLease() || !k.holders.allows(s.key, g.Session) {
		return false
	}
	s.take(g, true)
	return true
}

// Readiness is what the caller knows of a message without a lease.
type Readiness uint8

// A Withheld message cannot be taken now. An Isolated one can, but only alone.
const (
	Ready Readiness = iota
	Withheld
	Isolated
)

// Availability says who could take which messages of a table with key order. It is valid until the table changes.
// In the zero value, nobody can take any message that is in the table.
type Availability struct {
	Heads    Ranges          // the first message of each key that any session can take, if it is Ready
	Isolated []model.Offset  // the same, if it is Isolated
	Holders  map[uint64]bool // the sessions that can continue one of their keys

	takers []uint64 // by slot: a session, anySession or noSession
}

// Availability examines every message.
func (t *View) Availability(readinessOf func(model.Offset) Readiness) Availability {
	a := Availability{Holders: map[uint64]bool{}, takers: make([]uint64, len(t.slots.items))}
	holders := t.staleHolders()
	for i := range t.slots.items {
		r, s := &t.slots.items[i], &t.slots.items[i].value
		taker, hasHolder := holders[s.key]
		a.takers[i] = taker
		if taker == noSession {
			continue
		}
		readiness := Withheld
		if !s.state.HasLease() {
			readiness = readinessOf(r.From)
		}
		switch {
		case readiness == Withheld || (readiness == Isolated && hasHolder):
			a.takers[i] = noSession
			holders.pass(s)
		case taker != anySession:
			a.Holders[taker] = true
		case readiness == Isolated:
			a.Isolated = append(a.Isolated, r.From)
			holders.set(s.key, noSession)
		case !hasHolder:
			a.Heads.push(r.Range)
			holders.set(s.key, anySession)
		}
	}
	return a
}

// Unavailable yields the messages of the table that a session cannot take, in ascending order.
func (a *Availability) Unavailable(t *View, session uint64) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		for i := range t.slots.items {
			canTake := a.takers != nil && (a.takers[i] == anySession || a.takers[i] == session)
			if !canTake && !yield(t.slots.items[i].Range) {
				return
			}
		}
	}
}

// Keys yields the messages of a range that are in a table with key order and have a key.
func (t *View) Keys(messages Range) iter.Seq2[model.Offset, Key] {
	return func(yield func(model.Offset, Key) bool) {
		for r := range t.slots.overlapping(messages) {
			if r.value.key != NoKey && !yield(r.From, r.value.key) {
				return
			}
		}
	}
}

// HasSuccessor reports whether a table with key order has a later message of a message's key.
func (t *View) HasSuccessor(o model.Offset) bool {
	i, found := t.slots.find(o)
	if !t.keyOrdered || !found {
		return false
	}
	key := t.slots.items[i].value.key
	return key != NoKey && slices.ContainsFunc(t.slots.items[i:], func(r run[slot]) bool {
		return r.value.key == key && r.To > o+1
	})
}
