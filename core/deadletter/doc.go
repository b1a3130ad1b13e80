// Package deadletter derives Google Pub/Sub's dead-letter attributes from the stored native ones.
// The Pub/Sub API and filters both use it, so a filter sees the attributes that its subscriber sees.
//
// It also has the headers that Kafka gives the dead letters of a share group, and the mark of a redriven
// batch that is meant for only one subscription.
//
// Any publisher can set these attributes, so none proves where a message came from.
package deadletter
