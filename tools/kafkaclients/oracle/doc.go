// Package oracle compares Tapedeck's Kafka listener with Apache Kafka. Its test sends the same generated sequences of
// requests to one node of each, and compares the responses field by field.
//
// Requests are generated in Kafka's terms. Values that each broker chooses, such as topic and member IDs, are
// translated on the way to Tapedeck and back. A difference fails the test unless differences_test.go lists it, and
// each entry there must be a row of docs/guides/kafka.md or docs/reference/kafka.md.
//
// make test-integration runs a fixed sample, and make kafka-oracle runs 10,000 random sequences.
package oracle
