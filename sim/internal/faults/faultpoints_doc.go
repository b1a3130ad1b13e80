package faults

// The code in faultpoints*.go injects faults at the operations that nodes perform, instead of at random times.
//
// The world reports each operation with its kind. A fault point is the nth operation of a kind
// since the faults began. An Injector either draws points while the run goes on, or is given them
// as strikes; given the strikes that it drew, it repeats the run. All lists the faults for the
// points of a finished run.
//
// The kinds come from the run, so a new file, call or log command is covered without a change.
// A kind starts with its class:
//
//	disk, recovery  a file system call of a running or a starting node
//	store           a request to the object store
//	send            a raft message or a call to another node
//	request, reply  a client's request arrives, or is answered
//	compute         a worker filters, decompresses or encodes messages
//	log             a log entry becomes durable
//	step            a node wins an election or passes a probe
//
// When points are drawn, a kind that occurs once is at least as likely to be hit as one that occurs
// all the time. Half of the faults wait for a few more operations of the node, and a fifth recur at
// the next operation of their kind. Most end before the next one begins, so that procedures reach
// their later steps. An error can last for seconds, which leaves a node reachable but behind, or
// unable to do one thing. A delay holds back one packet, response or job while others overtake it.
