package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

const (
	// tenantTime is how long the tenants that repeat their requests run.
	tenantTime        = 15 * time.Second
	similarTopics     = 500
	pushSubscriptions = 960 // Amplify needs the rest of a cluster's 1,000
)

// tenant is a workload with a principal of its own. Its topic and consumer groups begin with its name.
type tenant struct {
	name    string
	grants  []string // arguments of "acl grant NAME"
	prepare func(ctx context.Context, name string) error
	run     func(ctx context.Context, name string) error
}

func (n *neighbors) tenants() []tenant {
	oneTopic := func(ctx context.Context, name string) error { return n.create(ctx, name, dataset{}) }
	return []tenant{
		{"missing", []string{"consume *"}, n.createSimilarTopics, n.fetchMissingTopic},
		{"stalled", nil, nil, n.stallLogins},
		{"throttled", []string{"publish throttled"}, n.createThrottled, n.produceOverQuota},
		{"joining", []string{"consume group:joining"}, nil, n.joinLargeGroup},
		{"denied", nil, oneTopic, n.produceDenied},
		{"hoarding", []string{"consume hoarding", "consume group:hoarding*"}, n.createHoarded, n.fillCoordinators},
		{"push", nil, n.createPushSubscriptions, n.push},
		{"scheduled", nil, n.scheduleSoon, n.listScheduled},
		{"listing", []string{"consume *"}, nil, n.listWithoutReading},
		{"consuming", []string{"consume consuming"}, n.createLargeBatches, n.fetchLargeBatches},
	}
}

// PrepareTenants creates the principals, topics, subscriptions and messages that RunTenants uses.
func (n *neighbors) PrepareTenants(ctx context.Context) error {
	all := workloads{}
	for _, t := range n.tenants() {
		token, err := newPrincipal(ctx, n.cluster, t.name, t.grants...)
		if err != nil {
			return err
		}
		n.tokens[t.name] = token
		if t.prepare != nil {
			all[t.name] = t.prepare
		}
	}
	return n.runAll(ctx, all)
}

// RunTenants runs the workloads that try to take a node's budgets from other principals, all at once.
func (n *neighbors) RunTenants(ctx context.Context) error {
	all := workloads{}
	for _, t := range n.tenants() {
		all[t.name] = t.run
	}
	return n.runAll(ctx, all)
}

func similarName(i int) string { return fmt.Sprintf("%s.%03d", strings.Repeat("orders.", 8), i) }

func (n *neighbors) createSimilarTopics(ctx context.Context, _ string) error {
	const workers = 4
	return parallel(ctx, workers, func(ctx context.Context, first int) error {
		for i := first; i < similarTopics; i += workers {
			_, err := n.client.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: similarName(i), Partitions: 1})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// pushEndpoint is slow, so that all subscriptions want a connection at the same time.
type pushEndpoint struct {
	*httptest.Server
	mu       sync.Mutex
	paths    map[string]bool
	complete chan struct{} // closed when every subscription has delivered
}

func (e *pushEndpoint) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	time.Sleep(time.Second)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.paths[r.URL.Path] {
		return
	}
	e.paths[r.URL.Path] = true
	if len(e.paths) == pushSubscriptions {
		close(e.complete)
	}
}

func (n *neighbors) createPushSubscriptions(ctx context.Context, topic string) error {
	n.endpoint = &pushEndpoint{paths: map[string]bool{}, complete: make(chan struct{})}
	n.endpoint.Server = httptest.NewServer(n.endpoint)
	err := n.create(ctx, topic, dataset{})
	for i := 0; i < pushSubscriptions && err == nil; i++ {
		_, err = n.client.CreateSubscription(ctx, &subscription{Topic: topic, Name: fmt.Sprint("s", i), Mode: shared,
			Push: &tapedeckv1.PushConfig{Url: new(fmt.Sprint(n.endpoint.URL, "/", i))}})
	}
	return err
}

func (n *neighbors) push(ctx context.Context, topic string) error {
	_, err := neighborRetry(ctx, n.rpc.Publish,
		&tapedeckv1.PublishRequest{Topic: topic, Messages: []*tapedeckv1.Message{{Payload: []byte("x")}}})
	if err != nil {
		return err
	}
	select {
	case <-n.endpoint.complete:
		return nil
	case <-ctx.Done():
		return errors.New("some subscriptions have not delivered")
	}
}

const scheduledTopics, scheduledMessages = 24, 150

// scheduleSoon gives each topic 15 MB of messages that are due soon enough for their leader to load them.
func (n *neighbors) scheduleSoon(ctx context.Context, name string) error {
	batch := make([]client.ScheduledMessage, 5)
	for i := range batch {
		batch[i] = client.ScheduledMessage{Message: &client.Message{Payload: make([]byte, 100_000)},
			At: time.Now().Add(9 * time.Minute)}
	}
	for i := range scheduledTopics {
		topic := fmt.Sprint(name, "-", i)
		err := n.create(ctx, topic, dataset{})
		for sent := 0; sent < scheduledMessages && err == nil; sent += len(batch) {
			_, err = n.client.Schedule(ctx, topic, batch...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (n *neighbors) listScheduled(ctx context.Context, name string) error {
	count := 0
	for _, err := range n.client.Scheduled(ctx, name+"-0") {
		if err != nil {
			return err
		}
		count++
	}
	if count < scheduledMessages { // a repeated request can add more
		return fmt.Errorf("%d of %d messages are pending", count, scheduledMessages)
	}
	return nil
}
