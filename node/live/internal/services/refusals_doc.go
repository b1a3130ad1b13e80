package services

// The code in refusals*.go logs and remembers the errors that end Kafka and Pub/Sub clients, because their libraries often
// hide the message. Each node has its own Log. A description of a subscription or a group reads those of all nodes.
// The Log also has the calls that a quota has throttled, of which the coordinators know nothing.
//
//	log.go     this node's refusals
//	peers.go   a short-lived copy of the other nodes' refusals
//	select.go  which refusals concern a resource, and what a caller may see of them
//
// Invariants:
//   - Memory and log lines are bounded, and a flood from one principal does not displace the refusals of others.
//   - Every stored text is short, valid UTF-8 and without control characters.
//   - Nothing is replicated, so a refused request writes nothing.
