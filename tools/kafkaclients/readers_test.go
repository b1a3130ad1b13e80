//go:build integration

package kafkaclients

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// event is what every protocol shows of a record of kafkatest.Events.
type event struct{ Key, Payload, Number string }

// jsonMessage is a message of the HTTP API, a push or the Pub/Sub API.
type jsonMessage struct {
	Key, Payload, Data []byte
	OrderingKey        string
	Attributes         map[string]string
}

func (m jsonMessage) event() event {
	return event{string(m.Key) + m.OrderingKey, string(m.Payload) + string(m.Data), m.Attributes["n"]}
}

// reader returns the first count messages of a topic. It may create a subscription with the given name.
type reader func(c *cluster, topic, name string, count int) []event

func readers() map[string]reader {
	all := map[string]reader{
		"franz-go": (*cluster).readFranzGo, "kcat": (*cluster).readKcat, "http": (*cluster).readHTTP,
		"pubsub": (*cluster).readPubSub, "push": (*cluster).readPush,
		"search": func(c *cluster, topic, _ string, count int) []event {
			return c.readLines(c.CLI(), fmt.Sprintf("search %s order_updated --max %d", topic, count))
		},
		"filter": func(c *cluster, topic, name string, count int) []event {
			check(c.t, c.CLI().RunAll(c.context(),
				fmt.Sprintf(`subscription create %s/%s --mode shared --filter attributes.n!="none"`, topic, name)))
			return byNumber(c.readLines(c.CLI(), fmt.Sprintf("sub %s/%s --max %d", topic, name, count)))
		},
	}
	// Each command line has the Go client of its release.
	for _, suffix := range []string{"", fmt.Sprint("-v", compat.Floor)} {
		cli := func(c *cluster) harness.CLI { return harness.NewCLI(c.Bin+suffix, c.Nodes...) }
		all["fetch"+suffix] = func(c *cluster, topic, _ string, count int) []event {
			return c.readLines(cli(c), fmt.Sprintf("fetch %s --max %d", topic, count))
		}
		all["sub"+suffix] = func(c *cluster, topic, name string, count int) []event {
			return c.readLines(cli(c), fmt.Sprintf("sub %s/%s --create --max %d", topic, name, count))
		}
	}
	return all
}

// checkReaders reads a topic in every way.
func (c *cluster) checkReaders(stage, topic string, want []event) {
	var running sync.WaitGroup
	for name, read := range readers() {
		name = strings.Join([]string{stage, topic, name}, "-")
		running.Go(func() {
			c.t.Run(name, func(t *testing.T) {
				expectEvents(t, read(&cluster{Cluster: c.Cluster, t: t, brokers: c.brokers}, topic, name, len(want)), want)
			})
		})
	}
	running.Wait()

	last := must(strconv.Atoi(want[len(want)-1].Number))
	found := must(kadm.NewClient(c.franz()).ListOffsetsAfterMilli(c.context(), eventsBegin+int64(last), topic))
	if got := found[topic][0]; got.Offset != int64(last) {
		c.t.Errorf("%s, %s: a lookup of the timestamp at offset %d finds %+v", stage, topic, last, got)
	}
}

// checkDirectory reads a topic from the data directory of a stopped node.
func (c *cluster) checkDirectory(topic string, want []event) {
	var flags string
	cli := harness.NewCLI(c.Bin)
	for _, n := range c.Nodes {
		check(c.t, cli.RunAll(c.context(), "verify --data "+n.Data))
		flags += " --data " + n.Data
	}
	expectEvents(c.t, parseLines(must(cli.Run(c.context(), "export --topic "+topic+flags, ""))), want)
}

func expectEvents(t *testing.T, got, want []event) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %d messages that are not the %d expected: %.300s", len(got), len(want), fmt.Sprint(got))
	}
}

func byNumber(events []event) []event {
	slices.SortFunc(events, func(a, b event) int {
		return cmp.Compare(must(strconv.Atoi(a.Number)), must(strconv.Atoi(b.Number)))
	})
	return slices.Compact(events) // delivery is at least once
}

