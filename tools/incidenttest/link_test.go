//go:build integration

package incidenttest

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const (
	// resumesIn is the manual's limit for the stall after a link has failed.
	resumesIn = 15 * time.Second
	// linkFaultLasts is long enough for leaders to return, which they must not.
	linkFaultLasts = 35 * time.Second
	linkPartitions = 10
)

// linkedSite is a cluster whose links can fail.
type linkedSite struct {
	*site
	links   *harness.Links
	brokers []string
}

func startLinkedSite(t *testing.T, nodes int) *linkedSite {
	l := &linkedSite{brokers: must(ports.Reserve(nodes))(t)}
	l.site = startSiteWith(t, nodes, func(stage *harness.Stage, cluster *harness.Cluster) {
		for i, n := range cluster.Nodes {
			n.Flags = []string{"--kafka-listen", l.brokers[i]}
		}
		l.links = must(stage.RelayLinks(cluster))(t)
	})
	return l
}

// setLinksOf changes all links of a node.
func (l *linkedSite) setLinksOf(node string, fault harness.LinkFault) {
	for _, other := range l.cluster.Nodes {
		l.links.Set(node, other.ID, fault)
	}
}

// waits has the time from each message's publish call to each consumer's handler.
type waits struct {
	mu          sync.Mutex
	publishedAt []time.Time // by number
	handled     map[string]map[int]time.Duration
}

func (w *waits) nextNumber() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.publishedAt = append(w.publishedAt, time.Now())
	return len(w.publishedAt) - 1
}

func (w *waits) handler(consumer string) handler {
	w.handled[consumer] = map[int]time.Duration{}
	return func(_ context.Context, number int) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if _, isRepeated := w.handled[consumer][number]; !isRepeated {
			w.handled[consumer][number] = time.Since(w.publishedAt[number])
		}
		return nil
	}
}

func (w *waits) checkAllHandled() (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for consumer, handled := range w.handled {
		if len(handled) < len(w.publishedAt) {
			err = errors.Join(err, fmt.Errorf("%s has %d of %d messages", consumer, len(handled), len(w.publishedAt)))
		}
	}
	return err
}

func (w *waits) checkLongest(t *testing.T) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for consumer, handled := range w.handled {
		var longest time.Duration
		for _, wait := range handled {
			longest = max(longest, wait)
		}
		t.Logf("%s: the longest wait is %.1fs", consumer, longest.Seconds())
		if longest > resumesIn {
			t.Errorf("%s has waited for more than %v", consumer, resumesIn)
		}
	}
}

// startConsumers starts one of each protocol. Those at the given nodes use no other, and Google's uses n1.
func (l *linkedSite) startConsumers(t *testing.T, topic string, pinned []*harness.Node) *waits {
	w := &waits{handled: map[string]map[int]time.Duration{}}
	native := newConsumer(t, l.site, golang)
	for _, m := range []mode{ordered, shared} {
		for _, n := range append(slices.Clone(pinned), nil) {
			name := "go-" + string(m)
			if n != nil {
				name += "-at-" + n.ID
			}
			s := native.subscribe(t, topic, name, m)
			s.via = n
			s.consume(w.handler(name))
		}
	}
	for _, kind := range []string{python, push} {
		newConsumer(t, l.site, kind).subscribe(t, topic, kind, shared).consume(w.handler(kind))
	}
	for i, broker := range l.brokers[:2] {
		name := fmt.Sprint("kafka-from-n", i+1)
		startKafkaGroup(t, broker, name, topic, w.handler(name))
	}
	return w
}

func startKafkaGroup(t *testing.T, broker, group, topic string, handle handler) {
	cmd := exec.CommandContext(t.Context(), "kcat", "-b", broker, "-G", group, "-u", "-E", "-q",
		"-X", "auto.offset.reset=earliest", topic)
	cmd.SysProcAttr = harness.ChildAttributes()
	lines := bufio.NewScanner(must(cmd.StdoutPipe())(t))
	check(t, cmd.Start())
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines.Scan() {
			if number, err := strconv.Atoi(lines.Text()); err == nil {
				_ = handle(t.Context(), number)
			}
		}
		_ = cmd.Wait() // it is killed
	})
	t.Cleanup(reading.Wait)
}

// randomText does not compress well.
func randomText(bytes int) string {
	var text strings.Builder
	for text.Len() < bytes {
		text.WriteString(rand.Text())
	}
	return text.String()
}

// startPublishing sends messages of 2 KB to all partitions through each client.
func startPublishing(t *testing.T, topic string, w *waits, clients ...*client.Client) (stop func()) {
	var producers []*client.Producer
	for _, cl := range clients {
		producers = append(producers, must(cl.NewProducer(t.Context(), topic))(t))
	}
	stopSending := every(t, 200*time.Millisecond, func() {
		number := w.nextNumber()
		m := &client.Message{Key: keyOf(number), Payload: []byte(strconv.Itoa(number)),
			Attributes: map[string]string{"a": randomText(1000), "b": randomText(1000)}}
		if err := producers[number%len(producers)].PublishAsync(t.Context(), m, nil); err != nil {
			t.Errorf("publish: %v", err)
		}
	})
	return func() {
		stopSending()
		for _, p := range producers {
			check(t, p.Close(t.Context()))
		}
	}
}

