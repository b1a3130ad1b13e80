package main

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	intervalVariable     = "MATRIX_INTERVAL_MS"
	protocolVariable     = "MATRIX_GROUP_PROTOCOL"
	defaultInterval      = 100 * time.Millisecond
	serialRequestTimeout = 3 * time.Second
	staticSessionTimeout = 10 * time.Second
	// retryPause follows an error after which a library's documentation says to try again.
	retryPause = 500 * time.Millisecond
)

// driver runs roles with one library. Its errors are fatal.
type driver interface {
	// produce returns when all its records have an outcome.
	produce(role string, records <-chan record) error
	consume(role string) error
}

var drivers = map[string]driver{
	"franz-go": franzDriver{},
	"sarama":   saramaDriver{},
	"kafka-go": kafkaGoDriver{},
}

// names has the prefix of one client's topic and groups.
type names string

// own has the names of the driver that this process runs.
var own = names(os.Getenv("MATRIX_PREFIX"))

func (n names) topic() string              { return string(n) + "matrix" }
func (n names) groupID(role string) string { return string(n) + groupOf(role) }

// topicsOf returns the topics that a consumer reads.
func (n names) topicsOf(role string) []string {
	if role == archiveReader {
		return []string{archiveTopic, n.topic()}
	}
	return []string{n.topic()}
}

func groupOf(role string) string {
	if role == dynamicMember {
		return dynamicGroup
	}
	return role
}

// sendInterval returns the time between two records of a producer.
func sendInterval() time.Duration {
	milliseconds, err := strconv.Atoi(os.Getenv(intervalVariable))
	if err != nil { // only matrix run sets it
		return defaultInterval
	}
	return time.Duration(milliseconds) * time.Millisecond
}

// drive runs the roles until the process is killed.
func drive(d driver) {
	inputEnded := make(chan struct{})
	failures := make(chan string)
	start := func(role string) {
		if err := runRole(d, role, inputEnded); err != nil {
			failures <- fmt.Sprintf("fatal %s %q", role, err)
		}
	}
	for role := range strings.SplitSeq(os.Getenv("MATRIX_ROLES"), ",") {
		go start(role)
	}
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			go start(lines.Text())
		}
		close(inputEnded)
	}()
	fmt.Println(<-failures)
}

func runRole(d driver, role string, inputEnded <-chan struct{}) error {
	isProducer := role == defaultProducer || role == idempotentProducer || role == serialProducer
	if !isProducer {
		return d.consume(role)
	}
	records := make(chan record)
	count := 0
	interval := sendInterval()
	go func() {
		defer close(records)
		for {
			select {
			case <-inputEnded:
				return
			case <-time.After(interval):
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

func printRead(role, topic string, partition int32, offset int64, payload []byte) {
	verb := "read"
	if topic == archiveTopic {
		verb = "archived"
	}
	fmt.Printf("%s %s %d %d %s\n", verb, groupOf(role), partition, offset, payload)
}
