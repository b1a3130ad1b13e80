// Package handlertest runs workers against real nodes, records their handler calls, and judges them.
//
// table_test.go lists the cases. Each is a subtest NAME/CONSUMER/MODE, which runs with one of these consumers: our Go
// or TypeScript client, one of Google's Pub/Sub libraries, or a push endpoint. `make test-handlers RUN=…` selects some:
//
//	Handlers, Releases, Pubsub…   workers stop, die and freeze, also with the last release's clients or nodes
//	Progress                      no worker idles while work waits; CI always runs a sample, which changes daily
//	Incidents, Outcomes           the diagnoses, metrics and alerts of docs/guides/failing-consumers.md
//	Outage, Loss, CutLink, …      the cases that need a cluster of their own
//
// ARGS='-runs 200 -first-seed 1' repeats them with more seeds. The limits of Progress assume two free cores; otherwise
// use ARGS=-alone. ARGS='-outage 5m' lengthens the outage.
//
// # Workers
//
// A worker's program is the one in the folder worker, web/testing/worker.ts, or one in tools/pubsubtest. It reads
// settings as a line of JSON, and prints an Event when a handler starts or ends. The handler follows a script in the
// settings, or it prints the event "ask" and returns the result of a function in the test.
//
// A worker that a case signals has a process of its own. The others share one, whose first line is {"Verb": "ping"},
// which it answers with the event "pong". Besides settings, it reads {"Verb": "result", "Call", "Error", "DelayMs"}
// and {"Verb": "stop", "Name"}.
//
// # Judge
//
// A case checks its own limits. After it, the judge compares all calls with the topic's log. It fails if a worker has
// ended by itself, a stored or handled message is not the caller's, or two members have had one key at a time. If the
// case has drained its subscription, it also fails if a message is missing, or a key has skipped one or ends with an
// old value.
//
// `make life` measures the table of ordinary life with the same workers, and with the share consumers in
// tools/kafkaclients. Package life compares its figures with those of Kafka and of earlier releases.
package handlertest
