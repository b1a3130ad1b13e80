package subscription

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// With key order, a key stays with its member for as long as that has a lease on it. A busy member is refilled before
// it runs out, so its keys would never come free. While another member waits, a busy one is therefore refilled only
// with its equal share of the held keys. The others are surplus: their later messages are withheld until the member has
// finished those that it has, and then any member can take them. None of this is replicated.
//
// A member with several handlers also states a limit per key, so that one key's backlog cannot fill its buffer. A key
// that has more than half of that is surplus too.

// pullHistory is what a member's pulls show of its capacity. A time of 0 stands for never.
type pullHistory struct {
	askingSince model.Mono // of its first grant after its last delivery
	askedAt     model.Mono // of its latest grant; one that waits is followed by another within maxLinger
	starvedAt   model.Mono // of the delivery that ended its latest wait
	filledAt    model.Mono
}

func (m *pullHistory) asked(now model.Mono) {
	if m.askingSince == 0 || now.Sub(m.askedAt) >= waitMemory {
		m.askingSince = now
	}
	m.askedAt = now
}

func (m *pullHistory) served(now model.Mono, isFull bool) {
	if m.starvation(now) >= minStarvation {
		m.starvedAt = now
	}
	if isFull {
		m.filledAt = now
	}
	m.askingSince = 0
}

// starvation returns for how long the member has been asking in vain.
func (m *pullHistory) starvation(now model.Mono) time.Duration {
	if m.askingSince == 0 || now.Sub(m.askedAt) >= waitMemory {
		return 0
	}
	return now.Sub(m.askingSince)
}

func (m *pullHistory) isWaiting(now model.Mono) bool {
	return m.starvation(now) >= minStarvation || isWithin(m.starvedAt, now, waitMemory)
}

func isWithin(at, now model.Mono, d time.Duration) bool { return at != 0 && now.Sub(at) < d }

// partitionKey names a key. Equal keys of different partitions are in no order.
type partitionKey struct {
	partition model.Partition
	key       lease.Key
}

// keyUser is a member that holds keys or could take some.
type keyUser struct {
	session        uint64
	isWaiting      bool
	hasRoom        bool // it pulls, and is not busy
	isSlow, isFull bool // either makes it busy
}

// keyUsers returns nil unless a member could take keys and one is busy.
func (d *sharedDelivery) keyUsers(b *backlog, now model.Mono) (users []keyUser) {
	hasTaker, hasBusy := false, false
	for i := range d.st.Members() {
		session := d.st.Members()[i].Joined()
		held, c := b.member(session), d.workers[session]
		if c == nil {
			c = &competing{} // it has not pulled from this leader yet
		}
		u := keyUser{session: session, isWaiting: c.pulls.isWaiting(now)}
		isSlow := held.isSlow(now)
		isFull := held.leased > 0 && isWithin(c.pulls.filledAt, now, fullMemory)
		u.hasRoom = !isSlow && !isFull && isWithin(c.pulls.askedAt, now, waitMemory)
		if c.pulls.starvation(now) < maxStarvation {
			u.isSlow, u.isFull = isSlow, isFull
		}
		if held.leased > 0 || u.isWaiting || u.hasRoom {
			users = append(users, u)
		}
		hasTaker = hasTaker || u.isWaiting || u.hasRoom
		hasBusy = hasBusy || u.isSlow || u.isFull
	}
	if !hasTaker || !hasBusy || len(users) < 2 {
		return nil
	}
	return users
}

// heldKeys are the keys that have leases.
type heldKeys struct {
	bySession map[uint64][]partitionKey
	leases    map[partitionKey]int
}

func (d *sharedDelivery) heldKeys() heldKeys {
	held := heldKeys{map[uint64][]partitionKey{}, map[partitionKey]int{}}
	for p := range d.st.Partitions() {
		for l := range d.st.Partitions()[p].Leases().All() {
			if l.Key == lease.NoKey {
				continue
			}
			key := partitionKey{model.Partition(p), l.Key}
			if held.leases[key] == 0 {
				held.bySession[l.Session] = append(held.bySession[l.Session], key)
			}
			held.leases[key]++
		}
	}
	return held
}

