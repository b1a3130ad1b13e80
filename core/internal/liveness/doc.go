// Package liveness decides whether another node is alive, once for all raft groups and requests.
//
// A follower stays with its leader while the leader's node is Live and still claims the group. A leader stays while
// the nodes of a quorum are Live. A group that is idle and in sync therefore sends nothing and has no timer. All of
// this only decides when elections happen. There are no leases: raft's safety does not depend on it, nor on any clock.
//
// # States
//
// A Peer is in one of six states:
//
//	Unknown -> Live          the first packet of a process
//	Live    -> Silent        no packet for the timeout: it is dead, frozen or cut off
//	Live    -> OneWay        packets arrive, but for too long none has confirmed that it hears this node
//	OneWay  -> Silent        no packet for the timeout
//	any     -> Closed        a connection has ended
//	Silent, Closed -> OneWay a packet; Live instead if the last confirmation is recent
//	OneWay  -> Live          a confirmation
//	Live, OneWay -> Stalled  heartbeats pass, but either node's probes do not (probes.go)
//	Stalled -> Live, OneWay  the probes pass
//
// Timeouts run only while this node watches the peer: while one of the two leads a group that the other follows, or
// a request has asked about it. Other pairs of nodes exchange no heartbeats. Time in which this node did not run
// itself is not counted against a peer.
//
// # Claims
//
// Each message of a leader is a Claim to its group for that term. The claim ends when the leader steps down, and says
// so. That notice can be lost, and a follower can forget its leader unnoticed. Each heartbeat therefore has a digest of
// the sender's claims on the receiver. If the receiver's own digest differs, it sends its list:
//
//	node A                                        node B
//	leads 7 and 9; has stepped down in 8          follows A in 7 and 8; has forgotten A in 9
//	        Heartbeat{Claims: digest(7, 9)}  ->   differs from digest(7, 8)
//	                                         <-   followed: 7, 8
//	        released: 8                      ->   group 8 starts its election timer
//	        a raft heartbeat of group 9      ->   follows A in 9
//	        Heartbeat{Claims: digest(7, 9)}  ->   equal, so nothing more is sent
//
// Both corrections are harmless if the list is outdated, and it is sent again for as long as the digests differ.
//
// # Cut links
//
// A peer that is not Live may still work with the other nodes. Nodes find that out by exchanging a Report (links.go).
//
// # The caller's duties
//
//  1. Pass every valid packet to Heard, every lost connection to Close, and a new process to Restart.
//  2. Call Check once per interval and at Deadline, with a time up to which all arrivals were passed on.
//  3. Send the result of Heartbeat once per interval, ahead of all other traffic. Repeat it while the event loop is
//     busy, but for at most Stalls.Limit, so that a node whose loop is stuck becomes Silent.
//  4. Keep Claims equal to what the replicas lead and follow.
//  5. Send what Probe and Reporter.Send ask for once per interval, and ignore the raft
//     messages of a Stalled peer. It could otherwise win elections with the small packets that still pass.
package liveness
