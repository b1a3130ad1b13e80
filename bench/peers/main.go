// Command peers runs the suite's workloads against NATS JetStream, Kafka and Tapedeck's Kafka listener,
// each with three nodes and three replicas. The suite starts it as a driver.
// It is a separate module so that the broker does not depend on their libraries.
package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

func main() {
	err := errors.New("bench/suite runs this program; see make bench-peers")
	if len(os.Args) > 1 && os.Args[1] == "node" {
		err = serve(os.Args[2:])
	} else if len(os.Args) > 1 && os.Args[1] == "driver" {
		bench.HoldGarbage()
		err = drive(os.Args[2:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func drive(args []string) error {
	switch {
	case len(args) == 3 && args[0] == "nats":
		return serveNATS(args[1], args[2])
	case len(args) == 4 && args[0] == "tapedeck":
		return serveKafkaAPI(args[2], args[3], args[1] == workload.TLS)
	case len(args) == 5 && args[0] == "kafka":
		warmup, err := time.ParseDuration(args[3])
		if err != nil {
			return err
		}
		return serveKafka(args[2], warmup, args[4], args[1] == workload.TLS)
	}
	return errors.New("usage: driver nats always|default DIR, driver tapedeck plaintext|tls BINARY DIR, " +
		"or driver kafka plaintext|tls JARS WARMUP DIR")
}
