package lease

import "github.com/tapedeck/tapedeck/core/call"

// Policy is what differs between the leases of different consumers. The zero value is for Tapedeck's own clients:
// they send heartbeats, and drop a key's later messages after a nack.
type Policy struct {
	// OutlivesSession makes a lease detached, for a consumer without heartbeats: it does not end with its session.
	// Such a consumer is not trusted to ack a key's messages in order.
	OutlivesSession bool
	// SurvivesRecall is for a consumer that handles every message it has received. A recall leaves it a lease that
	// is not Held, so that no other consumer runs the key at the same time. It needs OutlivesSession.
	SurvivesRecall bool
	// OnePerKey keeps the key's next message from every session, the holder's included, until this lease has ended.
	// It needs SurvivesRecall.
	OnePerKey bool

	// The other fields concern the pull, so a Table does not store them.

	// Confirmed says that the consumer is told whether each ack was in time, so the subscription needs a Ledger.
	Confirmed bool
	// HeldByPull says that unrelated callers use the member's name. Each pull is then a session of its own.
	HeldByPull bool
	// ParallelPulls says that the member can have several pulls at once, each for other partitions. Its session
	// lasts while it has leases, so that they count toward its limits in all of them.
	ParallelPulls bool
}

// PolicyOf returns the policy of a pull. onePerKey is the pull's call.Buffered.OnePerKey, which every share consumer
// sets, and some Pub/Sub libraries with exactly-once delivery.
func PolicyOf(consumer call.Consumer, onePerKey bool) Policy {
	p := policies[consumer]
	p.OnePerKey = onePerKey
	return p
}

var policies = [...]Policy{
	call.ConsumerNative:       {},
	call.ConsumerPush:         {OutlivesSession: true, HeldByPull: true},
	call.ConsumerDetached:     {OutlivesSession: true}, // like push, but its member holds the leases
	call.ConsumerPubSubPull:   {OutlivesSession: true, SurvivesRecall: true, HeldByPull: true},
	call.ConsumerPubSubStream: {OutlivesSession: true, SurvivesRecall: true},
	call.ConsumerShare:        {OutlivesSession: true, SurvivesRecall: true, Confirmed: true, ParallelPulls: true},
}

// stored returns the part of a policy that a table keeps with a lease, which is what a snapshot has.
func (p Policy) stored(keyOrdered bool) Policy {
	return Policy{
		OutlivesSession: p.OutlivesSession,
		SurvivesRecall:  p.SurvivesRecall && keyOrdered,
		OnePerKey:       p.OnePerKey && keyOrdered,
	}
}
