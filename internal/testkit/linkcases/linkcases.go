// Package linkcases holds the cases of the clients' policy for errors, frozen nodes and slow links, which
// docs/reference/errors.md states. The tests of the Go client, the command line and the TypeScript client all read
// cases.json, so that they cannot drift apart.
package linkcases

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"slices"

	"connectrpc.com/connect/v2"
)

//go:embed cases.json
var file []byte

// Cases is the content of cases.json.
type Cases struct {
	// Repeats is the number of requests of each procedure that get a fault which the client is to survive.
	Repeats int
	// MaxPauseMs is the longest time that a request waits for a frozen node.
	MaxPauseMs int
	Faults     []Fault
	PullSizes  []PullSizes
}

// Fault is a way in which requests fail. It has a Code, a Status or a Connection.
type Fault struct {
	Name       string
	Code       connect.Code // of a node's error
	Reason     string       // with Code; may be empty
	Status     int          // of a proxy's HTML page
	Connection string       // "closed", "cut" or "frozen"

	// EndsWith is the code that the application gets. 0: all entry points survive the fault.
	EndsWith connect.Code
	// Survivors are the entry points that EndsWith does not apply to.
	Survivors []string
}

// Outcome returns the code with which an entry point ends, or 0 if it survives.
func (f Fault) Outcome(entryPoint string) connect.Code {
	if slices.Contains(f.Survivors, entryPoint) {
		return 0
	}
	return f.EndsWith
}

// PullSizes is a series of pulls of a new subscriber whose largest pull has 4 MiB.
type PullSizes struct {
	Name  string
	Pulls []struct {
		KiB, Ms  int // the response's size, and the time since the request
		TimesOut bool
		NextKiB  int  // the limit of the next pull
		Restarts bool // the response is too large to be asked for again
	}
}

// Load returns the cases.
func Load() Cases {
	var cases Cases
	decoder := json.NewDecoder(bytes.NewReader(file))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&cases); err != nil {
		panic(err) // the file is embedded
	}
	return cases
}
