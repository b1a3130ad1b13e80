// Package kafkaclients runs unmodified Kafka clients, tools and test suites against three tapedeck processes
// on loopback, and franz-go under apptest. It is a module of its own, so that Tapedeck does not depend
// on those clients. Its tests have the build tag integration; make test-kafka runs them.
//
// make kafka-matrix runs twelve client libraries under the faults of tapedeck-sim exec, and under long faults on real
// processes; see the command matrix. CI runs one short seed with four of them.
//
// make kafka-oracle compares the listener with Apache Kafka; see the package oracle. make kafka-migration follows
// docs/guides/kafka-migration.md.
//
// make kafka-ecosystem runs Spring Kafka, Debezium and the tests of kafka-python and kafka-go. CI runs only Spring.
//
// make test-kafka-suites runs the tests of franz-go and Watermill at their full size, and
// docs/reference/kafka.md has the results. CI runs six short Watermill tests, and the franz-go
// tests except TestClient_Produce and those that fail.
package kafkaclients
