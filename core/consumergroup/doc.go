// Package consumergroup is the state machine of Kafka's classic consumer groups. It shares a
// coordinator's raft group with the subscriptions, whose machine passes on the group's events.
//
//	          join                 all have joined,               the leader's
//	Empty  ---------> Preparing ----- or timeout ----> Completing --- sync ---> Stable
//	  ^                 |   ^                              |                      |
//	  +-- no members ---+   +---- join, leave, eviction ---+----------------------+
//
// Every change is a raft entry that is checked when it is applied, so a rebalance continues under a
// new leader. Only timers, waiting requests, unused member IDs and the measurements of commits
// are in the leader's memory.
//
// # Invariants
//
//   - A generation has one protocol, one leader and one set of assignments.
//   - A commit is accepted from a member of the current generation, or from a nonmember while
//     the group has no members.
//   - An instance ID belongs to one member. A member ID that was removed or replaced never returns.
//   - Every response follows the apply of an entry or a ReadIndex, except that a request is pending.
//   - A new leader gives every member a full session.
//   - No commit and no new group takes the groups of its principal beyond half of the coordinator's limit.
//     Offsets never take the room that the members of existing groups need (room.go).
package consumergroup
