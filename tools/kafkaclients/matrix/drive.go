package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

const (
	sendInterval         = 100 * time.Millisecond
	serialRequestTimeout = 3 * time.Second
	staticSessionTimeout = 10 * time.Second
	// retryPause follows an error after which a library's documentation says to try again.
	retryPause = 500 * time.Millisecond
)

// driver runs roles with one library. Its errors are fatal.
type driver interface {
	// produce returns when all its records have an outcome.
	produce(role string, records <-chan record) error
	consume(role, group string) error
}

var drivers = map[string]driver{"franz-go": franzDriver{}, "sarama": saramaDriver{}, "kafka-go": kafkaGoDriver{}}

// drive runs the roles until the process is killed.
func drive(d driver) {
	inputEnded := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(inputEnded)
	}()
	failures := make(chan string)
	for role := range strings.SplitSeq(os.Getenv("MATRIX_ROLES"), ",") {
		go func() {
			if err := runRole(d, role, inputEnded); err != nil {
				failures <- fmt.Sprintf("fatal %s %q", role, err)
			}
		}()
	}
	fmt.Println(<-failures)
}

func runRole(d driver, role string, inputEnded <-chan struct{}) error {
	switch role {
	case dynamicMember:
		return d.consume(role, dynamicGroup)
	case staticMember:
		return d.consume(role, staticGroup)
	}
	records := make(chan record)
	count := 0
	go func() {
		defer close(records)
		for {
			select {
			case <-inputEnded:
				return
			case <-time.After(sendInterval):
				records <- record{role, count}
				count++
			}
		}
	}()
	if err := d.produce(role, records); err != nil {
		return err
	}
	fmt.Println("flushed", role, count)
	return nil
}

func printOutcome(payload any, offset int64, err error) {
	if err != nil {
		fmt.Printf("failed %s %q\n", payload, err)
	} else {
		fmt.Printf("acked %s %d\n", payload, offset)
	}
}

func printRead(group string, partition int32, offset int64, payload []byte) {
	fmt.Printf("read %s %d %d %s\n", group, partition, offset, payload)
}
