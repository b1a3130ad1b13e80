package meta

// The code in catalogdiff*.go describes what metadata entries have changed, so that a node visits only the
// replicas and subscriptions that they concern.
//
// The metadata state machine records a Diff, and the shard takes it whenever the catalog's version has
// moved. A Diff is not replicated state. It may name more than has changed, but never less.