// findSurplus sets the keys that their members are not refilled with. b must have its leases.
func (d *sharedDelivery) findSurplus(h group.Host, b *backlog) {
	users := d.keyUsers(b, h.Now())
	hasLimit := func(mb state.Member) bool {
		return d.workers[mb.Joined()] != nil && d.workers[mb.Joined()].keyLimit > 0
	}
	if users == nil && !slices.ContainsFunc(d.st.Members(), hasLimit) {
		return
	}
	held := d.heldKeys()
	b.keyLeases, b.surplus = held.leases, map[partitionKey]bool{}
	for _, mb := range d.st.Members() {
		for i := 0; hasLimit(mb) && i < len(held.bySession[mb.Joined()]); i++ {
			if key := held.bySession[mb.Joined()][i]; held.leases[key] > d.workers[mb.Joined()].keyLimit/2 {
				b.surplus[key] = true
			}
		}
	}
	if users != nil {
		b.shareKeys(users, held.bySession)
	}
}

// shareKeys adds the keys that busy members hold beyond their share to the surplus.
func (b *backlog) shareKeys(users []keyUser, held map[uint64][]partitionKey) {
	total := 0
	for _, u := range users {
		total += len(held[u.session])
	}
	share := max(total/len(users), 1)
	isAnyShort := slices.ContainsFunc(users, func(u keyUser) bool { return u.isWaiting && len(held[u.session]) < share })
	hasAnyRoom := slices.ContainsFunc(users, func(u keyUser) bool { return u.hasRoom })
	for _, u := range users {
		keys := held[u.session]
		kept := len(keys)
		switch isBusy := u.isSlow || u.isFull; {
		case len(keys) > share && isBusy && isAnyShort:
			kept = share
		case len(keys) <= share && u.isSlow && hasAnyRoom:
			// The other member may be faster. A quick one keeps its keys: the wait for its acks would outlast its work.
			kept = 0
		}
		if kept == len(keys) {
			continue
		}
		// The same keys must be chosen each time, or none would run out.
		slices.SortFunc(keys, func(a, b partitionKey) int {
			return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.partition, b.partition))
		})
		for _, key := range keys[kept:] {
			b.surplus[key] = true
		}
	}
}

// dropSurplus removes from a pull the messages of surplus keys, those beyond its limit per key, and the heads beyond
// its share. The later messages of a key are not leased without its head.
func (l *leasePlan) dropSurplus(p *state.LeasePull, keyLimit int) {
	b := l.backlog
	if len(b.surplus) == 0 && keyLimit == 0 && l.maxHeads == noShareLimit {
		return
	}
	taken := map[partitionKey]int{}
	headsLeft := l.maxHeads
	admits := func(key partitionKey, o model.Offset) bool {
		isAtLimit := keyLimit > 0 && key.key != lease.NoKey && b.keyLeases[key]+taken[key] >= keyLimit
		if b.surplus[key] || isAtLimit {
			return false
		}
		if b.partitions[key.partition].heads.Has(o) {
			if headsLeft == 0 {
				return false
			}
			headsLeft--
		}
		taken[key]++
		return true
	}
	var kept []state.LeaseSpan
	hasDropped := false
	for _, span := range p.Spans {
		from := span.From
		for o := span.From; o <= span.To; o++ {
			if o < span.To && admits(partitionKey{span.Partition, span.Keys[o-span.From]}, o) {
				continue
			}
			hasDropped = hasDropped || o < span.To
			if from < o {
				kept = append(kept, span.Slice(from, o))
			}
			from = o + 1
		}
	}
	if hasDropped {
		l.scanKeys(p)
		p.Spans = kept
	}
}
