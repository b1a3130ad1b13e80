package churn

// The code in costload*.go has the loads that cost a node far more than they cost their sender: small stored batches that
// expand, read by every kind of reader, and many amplifying requests at once.
//
// The cost test of node/live measures the live heap under them, and the noisy-neighbor scenario the peak RSS. The
// node needs authentication, the Kafka and Pub/Sub APIs, and push to loopback addresses.