// linkIncident is a lasting fault of n2's links.
type linkIncident struct {
	name  string
	begin func(*linkedSite)
	// pinned is the number of nodes, from n1, with clients that use no other node.
	pinned int
	status string // what cluster status says at those nodes, and at n3
}

var linkIncidents = []linkIncident{
	{"cut", func(l *linkedSite) { l.links.Set("n1", "n2", harness.LinkFault{Cut: true}) }, 2,
		"n1 and n2 run, but cannot reach each other"},
	{"mtu", func(l *linkedSite) { l.setLinksOf("n2", harness.LinkFault{MTU: 1400}) }, 1, "check the MTU"},
}

// TestIntegrationCutLink requires that the consumers of every protocol go on during a lasting fault of the network.
func TestIntegrationCutLink(t *testing.T) {
	for _, incident := range linkIncidents {
		for _, nodes := range []int{3, 5} {
			t.Run(fmt.Sprint(incident.name, "-", nodes), func(t *testing.T) {
				playLinkIncident(t, startLinkedSite(t, nodes), incident)
			})
		}
	}
}

func playLinkIncident(t *testing.T, l *linkedSite, incident linkIncident) {
	const topic = "orders"
	browser := startBrowser(t)
	must(l.admin.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: topic, Partitions: linkPartitions}))(t)
	pinned := l.cluster.Nodes[:incident.pinned]
	w := l.startConsumers(t, topic, pinned)
	clients := []*client.Client{l.admin}
	for _, n := range pinned {
		clients = append(clients, n.Client)
	}
	stop := startPublishing(t, topic, w, clients...)
	time.Sleep(time.Second)
	stop()
	eventually(t, patience, w.checkAllHandled)
	for _, handled := range w.handled {
		for number := range handled {
			handled[number] = 0 // it includes the consumer's start
		}
	}

	stop = startPublishing(t, topic, w, clients...)
	incident.begin(l)
	time.Sleep(linkFaultLasts)
	stop()
	eventually(t, resumesIn, w.checkAllHandled)
	w.checkLongest(t)
	observer := l.cluster.Nodes[2]
	for _, n := range append(slices.Clone(pinned), observer) {
		status := output(t, "bin/tapedeck", "cluster", "status", "--no-direct", "--server", n.Address)
		if !strings.Contains(status, incident.status) {
			t.Errorf("the status of %s does not say %q:\n%s", n.ID, incident.status, status)
		}
	}
	saveScreenshot(t, browser, observer, topic+"/go-ordered", "link-"+filepath.Base(t.Name()))

	l.setLinksOf("n2", harness.LinkFault{})
	check(t, l.cluster.CLI().RunAll(t.Context(), "cluster wait --within 1m"))
}

// TestIntegrationReadyMeansCaughtUp restarts a node behind a slow link, and stops the next one when it is ready.
func TestIntegrationReadyMeansCaughtUp(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) { restartBehindSlowLink(t, startLinkedSite(t, nodes)) })
	}
}

func restartBehindSlowLink(t *testing.T, l *linkedSite) {
	const topic, width, backlogBytes, messageBytes = "wide", 120, 60 << 20, 32 << 10
	must(l.admin.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: topic, Partitions: width}))(t)
	check(t, l.cluster.CLI().RunAll(t.Context(), "cluster wait"))
	producer := must(l.admin.NewProducer(t.Context(), topic))(t)
	publish := func(count, bytes int) {
		for i := range count {
			m := &client.Message{Payload: make([]byte, bytes)}
			_, _ = rand.Read(m.Payload)
			check(t, producer.PublishTo(t.Context(), uint32(i%width), m, nil))
		}
		check(t, producer.Flush(t.Context()))
	}
	returning, next := l.cluster.Nodes[1], l.cluster.Nodes[2]
	check(t, returning.Stop())
	publish(backlogBytes/messageBytes, messageBytes)

	l.setLinksOf(returning.ID, harness.LinkFault{BytesPerSecond: 20_000_000 / 8})
	began := time.Now()
	check(t, returning.Launch())
	eventually(t, patience, func() error { return checkReady(t, returning) })
	t.Logf("ready after %.0fs", time.Since(began).Seconds())
	described := must(l.admin.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: topic}))(t)
	for _, p := range described.GetPartitions() {
		if p.GetAtRisk() {
			t.Errorf("partition %d is at risk although all nodes are ready", p.GetPartition())
		}
	}

	check(t, next.Stop())
	began = time.Now()
	publish(width, 100)
	t.Logf("publishing to all partitions without %s took %.1fs", next.ID, time.Since(began).Seconds())
	check(t, producer.Close(t.Context()))
}

func checkReady(t *testing.T, n *harness.Node) error {
	request := must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Address+"/readyz", nil))(t)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		return errors.New(string(text))
	}
	return nil
}
