// Package scenario parses and runs scenario files. To add a command, write a method in the
// cmd_*.go file for its subject and add a row to commands.go and to docs/reference/scenarios.md.
package scenario
