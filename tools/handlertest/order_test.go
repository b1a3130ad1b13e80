//go:build integration

package handlertest

import (
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// The cases in this file stop, kill and freeze workers. The judge checks most of what they must show.

const (
	sessionTimeout = 3 * time.Second
	churnTime      = 10 * time.Second
)

// createForScripts creates a subscription with short timeouts, and chooses the keys of a publishing worker.
func (c *testCase) createForScripts(s setup) {
	c.keyFormat = "k%03d"
	s.adjust = func(r *tapedeckv1.CreateSubscriptionRequest) {
		r.SessionTimeout = durationpb.New(sessionTimeout)
		r.AckDeadline = durationpb.New(sessionTimeout)
		r.MinBackoff = durationpb.New(100 * time.Millisecond)
	}
	c.create(s)
}

// joinSlowMember adds a fast member to a slow one that has buffered all messages. A seek may follow.
func joinSlowMember(form string) func(*testCase) {
	return func(c *testCase) {
		c.createForScripts(setup{partitions: 2})
		c.publishBacklog(good, 120, 20)
		slow := c.start(settings{Form: form, DelayMs: 100, Concurrency: 2}, nil)
		c.await("the first member works", func() bool { return slow.count("end") > 0 })
		c.start(settings{Form: form, DelayMs: 1}, nil)
		if c.random.IntN(2) == 0 {
			c.seekToStart()
		}
		c.finish()
	}
}

// hungHandlers expects a hung handler for each of eight partitions, whose backlogs each exceed the buffer.
func hungHandlers(c *testCase) {
	const partitions = 8
	c.createForScripts(setup{partitions: partitions})
	c.publishBacklog(good, partitions*3000, 800)
	w := c.start(settings{Form: "run", Concurrency: partitions, DelayMs: int(time.Hour.Milliseconds())}, nil)
	allRun := func() bool { return w.count("start")-w.count("end") == partitions }
	c.await("eight handlers run", allRun)
	w.freeze(sessionTimeout + time.Duration(c.random.Int64N(int64(time.Second))) - time.Second/2)
	time.Sleep(time.Second)
	c.await("eight handlers run again after a freeze", allRun)
}

// tokenChange replaces the token while a pull waits, and revokes the old one.
func tokenChange(c *testCase) {
	c.createForScripts(setup{partitions: 2})
	c.principal = c.name
	c.createPrincipal(c.t, c.principal, c.name)
	c.publishBacklog(good, 4, 4)
	c.start(settings{Form: "run"}, nil)
	c.await("the member works", c.isAcked)
	listed := must(c.cluster.CLI().Run(c.t.Context(), "token list "+c.principal, ""))(c.t)
	oldID := strings.Fields(strings.Split(listed, "\n")[1])[0]
	c.replaceToken(c.t, c.principal)
	check(c.t, c.cluster.CLI().RunAll(c.t.Context(), "token revoke "+oldID))
	c.publishBacklog(good, 4, 4)
	c.finish()
}

// recreateTopic changes the number of partitions under a running publisher and member.
func recreateTopic(c *testCase) {
	const keys = 20
	counts := []uint32{2, 4}
	c.random.Shuffle(2, func(i, j int) { counts[i], counts[j] = counts[j], counts[i] })
	c.createForScripts(setup{partitions: counts[0]})
	publisher := c.start(settings{Form: "publish", Keys: keys, DelayMs: 20}, nil)
	member := c.start(settings{Form: "run"}, nil)
	member.mayFail = true
	c.await("the member works", func() bool { return member.count("end") > 0 })

	publisher.signal(syscall.SIGSTOP) // it must not learn of the change from the time without a topic
	must(c.admin.DeleteTopic(c.t.Context(), &tapedeckv1.DeleteTopicRequest{Topic: c.name, Force: true}))(c.t)
	c.createForScripts(setup{partitions: counts[1]})
	c.publishBacklog(good, keys, keys)
	publisher.signal(syscall.SIGCONT)
	c.await("the member fails, because its subscription is gone", member.hasEnded)
	if !strings.Contains(member.failure, c.name) {
		c.t.Errorf("the member's error does not name the topic: %s", member.failure)
	}
	c.createdAt = time.Now().Add(time.Second).UnixMilli() // the publisher first prints its earlier results

	before := publisher.count("published")
	c.start(settings{Form: "run"}, nil)
	c.await("the publisher goes on", func() bool { return publisher.count("published") > before+2*keys })
	c.stop(publisher)
	c.finish()
}

// poison expects that each failure at the first message uses an attempt, while a supervisor restarts the member.
func poison(s settings) func(*testCase) {
	const attempts, maxStarts = 3, 8
	return func(c *testCase) {
		c.createForScripts(setup{partitions: 1, attempts: attempts})
		termsAtStart := must(c.coordinatorTerms(c.t.Context()))(c.t)
		c.publishBacklog(good, 3, 1)
		for !c.isAcked() {
			if len(c.workers) == maxStarts {
				c.t.Fatalf("the message has crashed %d members, and still blocks its partition", maxStarts)
			}
			w := c.start(s, nil)
			c.await("the member crashes, or all is acked", func() bool { return w.hasEnded() || c.isAcked() })
		}
		c.finish()
		failures, letters := len(c.failures()), len(c.deadLetters())
		successes := len(c.calls()) - failures
		allowed := attempts
		// docs/reference/delivery.md: "An attempt that fails at that moment may go uncounted."
		if c.mode == ordered {
			allowed += must(c.coordinatorTerms(c.t.Context()))(c.t) - termsAtStart
		}
		// There are fewer failures if a lease ends on a stalled machine before the handler has started.
		c.measured(failures > 0 && failures <= allowed && successes >= 2 && letters == 1,
			"%d failures, %d successes and %d dead letters; want %d, 2 and 1", failures, successes, letters, attempts)
	}
}

// memberChurn has members join, leave, die and freeze among seeks, while messages arrive.
func memberChurn(c *testCase) {
	c.createForScripts(setup{})
	c.publishBacklog(good, 60, 12)
	publisher := c.start(settings{Form: "publish", Keys: 12, DelayMs: 40, ReuseBuffers: true}, nil)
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
			w.beginStop()
		case 3:
			w.kill()
		default:
			duration := time.Duration(c.random.Int64N(int64(2 * sessionTimeout)))
			frozen.Go(func() { w.freeze(duration) })
		}
	}
	frozen.Wait()
	c.endChurn(publisher, settings{Form: "run", Concurrency: 4})
}

// endChurn has the slow members leave in the middle of their work, and a fast one do the rest.
func (c *testCase) endChurn(publisher *worker, fast settings) {
	c.stop(publisher)
	slow := slices.Clone(c.workers)
	c.start(fast, nil)
	c.stop(slow...)
	c.finish()
}

func (c *testCase) startRandomMember() *worker {
	return c.start(settings{
		Form:        []string{"run", "batch", "loop"}[c.random.IntN(3)],
		Concurrency: []int{1, 4}[c.random.IntN(2)],
		DelayMs:     []int{10, 50, 150, 700}[c.random.IntN(4)],
	}, nil)
}

func (c *testCase) seekToStart() {
	request := &tapedeckv1.SeekRequest{Subscription: c.ref(), Target: &tapedeckv1.SeekRequest_Earliest{}}
	if _, err := c.admin.Seek(c.t.Context(), request); err != nil {
		c.t.Logf("the seek met a failover: %v", err) // the checks hold with or without it
	}
}
