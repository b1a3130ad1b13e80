// Package admission divides a node's memory and file descriptors into budgets, and refuses the requests
// and responses that exceed them. A request is charged from its first byte until its RPC ends.
package admission
