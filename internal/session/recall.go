package session

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// When a message comes back, the broker takes back what follows it, too: of its
// partition in mode ordered, of its key where keys are kept in order. What the
// consumer holds of that counts no more, whether it is buffered, taken or still on
// its way in the answer to a pull.

// recall is a message nacked where keys are kept in order.
type recall struct {
	place
	holding
}

// keyless is the hash of messages without a key: no order binds them.
var keyless = keyHash(nil)

// keyHash is what a broker tells keys apart by: what it takes back is known by it.
func keyHash(key []byte) uint32 { return uint32(batch.KeyHash(key) >> 32) }

func (m *sharedMessages) keyOf(d *Delivery) uint32 {
	if !m.cfg.KeyOrdered {
		return keyless
	}
	return keyHash(d.Message.Key)
}

// precedes says that a message at a place comes before another one of its key.
func (h *holding) precedes(at, other place, o *holding) bool {
	return h.key != keyless && h.key == o.key && at.partition == other.partition && at.offset < other.offset
}

// Recalls rises whenever messages taken may have ceased to count: as long as it
// stands, Begin need not be asked.
func (c *Consumer) Recalls() uint64 { return c.buffer.recalls }

// Begin says whether a message taken still counts. One that does not, for it comes
// again or is another member's, is forgotten: nothing more is to be said of it.
func (c *Consumer) Begin(d Delivery) bool { return c.begin(&d) }

func (c *Consumer) begin(d *Delivery) bool {
	if c.cfg.Shared {
		return c.shared.begin(d)
	}
	return c.ordered.begin(d)
}

// displace makes room for what a delivery brings. A message that is given anew, its
// lease having ended, replaces what is held of it; where keys are kept in order what
// followed it of its key has come back with it.
func (m *sharedMessages) displace(delivery uint64, ranges [][]Delivery) {
	type line struct {
		partition model.Partition
		key       uint32
	}
	anew, back := false, map[line]model.Offset{} // the first of a key that comes again
	for _, ds := range ranges {
		for i := range ds {
			d := &ds[i]
			at := place{d.Partition, d.Offset}
			old := m.held.get(at)
			there := old != nil
			if there && old.delivery != delivery {
				m.held.remove(at)
				anew = true
			}
			if !m.cfg.KeyOrdered || !there && d.Attempt == 1 {
				continue
			}
			of := line{d.Partition, m.keyOf(d)}
			if first, known := back[of]; of.key != keyless && (!known || d.Offset < first) {
				back[of] = d.Offset
			}
		}
	}
	if !anew && len(back) == 0 {
		return
	}
	m.disclaim(func(at place, h *holding) bool {
		first, there := back[line{at.partition, h.key}]
		return there && first < at.offset && h.delivery != delivery
	})
}

// disclaim forgets messages of a shared subscription that are not this consumer's
// any more.
func (m *sharedMessages) disclaim(which func(place, *holding) bool) {
	for at, h := range m.held.all {
		if which(at, h) {
			m.held.remove(at)
		}
	}
	m.dropUnheld()
}

// dropUnheld leaves in the buffer what counts.
func (m *sharedMessages) dropUnheld() {
	m.buffer.drop(func(d *Delivery) bool { return !m.holds(d) })
	m.buffer.recalls++
}

// recall voids what follows a nacked message of its key.
func (m *sharedMessages) recall(d *Delivery) {
	nacked := recall{place{d.Partition, d.Offset}, holding{key: m.keyOf(d)}}
	if nacked.key == keyless {
		return
	}
	m.back = append(m.back, nacked)
	for at, h := range m.held.all {
		if nacked.precedes(nacked.place, at, h) {
			h.void = true
		}
	}
	m.dropUnheld()
}

// recalled lets go of what came back with the nacks, now that all are answered.
func (m *sharedMessages) recalled() {
	if m.cfg.KeyOrdered {
		m.disclaim(func(_ place, h *holding) bool { return h.void })
	}
}

// crossed says that a pull's answer may have been made before a nack took effect: it
// brings what follows the message given back, and not that one. Made again, after the
// nack's answer, the same pull brings what is left of it.
func (m *sharedMessages) crossed(ranges [][]Delivery) bool {
	for _, nacked := range m.back {
		follows, again := false, false
		for _, ds := range ranges {
			for i := range ds {
				at := place{ds[i].Partition, ds[i].Offset}
				again = again || at == nacked.place
				follows = follows || nacked.precedes(nacked.place, at, &holding{key: m.keyOf(&ds[i])})
			}
		}
		if follows && !again {
			return true
		}
	}
	return false
}
