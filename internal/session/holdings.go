package session

import (
	"maps"
	"math/bits"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

const pageMessages = 32

// holdings maps the held messages of a shared subscription to their leases. Messages arrive and
// finish in runs, so it keeps neighbors in one page and remembers the last page used.
type holdings struct {
	pages map[place]*holdingsPage // by their first message
	last  *holdingsPage
}

type holdingsPage struct {
	first   place
	present uint32 // a bit for each entry
	entries [pageMessages]holding
}

// page returns a message's page, which may be nil, and its index there.
func (h *holdings) page(at place) (*holdingsPage, model.Offset) {
	i := at.offset % pageMessages
	if first := (place{at.partition, at.offset - i}); h.last == nil || h.last.first != first {
		h.last = h.pages[first]
	}
	return h.last, i
}

// get returns nil for a message that is not held.
func (h *holdings) get(at place) *holding {
	if p, i := h.page(at); p != nil && p.present&(1<<i) != 0 {
		return &p.entries[i]
	}
	return nil
}

func (h *holdings) put(at place, v holding) {
	p, i := h.page(at)
	if p == nil {
		if h.pages == nil {
			h.pages = map[place]*holdingsPage{}
		}
		p = &holdingsPage{first: place{at.partition, at.offset - i}}
		h.pages[p.first] = p
	}
	p.present, p.entries[i] = p.present|1<<i, v
}

func (h *holdings) remove(at place) {
	if p, i := h.page(at); p != nil {
		if p.present &^= 1 << i; p.present == 0 {
			delete(h.pages, p.first)
			h.last = nil
		}
	}
}

// all yields the messages in order. The caller may change or remove the current one.
func (h *holdings) all(yield func(place, *holding) bool) {
	for _, first := range slices.SortedFunc(maps.Keys(h.pages), comparePlaces) {
		p := h.pages[first]
		for rest := p.present; rest != 0; rest &= rest - 1 {
			i := bits.TrailingZeros32(rest)
			if !yield(place{first.partition, first.offset + model.Offset(i)}, &p.entries[i]) {
				return
			}
		}
	}
}
