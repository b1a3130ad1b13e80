// Package kafkaclients runs unmodified Kafka clients, tools and test suites against three tapedeck processes
// on loopback, and franz-go under apptest. It is a module of its own, so that Tapedeck does not depend
// on those clients. Its tests have the build tag integration; make test-kafka runs them.
package kafkaclients
