// Package lease keeps the leases of a subscription in shared mode.
//
// A lease gives a message to one consumer until the consumer acks it or the lease ends. The leases of one pull are a
// delivery, and a session number identifies their holder. Each partition has one Table. It is replicated: only the
// coordinator's Apply changes it. The leader's deadlines are in Timers, which a Table does not know of.
//
// # States
//
// A message is in one of these states. Held, Stale and Void occur only with key order.
//
//	Free    nobody has it
//	Leased  a consumer has it
//	Held    its consumer has acked it, but an earlier message of its key is not acked; the lease lasts without a deadline
//	Stale   a consumer has it, but it must be delivered again after an earlier message of its key; the lease lasts
//	Void    nobody has it, and an ack of it is ignored until it has been delivered again
//	Acked   it is done, and leaves the table
//
//	             take                     ack
//	Free ---------------> Leased -----------------------------> Acked
//	  ^                   | | | |                                 ^
//	  +-- return, recall -+ | | +-- early ack --> Held -- release +
//	                        | |                    |
//	                        | |                  recall
//	                        | |                    v
//	                        | +------ recall ---> Void -- take --> Leased
//	                        |                      ^
//	                        |               return, finish
//	                        |                      |
//	                        +-------- recall ---> Stale
//
// A return is the end of a message's own lease without an ack: a nack, an expiry, or the end of the holder's session.
// With key order, a return recalls the later messages of its key, because they must follow it again. The diagram
// shows the main paths, and transition has all of them.
//
// # Policies
//
// The effect of a recall or an early ack depends on the Policy of the later message's own lease, whoever holds
// the earlier one:
//
//	Policy of the later lease           A recall makes it                          An early ack makes it
//	none (Tapedeck's own clients)       Free: the client drops the message         Acked
//	OutlivesSession (push)              Void: the lease ends                       Held
//	and SurvivesRecall (Pub/Sub)        Stale: the lease lasts, if it is Leased    Held
//	and OnePerKey (share consumers)     as above, but the key has no later lease
//
// A recall uses no delivery attempt, and neither does the end of a Stale lease. A recall discards a Held ack. Messages
// without a key are never recalled, and neither is any message without key order.
//
// For example, a Pub/Sub client with session 7 has the messages 1, 2 and 3 of one key:
//
//	                   1        2        3
//	take 1, 2, 3       Leased   Leased   Leased
//	ack 2              Leased   Held     Leased
//	nack 1             Free     Void     Stale     only session 7 can take 1 and 2, and nobody can take 3
//	ack 3              Free     Void     Void      any session can take the key
//	take 1, 2, 3       Leased   Leased   Leased
//
// # The caller's duties
//
//  1. Keep the acked offsets, and the count of each message's attempts. Call Remove whenever more messages are acked,
//     and then ack those that Released returns.
//  2. With key order, Track every message in the order of the offsets before any later one is taken.
//  3. Pass every Ended lease to the Ledger, if the subscription has one, and count an attempt of the Failed ones.
//  4. On the leader, call Timers.Resume when the leadership begins, and Timers.Start for every delivery.
//
// # Invariants
//
//   - A message has at most one lease. Without key order, the table has only Leased messages.
//   - Apart from Stale ones, the leases of a key belong to one session, and precede its Free and Void messages.
//   - Only a lease with OutlivesSession can have a session that has ended, or lead to Held, Stale or Void.
//   - The table stores consecutive equal leases as one run. No result and no snapshot depends on how they are split.
package lease
