// Package state is the replicated state of a subscription coordinator: cursors, members, owners, fences, leases and
// failures. It has the commands that change the state, their codecs, and the snapshot. Package subscription decides
// which commands to propose, and reacts to their outcomes.
//
// Everything here is stored history. A released layout never changes, and neither does the effect of a released
// command, including the constants that it uses. Otherwise replicas would diverge, and old logs would replay to another
// state. A limit or a setting that may change travels in the command.
//
// The package has no host: no clock, catalog, random source or callback reaches Apply. The fields of the state are not
// exported, and read.go gives the leader read access.
//
// # The caller's duties
//
//  1. Pass every committed entry to State.Apply once, in log order, on every replica. An entry that DecodeEntry
//     refuses is fatal, because going on without it would make the replica differ from the others.
//  2. Change the state in no other way. The only exception is State.Recover, which starts a new history.
//  3. Do not change a slice that a method returns. Keep no *Partition, *Member or *Failure across an Apply.
//  4. Check a partition number from a request with Subscription.InRange before using it.
//  5. Propose a new kind of command or a new field only once the cluster version allows it.
//
// # Invariants
//
// Subscription.Check tests those that a single state can show, and DecodeSnapshot refuses a state that breaks one.
//
//   - Apply reads the state and the entry, nothing else. A command that no longer fits the state changes nothing.
//   - A partition has at most one owner, which is a member. Whenever the owner changes, a seek moves the cursor, or a
//     message is skipped in ordered mode, the generation rises by one and becomes the partition's fence. A partition
//     and a fence therefore name one owner for ever.
//   - 1 <= fence <= generation.
//   - An ack is accepted only if fence <= its generation <= generation. In ordered mode its member must also own the
//     partition.
//   - A cursor falls only by a seek. The ranges that are acked ahead of it do not touch it or each other, and only a
//     seek forgets one. Of an ack that would leave too many, the part that fits is applied.
//   - A failure or a lease belongs to a message that is not acked.
//   - A failure uses no attempt during a pause, or if the circuit breaker excuses it.
//   - In shared mode a message has at most one lease. With key order, the lease table has every message below the
//     frontier that is not acked.
//   - A partition writes one dead letter at a time, under a sequence of its own producer.
//   - A snapshot has the lowest format that can hold the state.
//
// # Files
//
//	state.go      the types; read.go  read access; snapshot.go  their encoding and Check
//	command.go    entries, kinds and the basic commands; apply.go  their effects; outcome.go  what Apply returns
//	replay.go     rules that only entries of earlier releases reach
//	intervals.go, offset_sets.go  sets of offsets
//	partial_ack.go  acks at the limit of ranges; pass.go  messages that a filter does not want
//	cause.go      why attempts failed; delay.go  recorded delays and extensions; repeat.go  repeated nacks
//	letters.go    dead letters; discard.go  exhausted messages without them; loss.go  messages that retention deletes
//	breaker.go    the circuit breaker's count; breaker_v7.go  the breaker of earlier cluster versions
//	pause.go, skip_message.go  an operator's controls
//	kept.go       snapshots of cursors; expire.go  unused subscriptions
//	backup.go     restored cursors; recover.go  the start of a new history
//
// Shared mode keeps its leases in core/internal/lease, and adds:
//
//	share.go      lease and return commands; shared.go  which messages a pull takes
//	ack_leases.go acks that name deliveries; exactly_once.go  confirmed acks, nacks and extensions
//	buffered.go   members that reconnect; delivery_tokens.go  repeated deliveries
//
// # Units
//
// Offsets count messages, ranges are [From, To), and generations count from 1. Times are nanoseconds of the log's age
// clock (see core/logtime), unless a field says otherwise.
package state
