package state

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/logtime"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// snapshotVersion 7 had no state.dropped. timersVersion adds delays, lease extensions and
// detached leases, and is written only if there are any. causesVersion likewise adds why attempts failed.
// ownersVersion has the same layout, and says that the consumer groups have owners.
// epochsVersion likewise says that their offsets have leader epochs.
// controlsVersion adds pauses, circuit breakers, since when messages have been failing, buffered leases
// and exactly-once delivery. consumersVersion adds what is known of the members' clients, and the losses.
// breakerVersion adds the counts of unproven dead letters, the given-up offsets, and batches of dead letters.
const (
	snapshotVersion  = 8
	timersVersion    = 9
	causesVersion    = 10
	ownersVersion    = 11
	epochsVersion    = 12
	controlsVersion  = 13
	consumersVersion = 14
	breakerVersion   = 15
)

// snapshot is the state in the order it is encoded.
type snapshot struct {
	clock          logtime.Clock
	dropped        uint64
	subscriptions  []*Subscription
	groups         []byte // the snapshot of the consumer groups
	groupOwners    bool   // see ownersVersion
	groupEpochs    bool   // see epochsVersion
	groupConsumers bool   // a group has the consumer type, which needs controlsVersion
	groupsNeedV7   bool   // a group has state of cluster version 7, which needs consumersVersion
	groupsNeedV8   bool   // likewise for cluster version 8 and breakerVersion
}

// Code implements wire.Coder.
func (v *snapshot) Code(c *wire.Codec) {
	version := uint8(snapshotVersion)
	hasLosses := v.groupsNeedV7 || slices.ContainsFunc(v.subscriptions, (*Subscription).hasLosses)
	needsV8 := func(s *Subscription) bool { return s.count.Unproven > 0 || s.HasGivenUp() || s.hasLetterBatch() }
	if c.Decoding || v.groupsNeedV8 || slices.ContainsFunc(v.subscriptions, needsV8) {
		version = breakerVersion
	} else if hasLosses || slices.ContainsFunc(v.subscriptions, (*Subscription).hasConsumers) {
		version = consumersVersion
	} else if v.groupConsumers || slices.ContainsFunc(v.subscriptions, (*Subscription).hasControls) {
		version = controlsVersion
	} else if v.groupEpochs {
		version = epochsVersion
	} else if v.groupOwners {
		version = ownersVersion
	} else if len(v.groups) > 0 || slices.ContainsFunc(v.subscriptions, (*Subscription).hasCauses) {
		version = causesVersion
	} else if slices.ContainsFunc(v.subscriptions, (*Subscription).hasTimers) {
		version = timersVersion
	}
	version = c.VersionFrom(7, version)
	if version >= controlsVersion {
		c.Bool(&v.groupOwners)
		c.Bool(&v.groupEpochs)
		c.Bool(&v.groupConsumers)
	} else {
		v.groupOwners = version >= ownersVersion
		v.groupEpochs = version >= epochsVersion
	}
	if version >= consumersVersion {
		c.Bool(&v.groupsNeedV7)
	}
	if version >= breakerVersion {
		c.Bool(&v.groupsNeedV8)
	}
	v.clock.Code(c)
	if version > 7 {
		wire.Uint(c, &v.dropped)
	}
	wire.Slice(c, &v.subscriptions, func(c *wire.Codec, s **Subscription) {
		if c.Decoding {
			*s = &Subscription{}
		}
		(*s).code(c)
		if version >= timersVersion {
			(*s).codeTimers(c)
		}
		if version >= causesVersion {
			(*s).codeCauses(c)
		}
		if version >= controlsVersion {
			(*s).codeControls(c)
		}
		if version >= consumersVersion {
			(*s).codeConsumers(c)
			(*s).codeLosses(c)
		}
		if version >= breakerVersion {
			(*s).count.code(c)
			(*s).codeGivenUp(c)
			(*s).codeLetterBatches(c)
		}
	})
	if version >= causesVersion {
		c.Bytes(&v.groups)
	}
}

func (s *Subscription) code(c *wire.Codec) {
	wire.Uint(c, &s.id)
	wire.String(c, &s.ref)
	wire.Uint(c, &s.topic)
	wire.Uint(c, &s.mode)
	c.Bool(&s.keyed)
	wire.Uint(c, &s.deliveries)
	wire.Uint(c, &s.born)
	wire.Uint(c, &s.generation)
	wire.Uint(c, &s.joins)
	wire.Slice(c, &s.members, func(c *wire.Codec, m *Member) {
		wire.String(c, &m.id)
		c.Bool(&m.static)
		wire.Uint(c, &m.joined)
		wire.Uint(c, &m.sequence)
		wire.Uint(c, &m.delivery)
		wire.Uint(c, &m.token)
	})
	wire.Slice(c, &s.partitions, func(c *wire.Codec, p *Partition) {
		wire.Uint(c, &p.cursor)
		wire.String(c, &p.owner)
		wire.Uint(c, &p.fence)
		codeIntervals(c, &p.acked)
		wire.Slice(c, &p.failed, func(c *wire.Codec, f *Failure) {
			wire.Uint(c, &f.offset)
			wire.Uint(c, &f.attempts)
		})
		p.nack.code(c)
		p.letters.code(c)
		wire.Uint(c, &p.returned)
		wire.Uint(c, &p.frontier)
		if c.Decoding {
			p.leases = lease.NewTable(s.keyed)
		}
		p.leases.Code(c)
	})
	wire.Slice(c, &s.kept, codeKept)
	wire.Int(c, &s.used)
	wire.Uint(c, &s.changed)
	c.Bool(&s.ending)
}

