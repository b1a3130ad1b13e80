// Command worker is a member of package handlertest that uses franz-go's share consumer. The programs share_worker.py
// and ShareWorker.java in ../testdata do the same.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/tools/handlertest"
)

// settings are explained in package handlertest.
type settings struct {
	Form, Topic string
	Servers     []string
	DelayMs     int
}

type worker struct {
	settings
	calls int64
}

func main() {
	w := &worker{}
	handlertest.Main(&w.settings, func(stopped context.Context) error {
		return handlertest.Serve(stopped, w.Form, w.consume)
	})
}

// consume finishes the running job when it is stopped, and releases the other records of the poll.
func (w *worker) consume(stopped context.Context) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(w.Servers...), kgo.ShareGroup(w.Topic), kgo.ConsumeTopics(w.Topic))
	if err != nil {
		return err
	}
	defer c.Close()
	handlertest.Event{Event: "subscribed"}.Print()
	for stopped.Err() == nil {
		fetches := c.PollFetches(stopped)
		fetches.EachError(func(topic string, partition int32, err error) {
			fmt.Fprintln(os.Stderr, topic, partition, err)
		})
		for _, r := range fetches.Records() {
			if stopped.Err() == nil && w.handle(r) {
				r.Ack(kgo.AckAccept)
			} else {
				r.Ack(kgo.AckRelease)
			}
		}
	}
	return nil
}

// handle is the application's handler.
func (w *worker) handle(r *kgo.Record) (succeeded bool) {
	w.calls++
	handlertest.Event{Event: "start", Call: w.calls, Key: string(r.Key), Payload: string(r.Value)}.Print()
	if handlertest.IsBad(r.Value) {
		handlertest.Event{Event: "end", Call: w.calls, Result: "failed"}.Print()
		return false
	}
	time.Sleep(time.Duration(w.DelayMs) * time.Millisecond)
	handlertest.Event{Event: "end", Call: w.calls, Result: "succeeded"}.Print()
	return true
}
