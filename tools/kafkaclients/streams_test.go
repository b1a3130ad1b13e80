//go:build integration

package kafkaclients

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// readToEnd returns the records that a topic has now, and the sum of its end offsets.
func (c *cluster) readToEnd(topic string) (records []*kgo.Record, offsets int) {
	cl := c.franz(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx := c.context()
	ends := c.endOffsets(topic)
	unread := map[int32]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		if offsets += int(end.Offset); end.Offset > 0 {
			unread[end.Partition] = end.Offset
		}
	})
	for len(unread) > 0 {
		fetches := cl.PollFetches(ctx)
		check(c.t, fetches.Err())
		for _, r := range fetches.Records() {
			if r.Offset < unread[r.Partition] {
				records = append(records, r)
			}
			if r.Offset+1 >= unread[r.Partition] {
				delete(unread, r.Partition)
			}
		}
	}
	return records, offsets
}

// updates holds the values of each key in order. A tombstone is "null".
type updates map[string][]string

func updatesOf(records []*kgo.Record) updates {
	u := updates{}
	for _, r := range records {
		value := string(r.Value)
		if r.Value == nil {
			value = "null"
		}
		u[string(r.Key)] = append(u[string(r.Key)], value)
	}
	return u
}

// wordCounts feeds testdata/streams/Counter.java and models its output.
type wordCounts struct {
	c      *cluster
	counts map[string]int
	output updates
	sent   int
}

// send publishes words and requires the whole output so far to match the model.
func (w *wordCounts) send(running context.Context, words []string) {
	w.c.t.Helper()
	var records []*kgo.Record
	for _, text := range words {
		word, deleted := strings.CutPrefix(text, "-")
		w.counts[word]++
		value := strconv.Itoa(w.counts[word])
		if deleted {
			w.counts[word], value = 0, "null"
		}
		w.output[word] = append(w.output[word], value)
		// This key keeps a word in order, but not in the partition that counts it.
		records = append(records, &kgo.Record{Topic: "words", Key: []byte("from " + word), Value: []byte(text)})
	}
	w.sent += len(words)
	check(w.c.t, w.c.franz().ProduceSync(w.c.context(), records...).FirstErr())
	w.c.eventually(running, func() error {
		if records, _ = w.c.readToEnd("counts"); len(records) < w.sent {
			return fmt.Errorf("the output has %d of %d records", len(records), w.sent)
		}
		return nil
	})
	if got := updatesOf(records); !maps.EqualFunc(got, w.output, slices.Equal) {
		w.c.t.Fatalf("the output is\n%v, want\n%v", got, w.output)
	}
}

func TestIntegrationStreamsRestoresFromCompactedChangelog(t *testing.T) {
	c := start(t, false)
	c.createTopic("words", 3)
	c.createTopic("counts", 1)
	classPath, state := c.compileJava("testdata/streams"), t.TempDir()
	model := &wordCounts{c: c, counts: map[string]int{}, output: updates{}}
	var vocabulary, words []string
	for i := range 20 {
		vocabulary = append(vocabulary, fmt.Sprint("w", i))
		words = append(words, vocabulary...) // each word gets a different count
	}

	app := c.startJVM(classPath, "Counter", c.bootstrap(), state)
	model.send(app.running, append(words, "-w0", "-w1", "-w2", "w2"))
	app.stop()
	if _, offsets := c.readToEnd("Counter-words-repartition"); offsets != model.sent {
		t.Errorf("the repartition topic received %d records, want %d", offsets, model.sent)
	}

	latest := updates{}
	for word, values := range model.output {
		latest[word] = values[len(values)-1:]
	}
	c.eventually(c.context(), func() error {
		records, offsets := c.readToEnd("Counter-counts-changelog")
		if got := updatesOf(records); offsets != model.sent || !maps.EqualFunc(got, latest, slices.Equal) {
			return fmt.Errorf("the changelog has %d offsets with\n%v, want %d with\n%v", offsets, got, model.sent, latest)
		}
		return nil
	})

	// Lost state would restart the counts, a lost tombstone would continue one, and lost offsets would repeat output.
	check(t, os.RemoveAll(state))
	app = c.startJVM(classPath, "Counter", c.bootstrap(), state)
	model.send(app.running, vocabulary)
	app.stop()
}

// Until the last step, only one word follows the recovery, so most partitions end with its gap.
func TestIntegrationStreamsThroughARecovery(t *testing.T) {
	c := start(t, false)
	c.createTopic("words", 3)
	c.createTopic("counts", 1)
	classPath, state := c.compileJava("testdata/streams"), t.TempDir()
	model := &wordCounts{c: c, counts: map[string]int{}, output: updates{}}
	var vocabulary []string
	for i := range 20 {
		vocabulary = append(vocabulary, fmt.Sprint("w", i))
	}
	app := c.startJVM(classPath, "Counter", c.bootstrap(), state)
	model.send(app.running, vocabulary)
	// Streams would count uncommitted words twice. It commits every 30 seconds.
	c.eventually(app.running, func() error {
		described := must(c.Nodes[0].Client.GetGroup(c.context(), "Counter"))
		committed := 0
		for _, p := range described.GetPartitions() {
			committed += int(p.GetCommittedOffset())
		}
		if committed < 2*model.sent { // the words and their repartitioned copies
			return fmt.Errorf("%d records are committed", committed)
		}
		return nil
	})
	check(t, c.CLI().RunAll(c.context(), "cluster wait"))

	check(t, c.Recover(c.context(), c.Nodes[0]))
	// A new franz-go client gives up on a request if it draws the same dead seed broker twice in a row.
	c.brokers = c.brokers[:1]
	model.send(app.running, vocabulary[:1])
	app.stop()
	check(t, c.ReplaceLost(c.context(), c.Nodes[0]))

	// The restore of the state reads each changelog to its end, which is before a gap or after it.
	check(t, os.RemoveAll(state))
	app = c.startJVM(classPath, "Counter", c.bootstrap(), state)
	model.send(app.running, vocabulary[:1])
	model.send(app.running, vocabulary)
	app.stop()
}
