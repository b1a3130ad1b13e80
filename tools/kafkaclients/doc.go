// Package kafkaclients runs unmodified Kafka clients, tools and test suites against three tapedeck processes
// on loopback, and franz-go under apptest. It is a module of its own, so that Tapedeck does not depend
// on those clients. Its tests have the build tag integration; make test-kafka runs them.
//
// # Results of other projects' suites
//
// make test-kafka-suites runs the tests of franz-go and Watermill at their full size. CI runs six short
// Watermill tests, and the franz-go tests except TestClient_Produce and the three that fail.
// The following results cover only the tests that they name.
//
// franz-go's tests that need a broker but no transactions or SASL, with 10,000 records in TestGroupETL
// instead of 500,000:
//
//   - 28 pass.
//   - The suite skips 11: five need share groups, five KIP-848, and one a broker that does not advertise
//     Produce version 2.
//   - 3 fail: TestPooling and TestConsumeMaxDecompressBatchBytes expect compressed batches from a fetch,
//     and TestConsumeRegex expects the topic __consumer_offsets.
//
// watermill-kafka 3.0.6 without TestNoGroupSubscriber, one variant at a time:
//
//   - 40 pass, and none fails.
//   - The suite skips 10, which apply to another variant or need a restart command.
package kafkaclients
