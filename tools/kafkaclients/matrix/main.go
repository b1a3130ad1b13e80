// Command matrix tests client libraries under faults. It judges by the payloads in the log and by what each client
// was told, because a batch that is sent again under a new epoch looks legal to a node.
// ../testdata/matrix/run.sh builds and starts it.
//
//	matrix list                     prints the Kafka clients
//	matrix check CLIENT...          the test command for tapedeck-sim exec, which injects short faults
//	matrix run [FLAG...] CLIENT...  starts three processes of Tapedeck or Apache Kafka, and injects a long fault
//	matrix drive LIBRARY            the driver of a Go client
//
// The clients of a run share the cluster. The variable MATRIX_PREFIX precedes the names of a driver's groups and of
// its topic "matrix". If MATRIX_TOKEN is set, the driver sends it over TLS, and trusts the file MATRIX_CA.
// If MATRIX_WORKAROUNDS is "off", the driver does without the advice of docs/guides/kafka.md.
// If MATRIX_GROUP_PROTOCOL is "consumer", its consumers use that protocol, whose sessions last 45 s. A member then also
// gives up if it is asked to revoke a partition that another member of the process has been given meanwhile.
// If it is "share", they are share consumers; see share.go.
//
// A driver runs the roles that MATRIX_ROLES lists, and one more for each line of standard input. Each role has a
// client of its own:
//
//	default      a producer with default settings
//	idempotent   a producer with idempotence
//	serial       a producer without idempotence, with one request in flight and a request timeout of 3 s
//	member       a consumer with default settings in the group "dynamic"
//	static       a static member of the group "static", with a session timeout of 10 s
//	replayN      a consumer with default settings in the group "replayN"
//	archive      the same in the group "archive". It also reads the topic "archive", which all drivers share
//
// Every MATRIX_INTERVAL_MS (default: 100), a producer sends the payload "ROLE N" to partition N modulo 3. N counts
// from 0. The producers stop at the end of standard input. A driver prints these lines:
//
//	acked ROLE N OFFSET             OFFSET is -1 if the client does not report it
//	failed ROLE N ERROR
//	flushed ROLE COUNT              all COUNT records have an outcome
//	read GROUP PARTITION OFFSET PAYLOAD
//	archived GROUP PARTITION OFFSET PAYLOAD   a record of the topic "archive"
//	held GROUP PARTITION OFFSET     a share consumer releases or renews the record, instead of reading it
//	settled GROUP PARTITION OFFSET  the broker has confirmed that a record is accepted or rejected
//	fatal ROLE ERROR                the client has given up
//
// Under tapedeck-sim exec, the role static runs as an --app, so that faults kill it. It appends its lines to
// $TAPEDECK_SIM_DIR/CLIENT/static.log.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

const (
	partitions   = 3
	archiveTopic = "archive"

	defaultProducer    = "default"
	idempotentProducer = "idempotent"
	serialProducer     = "serial"
	dynamicMember      = "member"
	staticMember       = "static"
	archiveReader      = "archive"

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
	case len(args) == 1 && args[0] == "list":
		fmt.Println(strings.Join(kafkaClients(), "\n"))
		return nil
	case len(args) > 1 && args[0] == "check":
		return check(args[1:])
	case len(args) > 0 && args[0] == "run":
		return runProcesses(args[1:])
	case len(args) == 2 && args[0] == "drive" && drivers[args[1]] != nil:
		drive(drivers[args[1]])
		return nil
	}
	return errors.New("usage: matrix list | check CLIENT... | run [FLAG...] CLIENT... | drive LIBRARY")
}
