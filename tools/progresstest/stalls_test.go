//go:build integration

package progresstest

import (
	"slices"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// burst is a number of messages of one kind that arrive evenly.
type burst struct {
	kind  string
	count int
	over  time.Duration
}

// badMessages checks that the circuit breaker does not hold good messages back behind bad ones.
func badMessages(bursts ...burst) func(*testCase) {
	return func(c *testCase) {
		limit := 15 * time.Second
		if c.mode == shared {
			limit = 5 * time.Second
		}
		c.create(setup{partitions: 8, hasDeadLetters: true})
		goodKeys, badKeys := c.separateKeys(100, max(100, bursts[0].count/5))
		keys := map[string][]string{good: goodKeys, bad: badKeys}
		c.start(worker{})
		c.publish(good, goodKeys[0])
		c.awaitHandled(1)

		publishedAt := map[string]time.Time{} // of the good messages
		for _, b := range bursts {
			began := time.Now()
			for i := range b.count {
				time.Sleep(time.Until(began.Add(b.over * time.Duration(i) / time.Duration(b.count))))
				payload := c.publish(b.kind, keys[b.kind][i%len(keys[b.kind])])
				if b.kind == good {
					publishedAt[payload] = time.Now()
				}
			}
		}
		c.await(time.Now().Add(2*limit), func() bool { return c.history.handledCount() > len(publishedAt) })

		var longest time.Duration
		unhandled := 0
		for payload, since := range publishedAt {
			until, isHandled := c.history.handledAt(payload)
			if !isHandled {
				until = time.Now()
				unhandled++
			}
			longest = max(longest, until.Sub(since))
		}
		c.measured(longest <= limit, "good messages waited up to %.1fs (limit %v); %d of %d still wait; %d failed calls",
			longest.Seconds(), limit, unhandled, len(publishedAt), len(c.history.failures()))
	}
}

// separateKeys returns keys for good and for bad messages. In ordered mode, they have different partitions too.
func (c *testCase) separateKeys(goodCount, badCount int) (goodKeys, badKeys []string) {
	const goodPartitions = 2
	for i := 0; len(goodKeys) < goodCount || len(badKeys) < badCount; i++ {
		key := keyName(i)
		isGood := i%2 == 0
		if c.mode == ordered {
			partition := client.PartitionFor([]byte(key), c.partitions, tapedeckv1.KeyHash_KEY_HASH_MURMUR2)
			isGood = partition < goodPartitions
		}
		if isGood {
			goodKeys = append(goodKeys, key)
		} else {
			badKeys = append(badKeys, key)
		}
	}
	return goodKeys[:goodCount], badKeys[:badCount]
}

// joinOverloadedWorker adds nine workers to one that has handled a third of the traffic for a while.
func joinOverloadedWorker(c *testCase) {
	const (
		workers    = 10
		perSecond  = 60
		workLimit  = 15 * time.Second
		drainLimit = time.Minute
		// minCalls is half a second of work, so that a single stray message does not count as working.
		minCalls = 10
	)
	each := worker{job: 50 * time.Millisecond}
	c.create(setup{partitions: workers})
	c.start(each)
	c.keepPublishing(perSecond)
	time.Sleep(20 * time.Second)

	backlog := c.waiting()
	joinedAt := time.Now()
	for range workers - 1 {
		c.start(each)
	}
	var counts []int
	doAllWork := c.await(joinedAt.Add(workLimit), func() bool {
		counts = c.history.callsByWorker(workers, joinedAt, joinedAt.Add(workLimit))
		return slices.Min(counts) >= minCalls
	})
	workAfter := time.Since(joinedAt)
	isDrained := c.await(joinedAt.Add(drainLimit), func() bool { return c.waiting() < perSecond })
	c.measured(doAllWork && isDrained, "calls after %.1fs (limit %v): %v; the backlog of %d is %d after %.1fs",
		workAfter.Seconds(), workLimit, counts, backlog, c.waiting(), time.Since(joinedAt).Seconds())
}

// pauseBacklog pauses a worker with one-second jobs. Instant jobs before those make it prefetch many.
func pauseBacklog(instantJobs int) func(*testCase) {
	const (
		limit       = 5 * time.Second
		resumeLimit = 15 * time.Second
	)
	return func(c *testCase) {
		c.create(setup{})
		// With one key, all instant jobs come first in every mode.
		c.publishBacklog(instant, instantJobs, 1)
		if instantJobs > 0 {
			c.publishBacklog(good, 3000, 1)
		} else {
			c.publishBacklog(good, 3000, 100)
		}
		c.start(worker{job: time.Second})
		c.awaitHandled(instantJobs + 2)

		must(c.admin.PauseSubscription(c.t.Context(), &tapedeckv1.PauseSubscriptionRequest{Subscription: c.ref}))(c.t)
		pausedAt := time.Now()
		time.Sleep(3 * limit)
		lastStart := c.history.latestStart().Sub(pausedAt)

		resumedAt := time.Now()
		must(c.admin.ResumeSubscription(c.t.Context(), &tapedeckv1.ResumeSubscriptionRequest{Subscription: c.ref}))(c.t)
		hasResumed := c.await(resumedAt.Add(resumeLimit), func() bool { return c.history.latestStart().After(resumedAt) })
		c.measured(lastStart <= limit && hasResumed,
			"the last handler started %.1fs after the pause (limit %v), and the next %.1fs after the resume",
			lastStart.Seconds(), limit, time.Since(resumedAt).Seconds())
	}
}

// badMessageInBatch checks that a message which fails every batch takes no other along.
func badMessageInBatch(c *testCase) {
	const (
		count = 400
		limit = 15 * time.Second
	)
	c.create(setup{hasDeadLetters: true})
	c.publishBacklog(good, count/3, 100)
	culprit := c.publish(bad, keyName(50))
	c.publishBacklog(good, count-count/3-1, 100)

	began := time.Now()
	c.start(worker{job: 10 * time.Millisecond, batchSize: 500})
	c.await(began.Add(2*limit), c.isAcked)
	took := time.Since(began)
	dead := c.deadLetters()
	isOnlyCulpritLeft := c.waiting() == 1 && slices.Equal(dead, []string{culprit})
	c.measured(took <= limit && isOnlyCulpritLeft,
		"after %.1fs (limit %v) and %d failed batches, %d good messages are unhandled, with %d dead letters",
		took.Seconds(), limit, len(c.history.failures()), c.waiting()-1, len(dead))
}
