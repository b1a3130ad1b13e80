// Package pubsubtest runs Google's Pub/Sub client libraries and the Go CDK conformance suite
// against bin/tapedeck processes. It is a separate module so that the broker does not depend on
// them. Use make test-pubsub or make bench-pubsub.
//
// By default the libraries contact Google and the instance metadata server. To prevent that, every
// client takes its address from node.endpoint, names its project, and has credential lookup turned off.
//
// `make test-pubsub RUN='(Python|Node|Java)/lint'` only lints the programs.
package pubsubtest
