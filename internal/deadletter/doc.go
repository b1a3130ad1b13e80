// Package deadletter derives Google Pub/Sub's dead-letter attributes from the stored native ones.
// The Pub/Sub API and filters both use it, so a filter sees the attributes that its subscriber sees.
//
// Any publisher can set either kind of attribute, so neither proves where a message came from.
package deadletter
