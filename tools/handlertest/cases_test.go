//go:build integration

package handlertest

import (
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// healthyCases need nodes that stay up: they count attempts, or expect that no worker fails.
var healthyCases = map[string]func(*testCase){
	"join":             func(c *testCase) { c.join(ordered(), "run") },
	"join-batch":       func(c *testCase) { c.join(ordered(), "batch") },
	"join-key-ordered": func(c *testCase) { c.join(keyOrdered(), "run") },
	"concurrency":      (*testCase).concurrency,
	"token":            (*testCase).tokenChange,
	"recreate":         (*testCase).recreateTopic,
	"poison-fail":      func(c *testCase) { c.poison(settings{Form: "run", Poison: "fail"}) },
	"poison-crash":     func(c *testCase) { c.poison(settings{Form: "loop", Poison: "crash"}) },
	"poison-exit":      func(c *testCase) { c.poison(settings{Form: "run", Poison: "exit"}) },
	"poison-hang":      func(c *testCase) { c.poison(settings{Form: "run", Poison: "hang", MaxExtensionMs: 1000}) },
}

var churnCases = map[string]func(*testCase){
	"churn":             func(c *testCase) { c.churn(ordered()) },
	"churn-key-ordered": func(c *testCase) { c.churn(keyOrdered()) },
}

// join adds a fast member to a slow one that has buffered all messages. A seek may follow.
func (c *testCase) join(s *tapedeckv1.CreateSubscriptionRequest, form string) {
	c.create(2, s)
	c.publish(20, 120)
	slow := c.start(settings{Form: form, DelayMs: 100, Concurrency: 2})
	c.await("the first member works", func() bool { return slow.count("end") > 0 })
	c.start(settings{Form: form, DelayMs: 1})
	if c.random.IntN(2) == 0 {
		c.seekToStart()
	}
	c.finish()
}

// concurrency expects a hung handler for each of eight partitions, whose backlogs each exceed the buffer.
func (c *testCase) concurrency() {
	const partitions = 8
	c.create(partitions, ordered())
	c.publish(800, partitions*3000)
	w := c.start(settings{Form: "run", Concurrency: partitions, DelayMs: int(time.Hour.Milliseconds())})
	allRun := func() bool { return w.count("start")-w.count("end") == partitions }
	c.await("eight handlers run", allRun)
	w.freeze(sessionTimeout + time.Duration(c.random.Int64N(int64(time.Second))) - time.Second/2)
	time.Sleep(time.Second)
	c.await("eight handlers run again after a freeze", allRun)
}

// tokenChange replaces the token while a pull waits, and revokes the old one.
func (c *testCase) tokenChange() {
	c.principal = c.topic
	c.createPrincipal(c.t, c.principal, c.topic)
	c.create(2, ordered())
	c.publish(4, 4)
	c.start(settings{Form: "run"})
	c.await("the member works", c.isDrained)
	listed := must(c.cluster.CLI().Run(c.t.Context(), "token list "+c.topic, ""))(c.t)
	oldID := strings.Fields(strings.Split(listed, "\n")[1])[0]
	c.replaceToken(c.t, c.principal)
	check(c.t, c.cluster.CLI().RunAll(c.t.Context(), "token revoke "+oldID))
	c.publish(4, 4)
	c.finish()
}

// recreateTopic changes the number of partitions under a running publisher and member.
func (c *testCase) recreateTopic() {
	const keys = 20
	counts := []uint32{2, 4}
	c.random.Shuffle(2, func(i, j int) { counts[i], counts[j] = counts[j], counts[i] })
	c.create(counts[0], ordered())
	publisher := c.start(settings{Form: "publish", Keys: keys, DelayMs: 20})
	member := c.start(settings{Form: "run"})
	member.mayFail = true
	c.await("the member works", func() bool { return member.count("end") > 0 })

	publisher.signal(syscall.SIGSTOP) // it must not learn of the change from the time without a topic
	must(c.admin.DeleteTopic(c.t.Context(), &tapedeckv1.DeleteTopicRequest{Topic: c.topic, Force: true}))(c.t)
	c.create(counts[1], ordered())
	c.publish(keys, keys)
	publisher.signal(syscall.SIGCONT)
	c.await("the member fails, because its subscription is gone", member.hasEnded)
	if !strings.Contains(member.failure, c.topic) {
		c.t.Errorf("the member's error does not name the topic: %s", member.failure)
	}
	c.createdAt = time.Now().Add(time.Second).UnixMilli() // the publisher first prints its earlier results

	before := publisher.count("published")
	c.start(settings{Form: "run"})
	c.await("the publisher goes on", func() bool { return publisher.count("published") > before+2*keys })
	c.stop(publisher)
	c.finish()
}

// poison expects that each failure at the first message uses an attempt, while a supervisor restarts the member.
func (c *testCase) poison(s settings) {
	const attempts, maxStarts = 3, 8
	sub := []*tapedeckv1.CreateSubscriptionRequest{ordered(), keyOrdered()}[c.random.IntN(2)]
	sub.MaxDeliveryAttempts = attempts
	sub.DeadLetterTopic = c.topic + ".dead"
	c.createTopic(sub.GetDeadLetterTopic(), 1)
	c.create(1, sub)
	c.publish(1, 3)
	for !c.isDrained() {
		if len(c.workers) == maxStarts {
			c.t.Fatalf("the message has crashed %d members, and still blocks its partition", maxStarts)
		}
		w := c.start(s)
		w.mayFail = s.Poison == "crash" || s.Poison == "exit"
		c.await("the member crashes, or all is acked", func() bool { return w.hasEnded() || c.isDrained() })
	}
	failures, successes := 0, 0
	c.stop(c.workers...)
	for _, w := range c.workers {
		for _, call := range w.calls() {
			if call.end.Result == "failed" {
				failures++
			} else {
				successes++
			}
		}
	}
	letters := c.readLog(sub.GetDeadLetterTopic())
	allowed := attempts
	// docs/reference/delivery.md: "An attempt that fails at that moment may go uncounted."
	if !sub.GetKeyOrdered() {
		allowed += c.coordinatorTerms() - c.termsAtStart
	}
	// There are fewer failures if a lease ends on a stalled machine before the handler has started.
	if failures == 0 || failures > allowed || successes < 2 || len(letters) != 1 {
		c.t.Errorf("%d failures, %d successes and %d dead letters; want %d, 2 and 1",
			failures, successes, len(letters), attempts)
	} else if failures != attempts {
		c.t.Logf("%d failures: %s", failures, letters[0].Attributes["tapedeck.dead-letter.reason"])
	}
}

// coordinatorTerms returns a sum that grows whenever a coordinator moves.
func (c *testCase) coordinatorTerms() (sum int) {
	for _, g := range must(c.admin.GetCluster(c.t.Context()))(c.t).GetGroups() {
		if g.GetKind() == tapedeckv1.GroupKind_GROUP_KIND_COORDINATOR {
			sum += int(g.GetTerm())
		}
	}
	return sum
}

const churnTime = 10 * time.Second

// churn has members join, leave, die and freeze among seeks, while messages arrive.
func (c *testCase) churn(s *tapedeckv1.CreateSubscriptionRequest) {
	c.create(4, s)
	c.publish(12, 60)
	publisher := c.start(settings{Form: "publish", Keys: 12, DelayMs: 40, ReuseBuffers: true})
	members := []*worker{c.startRandomMember(), c.startRandomMember()}
	var frozen sync.WaitGroup
	for end := time.Now().Add(churnTime); time.Now().Before(end); {
		time.Sleep(time.Duration(200+c.random.IntN(1000)) * time.Millisecond)
		action := c.random.IntN(6)
		if action == 0 {
			c.seekToStart()
			continue
		}
		if action <= 1 || len(members) < 2 {
			members = append(members, c.startRandomMember())
			continue
		}
		i := c.random.IntN(len(members))
		w := members[i]
		members = slices.Delete(members, i, i+1)
		switch action {
		case 2:
			w.signal(syscall.SIGTERM)
		case 3:
			w.kill()
		default:
			duration := time.Duration(c.random.Int64N(int64(2 * sessionTimeout)))
			frozen.Go(func() { w.freeze(duration) })
		}
	}
	frozen.Wait()
	c.stop(publisher)
	// The slow members leave in the middle of their work, and a fast one does the rest.
	slow := slices.Clone(c.workers)
	c.start(settings{Form: "run", Concurrency: 4})
	c.stop(slow...)
	c.finish()
}

func (c *testCase) startRandomMember() *worker {
	return c.start(settings{
		Form:        []string{"run", "batch", "loop"}[c.random.IntN(3)],
		Concurrency: []int{1, 4}[c.random.IntN(2)],
		DelayMs:     []int{10, 50, 150, 700}[c.random.IntN(4)],
	})
}

func (c *testCase) seekToStart() {
	request := &tapedeckv1.SeekRequest{Subscription: c.subscription(), Target: &tapedeckv1.SeekRequest_Earliest{}}
	if _, err := c.admin.Seek(c.t.Context(), request); err != nil {
		c.t.Logf("the seek met a failover: %v", err) // the checks hold with or without it
	}
}
