package main

import (
	"errors"
	"strings"

	"github.com/alecthomas/kong"
)

// Names from the Kafka and Pub/Sub tools, which are too different for a spelling suggestion.
var (
	equivalentCommands = map[string]string{
		"publish": "pub", "produce": "pub", "consume": "sub", "subscribe": "sub", "pull": "sub",
	}
	equivalentFlags = map[string]string{
		"--bootstrap-server":      "--server",
		"--from-beginning":        "--seek earliest",
		"--max-delivery-attempts": "--max-attempts",
		"--max-messages":          "--max",
		"--format":                "--json",
		"--output":                "--json",
		"-o":                      "--json",
		"--replication-factor":    "--replicas",
	}
)

// equivalent returns the Tapedeck name for the command or flag that a parse error rejects, or "".
func equivalent(err error) string {
	if x := unknownFlag.FindStringSubmatch(err.Error()); x != nil && x[0] == err.Error() {
		flag := equivalentFlags[x[1]]
		if name, _, _ := strings.Cut(flag, " "); hasFlag(err, strings.TrimPrefix(name, "--")) {
			return flag
		}
	}
	if x := tooMuch.FindStringSubmatch(err.Error()); x != nil && selectedCommand(err) == "" {
		return equivalentCommands[x[1]]
	}
	return ""
}

// selectedCommand returns the last command parsed before the error, or "".
func selectedCommand(err error) string {
	var e *kong.ParseError
	if errors.As(err, &e) && e.Context != nil && e.Context.Selected() != nil {
		return e.Context.Selected().Name
	}
	return ""
}
