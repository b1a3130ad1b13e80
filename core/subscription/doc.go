// Package subscription is the subscription coordinator: a group.Machine that
// holds the cursors, members, owners and fences of many subscriptions in one
// raft group, and the leader's work around them.
//
// It owns, per subscription, the replicated state (state.go) and, while it
// leads, the memory that a failover may lose (lead.go): when members were last
// heard of, what is out under a lease, where pulls that run ahead stand.
//
// # Files
//
// The Machine has what both modes share:
//
//	state.go    replicated state and its snapshot; intervals.go  sets of offsets
//	command.go  raft entries and their codec; apply.go what they do
//	machine.go  requests from Handle to Reply, proposals, leadership
//	notes.go    what a replica knows of the state, and Apply cannot reach
//	lead.go     the leader's memory; advance.go what the leader proposes by itself
//	grant.go, ack.go, manage.go   pulls; acks, nacks and extensions; seeks and sessions
//	handover.go members' reports, and the waits for their handlers
//	linger.go   pulls that wait for something to get
//	letters.go  dead letters in the state; bury.go the leader's work on them
//	discard.go  exhausted messages of a share group without dead letters
//	loss.go     messages that retention deletes before their ack
//	cause.go    why attempts failed
//	pass.go     what a filter does not want; delay.go  timers that survive a failover
//	kept.go     snapshots of cursors; expire.go  subscriptions that nobody uses
//	health.go, limits.go   what is told of members; which limit stops a partition
//	observe.go, outcomes.go  the facts of a diagnosis; breaker.go  the circuit breaker
//	pause.go, skip_message.go  an operator's controls
//	groups.go   the Kafka consumer groups that share the raft group
//
// It leaves the rest to the interface in delivery.go. Ordered mode implements it in:
//
//	ordered.go         grants and deliveries; continuation.go  what a delivery continues
//	ordered_lease.go   limits, deadlines, nacks and extensions; repeat.go  repeated nacks
//	allowance.go       how many messages a member and each of its partitions may get
//	ordered_assign.go  who should own which partition, and how often that may change
//
// Shared mode keeps its leases in core/internal/lease, and implements the interface in:
//
//	compete.go, giveback.go  pulls; nacks, extensions and ends of leases
//	dispatch.go   which pulls may read; backlog.go  the summary that decides it
//	offer.go      the order of a grant; reserve.go  ranges for one pull; lookahead.go  passing busy keys
//	key_share.go  keys that move to waiting members; window.go  how many messages a partition tracks
//	probe.go      the probes of an open breaker; failing_member.go  retries that avoid a broken member
//	scope.go      pulls of only some partitions; isolation.go  last attempts
//	leaseplan.go  which messages a lease entry may name; deleted_leases.go  which it may skip
//	shared.go     what a pull takes; share.go  lease entries; ack_leases.go  acks that name deliveries
//	detached.go   pulls of consumers without heartbeats; offset_sets.go  conversions for package lease
//	buffered.go   members that reconnect; exactly_once.go  confirmed acks, nacks and extensions
//	unread.go     the send window and the short leases of Pub/Sub streams
//	seek_wait.go  the wait for running handlers after a seek
//
// The replicated state has one released layout for both modes, so Apply still tells them apart.
//
// # Duties
//
//   - Apply reads state and entry, nothing else. A command that no longer fits
//     the state changes nothing.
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
//   - A partition has one owner, and its owner is a member. Whenever the owner
//     changes, a seek moves the cursor or a message is skipped, the generation rises
//     by one and the partition's fence becomes the new generation: (partition, fence)
//     names one owner for ever.
//   - 1 <= fence <= generation.
//   - What is acked ahead of a cursor lies above it, in ranges that do not touch;
//     none is forgotten. Of an ack that would leave too many of them, the part that
//     fits is applied (partial_ack.go), and the ack is reported as throttled.
//   - What a filter does not want is taken as acked when a pull went over it.
//   - A cursor falls by a seek only. An ack is accepted iff its member owns the
//     partition and fence <= ack's generation <= generation.
//   - In the leader's memory cursor <= leased <= delivered and position <= delivered.
//   - A message comes again after a nack, or when its lease or its member's session
//     ends; then, and only of the nacked or the first unacked one, an attempt is
//     counted, in replicated state, until it is acked or a seek moves the cursor.
//     A delivery counts one at most, in however many ways it ends at once.
//     What was given from there on is void: it comes again in order.
//   - A failure uses no attempt during a pause, or if the circuit breaker excuses it.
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
