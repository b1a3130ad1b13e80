// Package incidenttest stages the incidents of docs/guides/failing-consumers.md on three real nodes, for the Go and
// TypeScript clients, Google's Python client and push. `make test-incidents` runs it.
//
// Each message's payload is its number. Every kind of consumer passes that number to one handler in the test, which
// takes its time, fails or succeeds: the Go client calls it, and the others post to it over loopback.
//
// TestIntegrationIncidents checks the diagnoses, and has promtool evaluate the alert rules on the metrics that it has
// scraped. With SCREENSHOTS=DIR it saves the console's pages for Go and push. TestIntegrationOutage checks the
// circuit breaker through an outage of 30 seconds, or of the duration in TAPEDECK_OUTAGE. TestIntegrationOutcomes has
// the incidents that take longer, and link_test.go those of the network, in which the consumers must go on.
package incidenttest
