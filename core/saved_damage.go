package core

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A start does not read whole segment files, and the scrub can take days to return to one. The host therefore keeps the
// places of some unrepaired ranges. The next start reads there, so a restart does not end their warnings and alerts.

// maxSavedRanges fit into the host's file, which has 123 bytes.
const maxSavedRanges = 6

// SaveDamage asks the host to keep the places of unrepaired ranges for the next start. They may get lost.
type SaveDamage struct{ Places []byte }

func (SaveDamage) effect() {}

type damagePlace struct {
	group  model.GroupID
	offset model.Offset
}

type damagePlaces []damagePlace

// Code implements wire.Coder.
func (p *damagePlaces) Code(c *wire.Codec) {
	c.Version(1)
	wire.Slice(c, (*[]damagePlace)(p), func(c *wire.Codec, place *damagePlace) {
		wire.Uint(c, &place.group)
		wire.Uint(c, &place.offset)
	})
}

// saveDamage follows a change of the unrepaired ranges.
func (sr *segmentReader) saveDamage() {
	var places damagePlaces
	for _, r := range sr.ranges {
		if r.unrepaired && len(places) < maxSavedRanges {
			places = append(places, damagePlace{group: r.member.id, offset: r.from})
		}
	}
	sr.emit(SaveDamage{wire.Encode(&places)})
}

// recheckDamage reads the saved places once the replicas are loaded. A read that meets damage starts its repair.
func (sr *segmentReader) recheckDamage(saved []byte) {
	var places damagePlaces
	if wire.Decode(saved, &places) != nil {
		return
	}
	for _, place := range places {
		if m := sr.s.byGroup[place.group]; m != nil && place.offset >= m.localStart() {
			sr.read(storedRead{member: m, purpose: readForRecheck, offset: place.offset, maxBytes: 1})
		}
	}
}
