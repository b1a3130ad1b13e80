package kafkaapi

// The code in fetchsession*.go keeps Kafka's fetch sessions (KIP-227). A session remembers the partitions that a consumer
// reads, so that later requests and responses name only those that have changed.
//
// The caller brackets each Fetch request with Cache.Begin and Cache.End. In between it owns the Session, and calls
// Answer for every partition of which it has news.
//
// Sessions are only a cache. A client whose session is declined, evicted or lost with the node names all its
// partitions again. A session holds no permission: the gateway checks all its partitions in every poll.
