// Package guides runs the first examples of the guides against tapedeck dev, as a reader would type them.
// Its tests have the build tag integration. The other guides' examples run in the tests of cmd/tapedeck,
// sim/apptest, client/sqlstore/example, web/client, tools/pubsubtest and tools/kafkaclients.
package guides
