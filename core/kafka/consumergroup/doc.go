// Package consumergroup is the state machine of Kafka's consumer groups. It shares a
// coordinator's raft group with the subscriptions, whose machine passes on the group's events.
//
// In a group of the consumer type the coordinator assigns the partitions (consumers.go, targets.go), also for any
// classic members (mixed.go). A share group keeps only its members here (share.go). A classic group has these states:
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
//   - An instance ID belongs to one member. A classic member ID that was removed or replaced never returns.
//   - In a group of the consumer type, a partition is assigned only after its previous holder has given it up or was
//     removed. The generation that a commit needs is the member's own epoch.
//   - Every response follows the apply of an entry or a ReadIndex, except that a request is pending.
//   - An offset does not expire while a member subscribes to its topic (offset_expiry.go).
//   - A new leader gives every member a full session.
//   - No commit and no new group takes the groups of its principal beyond half of the coordinator's limit.
//     Offsets never take the room that the members of existing groups need (room.go).
package consumergroup
