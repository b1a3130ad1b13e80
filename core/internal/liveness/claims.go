package liveness

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Claim says that a node leads a group in a term, with a certain replica among its followers.
type Claim struct {
	Group    model.GroupID
	Term     uint64
	Follower model.ReplicaID
}

func (c Claim) hash() uint64 {
	var b [24]byte
	binary.LittleEndian.PutUint64(b[0:], uint64(c.Group))
	binary.LittleEndian.PutUint64(b[8:], c.Term)
	binary.LittleEndian.PutUint64(b[16:], uint64(c.Follower))
	return xxhash.Sum64(b[:])
}

func compareClaims(a, b Claim) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Follower, b.Follower))
}

// CodeClaims encodes or decodes a list of claims.
func CodeClaims(c *wire.Codec, list *[]Claim) {
	wire.Slice(c, list, func(c *wire.Codec, claim *Claim) {
		wire.Uint(c, &claim.Group)
		wire.Uint(c, &claim.Term)
		wire.Uint(c, &claim.Follower)
	})
}

// Side selects the claims between this node and another one, in one direction.
type Side struct {
	Peer model.NodeID
	Led  bool // this node leads; otherwise it follows the peer
}

// Entry is a claim as one of the two nodes records it.
type Entry struct {
	Side
	Claim
}

// Claims has the entries of all replicas of a node. The zero value is empty.
type Claims struct{ sides map[Side]*claimSet }

// claimSet is never empty.
type claimSet struct {
	claims map[Claim]bool
	digest uint64 // the XOR of their hashes
}

// Replace removes a replica's previous entries and adds its present ones.
func (c *Claims) Replace(previous, present []Entry) {
	for _, e := range previous {
		set := c.sides[e.Side]
		delete(set.claims, e.Claim)
		set.digest ^= e.hash()
		if len(set.claims) == 0 {
			delete(c.sides, e.Side)
		}
	}
	for _, e := range present {
		set := c.sides[e.Side]
		if set == nil {
			if c.sides == nil {
				c.sides = map[Side]*claimSet{}
			}
			set = &claimSet{claims: map[Claim]bool{}}
			c.sides[e.Side] = set
		}
		set.claims[e.Claim] = true
		set.digest ^= e.hash()
	}
}

// Len counts the entries.
func (c *Claims) Len() (n int) {
	for _, set := range c.sides { // order: a sum
		n += len(set.claims)
	}
	return n
}

// Shares reports whether this node or the peer leads a group that the other follows.
func (c *Claims) Shares(peer model.NodeID) bool {
	return c.sides[Side{peer, true}] != nil || c.sides[Side{peer, false}] != nil
}

// Digest returns a hash of one side's claims, which is 0 if there are none.
func (c *Claims) Digest(side Side) uint64 {
	if set := c.sides[side]; set != nil {
		return set.digest
	}
	return 0
}

// List returns one side's claims in order.
func (c *Claims) List(side Side) []Claim {
	if set := c.sides[side]; set != nil {
		return slices.SortedFunc(maps.Keys(set.claims), compareClaims)
	}
	return nil
}

// Compare takes the ordered list of claims that a peer follows. released are those that this node does not make, and
// forgotten are those that the peer lacks.
func (c *Claims) Compare(peer model.NodeID, followed []Claim) (released, forgotten []Claim) {
	led := c.List(Side{peer, true})
	return without(followed, led), without(led, followed)
}

func without(list, sorted []Claim) (rest []Claim) {
	for _, claim := range list {
		if _, found := slices.BinarySearchFunc(sorted, claim, compareClaims); !found {
			rest = append(rest, claim)
		}
	}
	return rest
}

// maxRepairTimeouts bounds the pause between two lists for the same pair of digests. Such a difference can last, for
// example while a replica waits for its node's catalog.
const maxRepairTimeouts = 8

// repairTimer spaces the lists that are sent to a peer.
type repairTimer struct {
	sentAt       model.Mono
	pause        time.Duration // 0: the digests have been equal since
	theirs, ours uint64
}

// NeedsList takes the digest in a peer's heartbeat and that of the claims which this node follows. It reports whether
// to send the list now.
func (p *Peer) NeedsList(now model.Mono, t Timing, theirs, ours uint64) bool {
	r := &p.repair
	if theirs == ours {
		r.pause = 0
		return false
	}
	if theirs != r.theirs || ours != r.ours {
		r.pause = 0
	}
	if r.sentAt != 0 && now.Sub(r.sentAt) < max(r.pause, t.Timeout) {
		return false
	}
	pause := min(max(2*r.pause, t.Timeout), maxRepairTimeouts*t.Timeout)
	*r = repairTimer{sentAt: now, pause: pause, theirs: theirs, ours: ours}
	return true
}
