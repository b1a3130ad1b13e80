//go:build integration

package kafkaclients

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The libraries of testdata/remote.py.
const (
	librdkafka  = "librdkafka"
	kafkaPython = "kafka-python"
)

type settings map[string]any

// remote is a client that the test controls. It reports as testdata/remote.py describes.
type remote struct {
	t       *testing.T
	produce func(topic, value string)
	lines   chan string
	seen    []string
}

// idempotentProducers start each client that has idempotence by default or as a stable option.
var idempotentProducers = map[string]func(*cluster) *remote{
	librdkafka: func(c *cluster) *remote {
		return startPython(c.t, c.bootstrap(), librdkafka, "", settings{"enable.idempotence": true})
	},
	kafkaPython: func(c *cluster) *remote { return startPython(c.t, c.bootstrap(), kafkaPython, "", nil) },
	"Java": func(c *cluster) *remote {
		r, _ := startProgram(c.t, c.bootstrap(), "java", "testdata/remote/RemoteProducer.java")
		return r
	},
	"franz-go": startFranz,
	"Sarama":   startSarama,
}

func newRemote(t *testing.T) *remote { return &remote{t: t, lines: make(chan string, 10_000)} }

// startProgram starts a client with run.sh, and also returns its input.
func startProgram(t *testing.T, brokers, language, file string) (*remote, io.Writer) {
	cmd := exec.CommandContext(t.Context(), "sh", "testdata/run.sh", language, file)
	cmd.Env = append(os.Environ(), "BROKERS="+brokers)
	cmd.Stderr = t.Output()
	input, output := must(cmd.StdinPipe()), bufio.NewScanner(must(cmd.StdoutPipe()))
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	r := newRemote(t)
	r.produce = func(topic, value string) { must(fmt.Fprintln(input, topic, value)) }
	go func() {
		defer close(r.lines)
		for output.Scan() {
			r.lines <- output.Text()
		}
	}()
	return r, input
}

// startPython starts a consumer of topic, or a producer if topic is empty.
func startPython(t *testing.T, brokers, library, topic string, s settings) *remote {
	r, input := startProgram(t, brokers, "python", "remote.py")
	check(t, json.NewEncoder(input).Encode(settings{"library": library, "topic": topic, "settings": s}))
	return r
}

func startFranz(c *cluster) *remote {
	r, cl := newRemote(c.t), c.franz()
	r.produce = func(topic, value string) {
		record := &kgo.Record{Topic: topic, Value: []byte(value)}
		cl.Produce(c.t.Context(), record, func(_ *kgo.Record, err error) {
			if !errors.Is(err, kerr.UnknownTopicID) {
				r.report(value, err)
				return
			}
			// franz-go leaves it to the application to accept a recreated topic. The purge waits for this callback.
			go func() {
				cl.PurgeTopicsFromClient(topic)
				r.produce(topic, value)
			}()
		})
	}
	return r
}

func startSarama(c *cluster) *remote {
	cfg := sarama.NewConfig()
	cfg.Producer.Idempotent, cfg.Producer.RequiredAcks, cfg.Net.MaxOpenRequests = true, sarama.WaitForAll, 1
	cfg.Producer.Return.Successes = true
	cfg.Producer.Retry.Max = 200 // by default, it gives up after 300 ms
	r, producer := newRemote(c.t), must(sarama.NewAsyncProducer(c.brokers, cfg))
	c.t.Cleanup(producer.AsyncClose)
	go func() {
		for m := range producer.Successes() {
			r.report(m.Value, nil)
		}
	}()
	go func() {
		for failed := range producer.Errors() {
			r.report(failed.Msg.Value, failed.Err)
		}
	}()
	r.produce = func(topic, value string) {
		producer.Input() <- &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)}
	}
	return r
}

func (r *remote) report(value any, err error) {
	if err == nil {
		r.lines <- fmt.Sprintf("ok %s", value)
	} else {
		r.lines <- fmt.Sprintf("failed %s: %v", value, err)
	}
}

func (r *remote) send(topic string, value any) { r.produce(topic, fmt.Sprint(value)) }

// await returns the first line, old or new, that is one of the given ones or starts with it and a colon.
func (r *remote) await(wanted ...string) string {
	r.t.Helper()
	timeout := time.After(stepTimeout)
	for i := 0; ; i++ {
		if i == len(r.seen) {
			select {
			case line, ok := <-r.lines:
				if !ok || strings.HasPrefix(line, "fatal") {
					r.t.Fatalf("the client died after %q: %s", r.seen, line)
				}
				r.seen = append(r.seen, line)
			case <-timeout:
				r.t.Fatalf("the client printed %q, but not %q", r.seen, wanted)
			}
		}
		for _, want := range wanted {
			if head, _, _ := strings.Cut(r.seen[i], ":"); head == want {
				return r.seen[i]
			}
		}
	}
}

// acknowledged waits for the outcome of a record and fails unless it was stored.
func (r *remote) acknowledged(value any) {
	r.t.Helper()
	if got := r.outcome(value); !strings.HasPrefix(got, "ok") {
		r.t.Fatal(got)
	}
}

func (r *remote) outcome(value any) string {
	r.t.Helper()
	return r.await(fmt.Sprint("ok ", value), fmt.Sprint("failed ", value))
}
