//go:build integration

package handlertest

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	// resumesIn is the manual's limit for the stall after a link has failed.
	resumesIn = 15 * time.Second
	// linkFaultLasts is long enough for leaders to return, which they must not.
	linkFaultLasts = 35 * time.Second
)

// linkIncident is a lasting fault of n2's links, during which the consumers of every protocol must go on.
type linkIncident struct {
	begin func(*site)
	// pinned is the number of nodes, from n1, with clients that use no other node.
	pinned int
	status string // what cluster status says at those nodes, and at n3
}

func (incident linkIncident) play(c *testCase) {
	c.create(setup{partitions: 10})
	pinned := c.cluster.Nodes[:incident.pinned]
	c.startEveryProtocol(pinned)
	for _, n := range pinned {
		c.addProducer(n.Client)
	}
	c.attributes = func() map[string]string { return map[string]string{"a": randomText(1000), "b": randomText(1000)} }
	publishFor := func(d time.Duration) {
		c.publishEvery(200*time.Millisecond, defaultKeys)
		time.Sleep(d)
		c.stopPublishing()
		c.flush()
	}
	publishFor(time.Second)
	c.eventually(patience, c.checkAllHandled)
	first := c.published() // the waits of the earlier ones include the consumers' start

	incident.begin(c.site)
	publishFor(linkFaultLasts)
	c.eventually(resumesIn, c.checkAllHandled)
	for _, s := range c.subscriptions {
		longest := s.longestWait(first)
		c.measured(longest <= resumesIn, "%s has waited up to %.1fs (limit %v)", s.id, longest.Seconds(), resumesIn)
	}
	for _, n := range append(slices.Clone(pinned), c.cluster.Nodes[2]) {
		status := output(c.t, "bin/tapedeck cluster status --no-direct --server "+n.Address)
		if !strings.Contains(status, incident.status) {
			c.t.Errorf("the status of %s does not say %q:\n%s", n.ID, incident.status, status)
		}
	}

	c.setLinksOf("n2", harness.LinkFault{})
	check(c.t, c.cluster.CLI().RunAll(c.t.Context(), "cluster wait --within 1m"))
}

// startEveryProtocol starts consumers. Those at the pinned nodes use no other, and Google's uses n1.
func (c *testCase) startEveryProtocol(pinned []*harness.Node) {
	anywhere := settings{Concurrency: defaultPartitions}
	c.start(anywhere, succeed)
	for _, v := range []variant{{golang, shared}, {googlePython, shared}, {push, shared}} {
		s := c.newSubscription("for-"+v.consumer, v)
		s.create(setup{adjust: withPushConcurrency})
		s.start(anywhere, succeed)
	}
	for _, n := range pinned {
		for _, v := range only(golang, ordered, shared) {
			atNode := settings{Concurrency: defaultPartitions, Servers: []string{n.Address}, NoDirect: true}
			c.subscribe(v.mode+"-at-"+n.ID, v).start(atNode, succeed)
		}
	}
	for i, broker := range c.brokers[:2] {
		group := c.newSubscription(fmt.Sprint("kafka-from-n", i+1), variant{kcat, shared})
		group.start(settings{Servers: []string{broker}}, succeed)
	}
}

func (c *testCase) checkAllHandled() error {
	for _, s := range c.subscriptions {
		if s.waiting() > 0 {
			return fmt.Errorf("%s has %d of %d messages", s.id, s.handledCount(), s.published())
		}
	}
	return nil
}

// randomText does not compress well.
func randomText(bytes int) string {
	var text strings.Builder
	for text.Len() < bytes {
		text.WriteString(rand.Text())
	}
	return text.String()
}

// restartBehindSlowLink restarts a node behind a slow link, and stops the next one when it is ready.
func restartBehindSlowLink(c *testCase) {
	const width, backlogBytes, messageBytes = 120, 60 << 20, 32 << 10
	t := c.t
	c.topic.create(width)
	check(t, c.cluster.CLI().RunAll(t.Context(), "cluster wait"))
	publish := func(count, bytes int) {
		for i := range count {
			m := &client.Message{Payload: make([]byte, bytes)}
			_, _ = rand.Read(m.Payload)
			check(t, c.producers[0].PublishTo(t.Context(), uint32(i%width), m, nil))
		}
		c.flush()
	}
	returning, next := c.cluster.Nodes[1], c.cluster.Nodes[2]
	check(t, returning.Stop())
	publish(backlogBytes/messageBytes, messageBytes)

	c.setLinksOf(returning.ID, harness.LinkFault{BytesPerSecond: 20_000_000 / 8})
	began := time.Now()
	check(t, returning.Launch())
	c.eventually(patience, func() error { return c.request(http.MethodGet, "http://"+returning.Address+"/readyz", "") })
	t.Logf("ready after %.0fs", time.Since(began).Seconds())
	described := must(c.admin.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: c.name}))(t)
	for _, p := range described.GetPartitions() {
		if p.GetAtRisk() {
			t.Errorf("partition %d is at risk although all nodes are ready", p.GetPartition())
		}
	}

	check(t, next.Stop())
	began = time.Now()
	publish(width, 100)
	t.Logf("publishing to all partitions without %s took %.1fs", next.ID, time.Since(began).Seconds())
}