// hasControls reports whether a snapshot of the subscription needs cluster version 6.
func (s *Subscription) hasControls() bool {
	isNew := func(f Failure) bool { return f.since != 0 || f.deferred || f.excused > 0 || f.cause > CauseRejected }
	return s.pause.On || s.breaker.Enabled || s.hasBuffered() || s.exactlyOnce.Changed != 0 ||
		s.discards.Count > 0 || s.exactlyOnce.hasConfirmed ||
		slices.ContainsFunc(s.partitions, func(p Partition) bool { return slices.ContainsFunc(p.failed, isNew) })
}

// codeControls codes the fields that follow a subscription's causes in snapshot format 13.
func (s *Subscription) codeControls(c *wire.Codec) {
	s.pause.code(c)
	s.breaker.code(c)
	wire.Uint(c, &s.exemptDelivery)
	s.codeBuffered(c)
	s.exactlyOnce.code(c)
	s.discards.code(c)
	for p := range s.partitions {
		part := &s.partitions[p]
		wire.Uint(c, &part.exemptTo)
		wire.Uint(c, &part.succeededTo)
		for i := range part.failed {
			wire.Uint(c, &part.failed[i].excused)
			wire.Int(c, &part.failed[i].since)
			c.Bool(&part.failed[i].deferred)
			wire.String(c, &part.failed[i].skippedBy)
		}
	}
}

// Groups is the part of a snapshot that belongs to the coordinator's consumer groups. The zero value is none.
type Groups struct {
	Snapshot []byte
	// The flags decide the lowest format that the snapshot can have.
	HasOwners, HasEpochs, HasConsumers, NeedsVersion7, NeedsVersion8 bool
}

// Encode returns the snapshot.
func (s *State) Encode(groups Groups) []byte {
	v := snapshot{
		clock:          s.clock,
		dropped:        s.dropped,
		groups:         groups.Snapshot,
		groupOwners:    groups.HasOwners,
		groupEpochs:    groups.HasEpochs,
		groupConsumers: groups.HasConsumers,
		groupsNeedV7:   groups.NeedsVersion7,
		groupsNeedV8:   groups.NeedsVersion8,
	}
	for _, id := range s.IDs() {
		v.subscriptions = append(v.subscriptions, s.subscriptions[id])
	}
	return wire.Encode(&v)
}

// DecodeSnapshot returns the state in a snapshot, and the snapshot of the consumer groups.
func DecodeSnapshot(buf []byte) (s *State, groups []byte, err error) {
	v := snapshot{}
	if err := wire.Decode(buf, &v); err != nil {
		return nil, nil, err
	}
	read := make(map[model.SubscriptionID]*Subscription, len(v.subscriptions))
	last := model.SubscriptionID(0)
	for _, sub := range v.subscriptions {
		if sub.id <= last {
			return nil, nil, fmt.Errorf("subscription %d follows %d", sub.id, last)
		}
		last = sub.id
		if err := sub.Check(); err != nil {
			return nil, nil, fmt.Errorf("subscription %d: %w", sub.id, err)
		}
		read[sub.id] = sub
	}
	return &State{clock: v.clock, dropped: v.dropped, subscriptions: read}, v.groups, nil
}

// Check says which invariant a subscription breaks.
func (s *Subscription) Check() error {
	if s.generation == 0 {
		return fmt.Errorf("generation is 0")
	}
	if err := s.checkKept(); err != nil {
		return err
	}
	for i, m := range s.members {
		if i > 0 && s.members[i-1].id >= m.id {
			return fmt.Errorf("member %q follows %q", m.id, s.members[i-1].id)
		}
		if m.joined == 0 || m.joined > s.joins {
			return fmt.Errorf("member %q has number %d of %d", m.id, m.joined, s.joins)
		}
	}
	for i, p := range s.partitions {
		if p.fence == 0 || p.fence > s.generation {
			return fmt.Errorf("partition %d: fence %d is outside [1, generation %d]", i, p.fence, s.generation)
		}
		if err := p.acked.check(p.cursor); err != nil {
			return fmt.Errorf("partition %d: acked %w", i, err)
		}
		if p.nack.Session > s.joins || (p.nack.Session == 0) != (p.nack.Sequence == 0) {
			return fmt.Errorf("partition %d: nack %d of session %d of %d", i, p.nack.Sequence, p.nack.Session, s.joins)
		}
		if err := p.checkLetters(); err != nil {
			return fmt.Errorf("partition %d: %w", i, err)
		}
		for k, f := range p.failed {
			hasReason := f.Failures() > 0 || f.cause == CauseSkipped
			if k > 0 && p.failed[k-1].offset >= f.offset || p.IsAcked(f.offset) || !hasReason {
				return fmt.Errorf("partition %d: offset %d cannot have failed", i, f.offset)
			}
		}
		if err := s.checkLeases(&p); err != nil {
			return fmt.Errorf("partition %d: %w", i, err)
		}
		if p.owner != "" && s.Member(p.owner) == nil {
			return fmt.Errorf("partition %d: owner %q is not a member", i, p.owner)
		}
	}
	return nil
}