func (c *cluster) readFranzGo(topic, _ string, count int) (events []event) {
	for _, r := range c.consume(topic, count) {
		if number := string(r.Headers[0].Value); number != fmt.Sprint(r.Offset) ||
			r.Timestamp.UnixMilli() != eventsBegin+r.Offset {
			c.t.Errorf("record %s has offset %d and timestamp %v", number, r.Offset, r.Timestamp)
		}
		events = append(events, event{string(r.Key), string(r.Value), string(r.Headers[0].Value)})
	}
	return events
}

func (c *cluster) readKcat(topic, _ string, count int) (events []event) {
	out := c.run("", "kcat", "-C", "-b", c.bootstrap(), "-t", topic, "-c", fmt.Sprint(count), "-X", "check.crcs=true",
		"-f", `%k %s %o\n`)
	for line := range strings.Lines(out) {
		fields := strings.Fields(line)
		events = append(events, event{fields[0], fields[1], fields[2]})
	}
	return events
}

func (c *cluster) readLines(cli harness.CLI, command string) []event {
	out, err := cli.Run(c.context(), command+" --json", "")
	check(c.t, err)
	return parseLines(out)
}

func parseLines(out string) (events []event) {
	for line := range strings.Lines(out) {
		var m struct {
			Key, Payload string
			Attributes   map[string]string
		}
		must(0, json.Unmarshal([]byte(line), &m))
		events = append(events, event{m.Key, m.Payload, m.Attributes["n"]})
	}
	return events
}

// post sends JSON to the first node, and decodes the response.
func (c *cluster) post(method, path, body string, response any) {
	url := "http://" + c.Nodes[0].Address + path
	req := must(http.NewRequestWithContext(c.context(), method, url, strings.NewReader(body)))
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	check(c.t, err)
	defer func() { _ = resp.Body.Close() }()
	text := must(io.ReadAll(resp.Body))
	if resp.StatusCode != http.StatusOK {
		c.t.Fatalf("%s: %s: %s", path, resp.Status, text)
	}
	check(c.t, json.Unmarshal(text, response))
}

// readHTTP uses the decoded messages that the console and the TypeScript client get.
func (c *cluster) readHTTP(topic, _ string, count int) (events []event) {
	response := struct {
		Messages   []jsonMessage
		NextOffset string
	}{NextOffset: "0"}
	for len(events) < count {
		response.Messages = nil
		c.post(http.MethodPost, "/tapedeck.v1.PubSubService/Fetch",
			fmt.Sprintf(`{"topic": %q, "offset": %q, "maxMessages": 70}`, topic, response.NextOffset), &response)
		for _, m := range response.Messages {
			events = append(events, m.event())
		}
	}
	return events
}

func (c *cluster) readPubSub(topic, name string, count int) (events []event) {
	path := "/v1/projects/test/subscriptions/" + name
	c.post(http.MethodPut, path,
		fmt.Sprintf(`{"topic": "projects/_/topics/%s", "ackDeadlineSeconds": 600}`, topic), &struct{}{})
	check(c.t, c.CLI().RunAll(c.context(), fmt.Sprintf("subscription seek %s/test.%s earliest", topic, name)))
	for len(events) < count {
		var response struct {
			ReceivedMessages []struct{ Message jsonMessage }
		}
		c.post(http.MethodPost, path+":pull", `{"maxMessages": 1000}`, &response)
		for _, r := range response.ReceivedMessages {
			events = append(events, r.Message.event())
		}
		events = byNumber(events)
	}
	return events
}

func (c *cluster) readPush(topic, name string, count int) (events []event) {
	pushed, ctx := make(chan event, count), c.context()
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m jsonMessage
		if json.NewDecoder(r.Body).Decode(&m) == nil {
			select {
			case pushed <- m.event():
			case <-r.Context().Done():
			}
		}
	}))
	defer endpoint.Close()
	ref := topic + "/" + name
	check(c.t, c.CLI().RunAll(ctx, "subscription create "+ref+" --mode shared --push-url "+endpoint.URL))
	for len(events) < count && ctx.Err() == nil {
		select {
		case e := <-pushed:
			events = byNumber(append(events, e))
		case <-ctx.Done():
		}
	}
	check(c.t, c.CLI().RunAll(ctx, "subscription delete "+ref))
	return events
}
