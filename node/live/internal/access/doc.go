// Package access authenticates the requests of a live node, keeps its copy of the policy current and
// writes the audit log. It checks the permissions of routes; the core's gateway checks those of calls.
package access
