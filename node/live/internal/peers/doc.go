// Package peers knows the addresses of a node's peers, calls their client API, and finds the cluster
// at startup.
package peers
