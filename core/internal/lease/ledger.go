package lease

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// maxLedgerEntries bounds the ranges in a Ledger.
const maxLedgerEntries = 4096

// Ledger remembers a subscription's leases that ended without an ack, which are rare. It is replicated.
//
// An ack of a message that is already acked is either a retry, which must succeed, or comes from a consumer whose
// lease had ended, and must fail. The ledger tells them apart, for exactly-once delivery and for Policy.Confirmed.
type Ledger struct {
	// entries are sorted by compareEntries. Ranges that could be joined are, so it does not depend on a table's runs.
	entries []ledgerEntry
	// forgotten is the last delivery that was dropped from entries. Any lease up to it may have ended.
	forgotten uint64
}

type ledgerEntry struct {
	delivery  uint64
	partition model.Partition
	Range
	settled bool
}

// Outcome is what a Ledger knows of the lease of one message.
type Outcome uint8

// The outcomes.
const (
	NotEnded  Outcome = iota // the lease lasts, or has ended with an ack
	Settled                  // see Ended.Settled
	Lost                     // the lease has ended without its consumer's doing
	Forgotten                // any of the above
)

func compareEntries(a, b ledgerEntry) int {
	return cmp.Or(cmp.Compare(a.delivery, b.delivery), cmp.Compare(a.partition, b.partition), cmp.Compare(a.From, b.From))
}

func (e *ledgerEntry) continuesWith(next *ledgerEntry) bool {
	return e.delivery == next.delivery && e.partition == next.partition && e.To == next.From &&
		e.settled == next.settled
}

// Record adds leases of a partition. Call Trim afterwards; when that happens decides what is forgotten.
func (l *Ledger) Record(p model.Partition, ended []Ended) {
	for _, e := range ended {
		if e.Delivery > l.forgotten {
			l.add(ledgerEntry{e.Delivery, p, e.Range, e.Settled})
		}
	}
}

func (l *Ledger) add(e ledgerEntry) {
	i, _ := slices.BinarySearchFunc(l.entries, e, compareEntries)
	from, to := i, i
	if i > 0 && l.entries[i-1].continuesWith(&e) {
		from--
		e.From = l.entries[from].From
	}
	if i < len(l.entries) && e.continuesWith(&l.entries[i]) {
		e.To = l.entries[i].To
		to++
	}
	l.entries = slices.Replace(l.entries, from, to, e)
}

// Trim forgets the oldest deliveries beyond the limit.
func (l *Ledger) Trim() {
	if excess := len(l.entries) - maxLedgerEntries; excess > 0 {
		l.forgotten = l.entries[excess-1].delivery
		l.entries = slices.DeleteFunc(l.entries, func(e ledgerEntry) bool { return e.delivery <= l.forgotten })
	}
}

// Outcome looks up the lease that a delivery has had on a message.
func (l *Ledger) Outcome(delivery uint64, p model.Partition, o model.Offset) Outcome {
	next, _ := slices.BinarySearchFunc(l.entries, ledgerEntry{delivery: delivery, partition: p, Range: single(o + 1)},
		compareEntries)
	var e ledgerEntry
	if next > 0 {
		e = l.entries[next-1]
	}
	hasEnded := e.delivery == delivery && e.partition == p && o < e.To
	switch {
	case hasEnded && e.settled:
		return Settled
	case hasEnded:
		return Lost
	case delivery <= l.forgotten:
		return Forgotten
	}
	return NotEnded
}

// Code codes the ledger. The released layout has a flag of the caller's between its two fields.
func (l *Ledger) Code(c *wire.Codec, flag *bool) {
	wire.Uint(c, &l.forgotten)
	c.Bool(flag)
	wire.Slice(c, &l.entries, func(c *wire.Codec, e *ledgerEntry) {
		wire.Uint(c, &e.delivery)
		wire.Uint(c, &e.partition)
		wire.Uint(c, &e.From)
		wire.Uint(c, &e.To)
		c.Bool(&e.settled)
	})
}
