// Package subscription is the subscription coordinator: a group.Machine that
// holds the cursors, members, owners and fences of many subscriptions in one
// raft group, and the leader's work around them.
//
// Package state has the replicated state, the commands and Apply, none of which may change after a release. This
// package has the leader's policy, which may: it reads the state, proposes commands, and reacts to their outcomes.
// While it leads, it owns the memory that a failover may lose (lead.go): when members were last heard of, when leases
// end, where pulls that run ahead stand.
//
// # Files
//
// The Machine has what both modes share:
//
//	machine.go  requests from Handle to Reply, entries, snapshots, leadership
//	lead.go     the leader's memory, and proposals
//	advance.go  what the leader proposes by itself, and how it reacts to an applied entry
//	notes.go    what a replica knows of the state, and Apply cannot reach
//	grant.go    pulls; linger.go  pulls that wait for messages; pass.go  messages that a filter does not want
//	ack.go      acks, nacks and extensions; partial_ack.go  which acks share an entry
//	cause.go    why attempts failed; delay.go  redelivery delays, and extensions that survive a failover
//	manage.go   seeks and sessions; kept.go  snapshots of cursors; expire.go  unused subscriptions
//	handover.go members' reports, and the waits for their handlers; drain.go  members that are stopping
//	bury.go     the steps of a dead letter; extract.go  decoding its message; letter_batch.go  several at once
//	discard.go  exhausted messages of a share group without dead letters
//	loss.go     messages that retention deletes before their ack
//	breaker.go  the rule for failures; breaker_entries.go  its verdicts in the log
//	credit.go   what a member may get now; durations.go  the times of the leader's policy
//	pause.go, skip_message.go, recent_skips.go  an operator's controls
//	health.go   descriptions and views; limits.go  which limit stops a partition; capacity.go  usage of limits
//	observe.go, outcomes.go, slow_reads.go  the facts of a diagnosis
//	backup.go, recover.go  manifests, and recovery; audit.go  checks for the simulator
//	groups.go   the Kafka consumer groups that share the raft group
//
// It leaves the rest to the interface in delivery.go. Ordered mode implements it in:
//
//	ordered.go         grants and deliveries; continuation.go  what a delivery continues
//	ordered_lease.go   limits, deadlines, nacks and extensions
//	allowance.go       how many messages a member and each of its partitions may get
//	active.go          the partitions that a pull must visit
//	ordered_assign.go  who should own which partition, and how often that may change
//
// Shared mode implements it in:
//
//	compete.go, giveback.go  pulls; nacks, extensions and ends of leases
//	dispatch.go   which pulls may read; backlog.go  the summary that decides it
//	offer.go      the order of a grant; reserve.go  ranges for one pull; lookahead.go  passing busy keys
//	key_share.go  keys that move to waiting members; window.go  how many messages a partition tracks
//	scope.go      pulls of only some partitions; isolation.go  last attempts
//	leaseplan.go  which messages a lease entry may name; deleted_leases.go  which it may skip
//	ack_leases.go acks that name deliveries; exactly_once.go  changes of that setting
//	detached.go   pulls of consumers without heartbeats; share_flow.go  pulls of Kafka's share consumers
//	unread.go     the send window and the short leases of Pub/Sub streams
//	seek_wait.go  the wait for running handlers after a seek
//
// # Duties
//
//   - What changes state is answered after it was applied; what is read for
//     others' eyes (deliveries, descriptions) is answered after a ReadIndex, so
//     a leader that was replaced without knowing cannot hand out what is acked. So
//     is what its memory alone refuses.
//   - At most one structural command (Init, Grow, Drop, Members, Assign, Use,
//     Expire, and what a pause or the breaker needs) of a subscription is under way
//     at a time; requests that need one are parked and served again after it. At most
//     one Ack entry of the group is under way; acks that come meanwhile share the next.
//
// # Invariants
//
// These add to the invariants of package state.
//
//   - What a filter does not want is taken as acked when a pull went over it.
//   - In the leader's memory cursor <= leased <= delivered and position <= delivered.
//   - A message comes again after a nack, or when its lease or its member's session
//     ends; then, and only of the nacked or the first unacked one, an attempt is
//     counted, in replicated state, until it is acked or a seek moves the cursor.
//     A delivery counts one at most, in however many ways it ends at once.
//     What was given from there on is void: it comes again in order.
//   - No member is given more messages than the limit, however it pulls.
//   - A message whose attempts are used up is moved in two steps, and nothing goes
//     out beyond it meanwhile: the entry that begins the move carries the message
//     and its producer's sequence, so that its copy is stored once however often it
//     is sent; the entry that ends it acks the message. It waits as long as it must.
//   - A partition that changed hands twice within a session timeout stays with a
//     holder that lives, as far as this leader knows.
//   - A partition is taken from a member that stays only when all that is out with it is
//     acked, when it has released the partition, or an ack deadline after it stopped getting more.
//
// In mode shared nobody owns a partition, and the generation rises by seeks only:
//
//   - What is out is replicated state: a message has one holder at a time, by an
//     entry that was applied before the pull is answered. So the limits hold over
//     failovers. A new leader restarts ack deadlines, and resumes nack
//     delays and longer extensions.
//   - A message is open until it is acked, save while it is out, waits after a
//     nack, or is a dead letter. What came back and what is new take turns.
//   - A nack or an extension names the current delivery. An ack counts whatever
//     became of its lease, up to the next seek.
//   - Attempts are counted when a delivery ends by nack, deadline or the death of
//     its holder, of every message. What a pull did not carry home, because nobody
//     waits for it any more, or what who leaves holds, comes back uncounted.
//   - Messages of one key (key_ordered) are out with one member, and what is out
//     of a key comes before what is not. The keys of all that lies below the
//     frontier and is not acked are known, at most 10,000 a partition: beyond, a
//     pull waits. Messages without a key are bound by no order.
//   - Detached leases differ as call.Detached and call.Buffered describe.
//   - With exactly-once delivery an ack counts only while its lease lasts, and at
//     most one delivery of a message is ever confirmed, up to the next seek.
//
// # Units
//
// Offsets are messages, ranges are [From, To), generations count from 1, times
// are nanoseconds of the node's monotonic clock.
package subscription
