package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A gateway repeats a Deliver whose response is lost, with the same token. The repetition must get the messages of
// the first try. Otherwise they would stay with a member that does not know of them, and lose an attempt.

// maxEarlierTokens bounds the deliveries that a member remembers before its latest.
const maxEarlierTokens = 16

// deliveryToken is a delivery, and the token of the request that made it.
type deliveryToken struct{ token, delivery uint64 }

func codeDeliveryToken(c *wire.Codec, t *deliveryToken) {
	wire.Uint(c, &t.token)
	wire.Uint(c, &t.delivery)
}

// recordDelivery makes a pull's delivery the member's latest.
func (mb *member) recordDelivery(p *leasePull, delivery uint64) {
	// Such pulls can overlap. Only entries of cluster version 7 state a consumer.
	mayOverlap := p.consumer != call.ConsumerNative && p.sequence == 0
	if mayOverlap && mb.token != 0 {
		if len(mb.earlierTokens) == maxEarlierTokens {
			mb.earlierTokens = slices.Delete(mb.earlierTokens, 0, 1)
		}
		mb.earlierTokens = append(mb.earlierTokens, deliveryToken{mb.token, mb.delivery})
	}
	mb.sequence = p.sequence
	mb.delivery = delivery
	mb.token = p.token
}

// deliveryOf returns the delivery that the request with a token has made, or 0.
func (mb *member) deliveryOf(token uint64) uint64 {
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
