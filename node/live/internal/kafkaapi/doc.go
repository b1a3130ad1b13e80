// Package kafkaapi serves the Kafka protocol by translating it into core/call requests.
// docs/reference/kafka.md lists the differences from Kafka; core/kafka maps records and errors.
//
// To add an API, write a handler and add a line to the table in apis.go. A handler:
//  1. reads and changes the cluster only through submit, which applies the caller's permissions and quotas;
//  2. may block until request.ctx ends, and passes a wait to submit for a call that blocks;
//  3. sets error codes through request.code or request.fail, which count them.
//
// Invariants:
//   - The package keeps no durable state, so any node can serve any request.
//   - A connection's responses are written in the order of its requests. Only Produce requests overlap.
//   - A request is not started, and not tried again, once its client has closed the connection, unless acks is 0.
//     Only on Linux does the node notice a close before it has read the requests that precede it.
//   - Before authentication, only ApiVersions and the SASL requests are decoded.
//   - A request is charged to its client as its body arrives, and until its response is encoded. The response is
//     then charged until it is written. The requests that need no authentication have their own budget.
//   - A Fetch waits at most slowReadAfter for one partition's read. A slower one goes on in the connection's slowReads.
//   - A batch is decompressed only after its permission and quota are checked, and its memory is reserved.
//
// Differences from Kafka that the manual leaves out, because clients handle them by themselves:
//   - A node that cannot reach a quorum sends clients elsewhere. It names another group coordinator, and closes the
//     connection after a Metadata response about topics that it cannot serve. It also closes it if offsets are read
//     while their coordinator has no leader.
//   - A connection that ends before its first response ends with a TCP reset, unless the client's settings are wrong.
//   - A leader refuses a forwarded request that arrives over a second late.
//   - A leader that is cut off can report an old high watermark. OFFSET_OUT_OF_RANGE and ListOffsets need a quorum.
//   - Only share consumers with key order are redirected to a leader. Their topics can keep a former leader for 20 s.
//   - A topic's first leader epoch is above those of all deleted topics, and a new leader can add more than 1.
//   - A lookup of the highest timestamp ignores deleted records. The earliest local offset follows the compacted ones.
//   - A fetch session and a producer ID belong to the principal that opened them. After a restore, earlier producer
//     IDs get INVALID_PRODUCER_ID_MAPPING.
//   - While a member's partitions change, its heartbeat interval is at most 500 ms. A new member of the consumer
//     protocol gets no partitions before its second heartbeat.
//   - A share group's first use of a topic waits until all its partitions are available.
//   - Clients cannot create Kafka's internal topics, such as __consumer_offsets.
//   - An OAUTHBEARER authorization identity must name the token's principal, with or without "oidc:". Extensions are
//     ignored, and channel binding is refused.
//   - The ACL operation CLUSTER_ACTION allows only OffsetForLeaderEpoch, and ACLs on transactional IDs allow nothing.
//   - With acks=0, a failure closes the connection. So does the revocation of its token, or its expiry before the
//     client has authenticated again.
//   - Leader epochs do not start at 0, and fetched records carry the topic's first.
//   - Consumers get gzip if the fetch starts inside a batch, if the batch was compacted or comes from a native
//     producer that compresses, or if the consumer might not support its encoding.
//   - A Fetch response has up to 16 MiB and waits at most a minute. An empty one can wait up to a second for a slow
//     partition, even with a shorter fetch.max.wait.ms.
//   - At the memory limit for groups, a join gets GROUP_MAX_SIZE_REACHED, and a commit INVALID_COMMIT_OFFSET_SIZE.
//   - A group's regular expression has at most 16 \p classes, and matches only topics on which the member has a
//     permission.
//   - In the consumer protocol, a new member raises the group's epoch even if it subscribes to nothing, and every
//     version of OffsetCommit accepts a member epoch. A member is asked for further partitions only after it has
//     given up the previous ones.
//   - A share consumer usually gets one response per topic at a time. A failover can extend its locks by 5 s. Before
//     a node gives up a partition with key order, it waits up to 15 s for acknowledgements. Keys that still have
//     unacknowledged records then wait until their locks expire.
//   - DeleteAcls reports POLICY_VIOLATION for each native rule, and deletes its other matches. A request can have
//     1,000 filters and 20,000 matches.
package kafkaapi
