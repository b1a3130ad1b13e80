package kafkaapi

// The code in sharesession*.go keeps the sessions of Kafka's share consumers. A session has the partitions that a member
// fetches from this node, and the records that it has acquired here.
//
//	         ShareFetch, epoch 0            epoch -1, or the end of the connection that opened it
//	(none) ----------------------> open ----------------------------------------------------------> (none)
//	                               |  ^
//	                               +--+ the next epoch; or epoch 0, which forgets the partitions but not the records
//
// A session holds no permission: the gateway checks every call. It belongs to one principal, and is lost with the node.
