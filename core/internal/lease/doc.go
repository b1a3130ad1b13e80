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
// A return ends a lease without an ack: by a nack, an expiry, Revoke or, without OutlivesSession, the end of the
// session. The other events need key order, in which the messages of a key are handled in the order of their offsets:
//
//	recall      an earlier message of the key was returned, and was not Stale; this one must follow it again
//	early ack   an ack while an earlier message of the key is not acked
//	release     the earlier messages of the key have been acked
//	finish      an ack names the delivery of a Stale lease
//
// The diagram shows the main paths, and transition has all of them. In particular, a late ack of a Free message counts.
//
// # Policies
//
// A recall and an early ack follow the Policy of the later message's own lease, whoever holds the earlier one:
//
//	Policy                            Consumers              Recall of Leased   Early ack   Recall of Held
//	none                              Tapedeck's clients     Free               Acked       (never Held)
//	OutlivesSession                   push                   Void               Held        Void
//	OutlivesSession, SurvivesRecall   Pub/Sub, share groups  Stale              Held        Void
//
// Share consumers also have OnePerKey. While such a lease lasts, no session can take a later message of its key, so
// their nacks find no lease to recall. Messages without a key are never recalled, nor are any without key order.
//
// Each message that is returned can use a delivery attempt, unless it was Stale. A recall uses none. While a key has
// a Stale lease, only that lease's session can take the key's earlier messages. With HeldByPull that session makes no
// other pull, so the key waits until its Stale leases have ended.
//
// For example, a Pub/Sub stream with session 7 has the messages 1, 2 and 3 of one key. Its acks name their deliveries.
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
