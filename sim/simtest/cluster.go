package simtest

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim"
	"github.com/tapedeck/tapedeck/sim/internal/scenario"
)

// ErrUnknownOutcome means that a request got no response. It may still take effect.
var ErrUnknownOutcome = errors.New("the outcome of the request is unknown")

// Cluster is a simulated cluster that a test controls step by step. Each method executes a command
// of the scenario language (docs/reference/scenarios.md), and options are that command's name=value arguments.
// Time advances only in Advance and while a request waits. An invalid command or a violated guarantee
// ends the test. A Cluster must be used from the test's goroutine.
type Cluster struct {
	t       testing.TB
	session *scenario.Session
	keys    map[[2]string]string // by topic and payload
	checked bool                 // the last command was check
}

// Message is a message that Pull returned.
type Message struct {
	Partition    uint32
	Offset       uint64
	Key, Payload string
	Attempt      uint32 // from 1

	subscription, member string
	generation, delivery uint64
}

// String formats the exported fields, for test failures.
func (m Message) String() string {
	return fmt.Sprintf("%d/%d key=%q payload=%q attempt=%d", m.Partition, m.Offset, m.Key, m.Payload, m.Attempt)
}

// Start starts a cluster, by default of the nodes n1, n2 and n3. The option "nodes=5" gives five.
// The cluster is checked when the test ends.
func Start(t testing.TB, seed uint64, options ...string) *Cluster {
	t.Helper()
	c := &Cluster{t: t, session: scenario.NewSession(), keys: map[[2]string]string{}}
	c.must(options, "cluster seed=%d", seed)
	t.Cleanup(func() {
		if t.Failed() {
			saveScenario(t, c.session.Text())
		}
	})
	t.Cleanup(func() {
		if !c.checked && !t.Failed() {
			c.Check()
		}
	})
	return c
}

// Do executes any scenario command, such as "clock n2 jump=-3s", and returns its lines of output.
func (c *Cluster) Do(command string) []string {
	c.t.Helper()
	output, err := c.session.Do(command)
	if err != nil {
		c.t.Fatalf("%s: %v", command, err)
	}
	if exit, why := c.session.Verdict(); exit != sim.Passed {
		c.t.Fatalf("%s: %s", sim.ExitName(exit), why)
	}
	c.checked = command == "check"
	return output
}

func (c *Cluster) do(options []string, format string, args ...any) []string {
	c.t.Helper()
	return c.Do(strings.Join(append([]string{fmt.Sprintf(format, args...)}, options...), " "))
}

// must executes a command that prints only errors.
func (c *Cluster) must(options []string, format string, args ...any) {
	c.t.Helper()
	if err := requestError(c.do(options, format, args...)); err != nil {
		c.t.Fatalf("%s: %v", fmt.Sprintf(format, args...), err)
	}
}

func requestError(output []string) error {
	switch {
	case len(output) == 0:
		return nil
	case output[0] == "pending":
		return ErrUnknownOutcome
	}
	return errors.New(strings.Join(output, "; "))
}

// CreateTopic creates a topic, with options such as "partitions=4".
func (c *Cluster) CreateTopic(name string, options ...string) {
	c.t.Helper()
	c.must(options, "topic %s", name)
}

// Subscribe creates a subscription, "topic/name", with options such as "mode=shared".
func (c *Cluster) Subscribe(subscription string, options ...string) {
	c.t.Helper()
	c.must(options, "subscribe %s", subscription)
}

// Publish makes one attempt to publish a message. An empty key means no key. The checker knows
// messages by their payloads, so different messages of a topic need different payloads.
func (c *Cluster) Publish(topic, key, payload string, options ...string) error {
	c.t.Helper()
	id := [2]string{topic, payload}
	if first, seen := c.keys[id]; seen && first != key {
		c.t.Fatalf("payload %q was already published with key %q: give each message its own payload", payload, first)
	}
	c.keys[id] = key
	if key = url.QueryEscape(key); key == noKey {
		key = "%2D"
	}
	return requestError(c.do(options, "publish %s key=%s payload=%s quiet=true", topic, key, url.QueryEscape(payload)))
}

// noKey is how a scenario prints an empty key.
const noKey = "-"

// Pull makes one pull as a member of a subscription, with options such as "max=10" or "wait=1s".
func (c *Cluster) Pull(subscription, member string, options ...string) ([]Message, error) {
	c.t.Helper()
	output := c.do(options, "pull %s member=%s", subscription, member)
	common := Message{subscription: subscription, member: member, Attempt: 1}
	if n, _ := fmt.Sscanf(output[0], "generation %d delivery %d", &common.generation, &common.delivery); n == 0 {
		return nil, requestError(output)
	}
	var messages []Message
	for _, line := range output[1:] {
		m, words := common, strings.SplitN(line, " ", 4)
		if _, err := fmt.Sscanf(words[0], "%d@%d", &m.Partition, &m.Offset); err != nil {
			continue // a range that retention skipped
		}
		if m.Payload = unescape(words[2]); words[1] != noKey {
			m.Key = unescape(words[1])
		}
		if len(words) == 4 {
			_, _ = fmt.Sscanf(words[3], "attempt %d", &m.Attempt)
		}
		messages = append(messages, m)
	}
	return messages, nil
}

func unescape(word string) string {
	if text, err := url.QueryUnescape(word); err == nil {
		return text
	}
	return word // published with Do
}

// Ack acknowledges a message. In an ordered subscription, that includes the earlier messages of its partition.
func (c *Cluster) Ack(m Message) error {
	c.t.Helper()
	which := fmt.Sprintf("up_to=%d@%d", m.Partition, m.Offset+1)
	if m.delivery != 0 {
		which = fmt.Sprintf("offsets=%d@%d", m.Partition, m.Offset)
	}
	output := c.do(nil, "ack %s member=%s generation=%d %s", m.subscription, m.member, m.generation, which)
	result := strings.TrimPrefix(output[0], fmt.Sprintf("%d ", m.Partition))
	if strings.HasPrefix(result, "cursor ") {
		return nil
	}
	return requestError([]string{result})
}

// Crash kills a node, or "all". By default it loses the data that was not fsynced.
func (c *Cluster) Crash(node string, options ...string) {
	c.t.Helper()
	c.must(options, "crash %s", node)
}

// Restart starts a node that is down, or "all".
func (c *Cluster) Restart(node string) {
	c.t.Helper()
	c.must(nil, "restart %s", node)
}

// Partition cuts the network between two groups of nodes, such as "n1" and "n2,n3".
func (c *Cluster) Partition(left, right string) {
	c.t.Helper()
	for node := range strings.SplitSeq(left, ",") {
		c.must(nil, "cut from=%s to=%s both=true", node, right)
	}
}

// Heal repairs the network. Crashed nodes stay down until Restart or Check.
func (c *Cluster) Heal() {
	c.t.Helper()
	c.must(nil, "heal")
}

// Advance lets virtual time pass.
func (c *Cluster) Advance(d time.Duration) {
	c.t.Helper()
	c.must(nil, "run %v", d)
}

// Check heals all faults, waits for the cluster to settle, and verifies the history so far.
func (c *Cluster) Check() {
	c.t.Helper()
	c.Do("check")
}
