package state

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A gateway repeats a Deliver whose response is lost, with the same token. The repetition must get the messages of
// the first try. Otherwise they would stay with a member that does not know of them, and lose an attempt.

// MaxEarlierTokens bounds the deliveries that a member remembers before its latest.
const MaxEarlierTokens = 16

// deliveryToken is a delivery, and the token of the request that made it.
type deliveryToken struct{ token, delivery uint64 }

func codeDeliveryToken(c *wire.Codec, t *deliveryToken) {
	wire.Uint(c, &t.token)
	wire.Uint(c, &t.delivery)
}

// recordDelivery makes a pull's delivery the member's latest.
func (mb *Member) recordDelivery(p *LeasePull, delivery uint64) {
	// Such pulls can overlap. Only entries of cluster version 7 state a consumer.
	mayOverlap := p.Consumer != call.ConsumerNative && p.Sequence == 0
	if mayOverlap && mb.token != 0 {
		if len(mb.earlierTokens) == MaxEarlierTokens {
			mb.earlierTokens = slices.Delete(mb.earlierTokens, 0, 1)
		}
		mb.earlierTokens = append(mb.earlierTokens, deliveryToken{mb.token, mb.delivery})
	}
	mb.sequence = p.Sequence
	mb.delivery = delivery
	mb.token = p.Token
}

// DeliveryOf returns the delivery that the request with a token has made, or 0.
func (mb *Member) DeliveryOf(token uint64) uint64 {
	switch token {
	case 0:
		return 0
	case mb.token:
		return mb.delivery
	}
	// A token recurs if its first delivery was taken back, so the search starts at the newest.
	for _, earlier := range slices.Backward(mb.earlierTokens) {
		if earlier.token == token {
			return earlier.delivery
		}
	}
	return 0
}
