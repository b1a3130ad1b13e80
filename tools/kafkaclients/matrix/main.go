// Command matrix tests one Kafka client library under tapedeck-sim exec. It judges by the payloads in the log and
// by what the client was told, because a batch that is sent again under a new epoch looks legal to a node.
//
//	matrix check CLIENT DRIVER...   the test command
//	matrix drive CLIENT             the driver of a Go client
//
// A driver runs the roles that the variable MATRIX_ROLES lists, each with a client of its own:
//
//	default      a producer with default settings
//	idempotent   a producer with idempotence
//	serial       a producer without idempotence, with one request in flight and a request timeout of 3 s
//	member       a consumer with default settings in the group "dynamic"
//	static       a static member of the group "static", with a session timeout of 10 s
//
// Ten times a second, a producer sends the payload "ROLE N" to partition N modulo 3 of the topic "matrix". N counts
// from 0. The producers stop at the end of standard input. A driver prints these lines:
//
//	acked ROLE N OFFSET             OFFSET is -1 if the client does not report it
//	failed ROLE N ERROR
//	flushed ROLE COUNT              all COUNT records have an outcome
//	read GROUP PARTITION OFFSET PAYLOAD
//	fatal ROLE ERROR                the client has given up
//
// The check starts a driver with all roles but static. That role runs as an --app, so that faults kill it, and
// appends its lines to $TAPEDECK_SIM_DIR/static.log.
package main

import (
	"errors"
	"fmt"
	"os"
)

const (
	topic      = "matrix"
	partitions = 3

	defaultProducer    = "default"
	idempotentProducer = "idempotent"
	serialProducer     = "serial"
	dynamicMember      = "member"
	staticMember       = "static"

	dynamicGroup = "dynamic"
	staticGroup  = "static"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case len(args) > 2 && args[0] == "check" && promises[args[1]] != nil:
		return check(promises[args[1]], args[2:])
	case len(args) == 2 && args[0] == "drive" && drivers[args[1]] != nil:
		drive(drivers[args[1]])
		return nil
	}
	return errors.New("usage: matrix check CLIENT DRIVER... | matrix drive CLIENT")
}
