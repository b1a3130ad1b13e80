// Package errtext makes error messages safe to show. They can quote input from any user, so they
// must be short and must not control a terminal.
package errtext
