package metrics_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

const (
	failing = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_FAILING
	delayed = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_DELAYED
	lost    = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_LOST

	second, minute, hour = time.Second, time.Minute, time.Hour
	// onset follows a healthy time, which must not hide an incident.
	onset = 10 * minute
)

// TestAlarmsOfQuietQueues has the cheap workloads. TestIntegrationAlarmTable runs all of them for an hour.
func TestAlarmsOfQuietQueues(t *testing.T) { runWorkloads(t, 12*minute, quietQueues()) }

func TestAFilteredSubscriptionThatNobodyAsksAboutLosesNothing(t *testing.T) {
	runWorkloads(t, 6*minute, []workload{{name: "unwatched", settings: filter("has(attributes.none)"),
		traffic: every(10, 1), isRunning: never, prepare: retain(2 * minute), firstCheck: 5 * minute}})
}

func quietQueues() []workload {
	return []workload{
		{name: "2 bad jobs among 100", settings: jobQueue, traffic: once(100), handler: failsAt(40, 70),
			says: []string{"Offset 40 of partition 0", "zip code", "2 messages are being retried"}},
		{name: "scaled to zero, and nothing matches the filter", settings: filter("has(attributes.none)"),
			traffic: every(10, 1), isRunning: never, prepare: retain(2 * minute), says: []string{"matches the filter"}},
		{name: "one job is dead-lettered", settings: attempts(5), traffic: once(20), handler: rejectsEvery(20),
			says: []string{"dead: 1 message.", "`tapedeck dlq list t"}},

		{name: "every fifth job is rejected, at one job in 4 s", settings: attempts(5), traffic: every(4, 1),
			handler: rejectsEvery(5), cause: failing, within: 210 * second},
		{name: "40 of 40 are rejected at once", settings: attempts(5), traffic: once(40), handler: rejectsEvery(1),
			cause: failing, within: 5 * second, says: []string{"40 messages", "dlq list"}},
		{name: "scaled to zero, and a message matches the filter", settings: filter("has(attributes.rare)"),
			traffic: every(30, 20), isRunning: never, cause: noConsumer, onset: 2 * minute, within: 65 * second},
		{name: "an outage without the dead-letter topic", settings: attempts(2), traffic: every(5, 1),
			handler: always(result{fails: true}), prepare: deleteDeadLetterTopic, cause: blocked, within: 20 * second,
			says: []string{"does not exist", "none succeeds", "what it depends on"}},
	}
}

func healthyWorkloads() []workload {
	return []workload{
		{name: "idle", traffic: once(0)},
		{name: "one message in 20 minutes", settings: ordered, traffic: every(1200, 1)},
		{name: "steady", settings: ordered, traffic: every(2, 2), handler: takes(second / 2)},
		{name: "bursts that take 8 minutes", traffic: every(900, 240), handler: takes(2 * second)},
		{name: "40 s at three times the capacity", traffic: during(600, 40, every(2, 3)), handler: takes(2 * second)},
		{name: "long jobs", traffic: every(4, 1), handlers: 15, handler: takes(45 * second)},
		{name: "random long jobs", traffic: atRandom(4), handlers: 20, handler: takesAbout(45 * second)},
		{name: "4-minute jobs", traffic: every(10, 1), handlers: 30, handler: takes(4 * minute)},
		{name: "20-minute jobs, declared", settings: stuckAfter(30 * minute), traffic: every(1500, 1),
			handler: takes(20 * minute)},
		{name: "a burst of long jobs drains", traffic: plus(every(60, 1), burstAt(360, 20)),
			handler: takes(45 * second)},
		{name: "a 4-minute job holds up its partition", settings: ordered, traffic: every(4, 1),
			handler: when(func(j job) bool { return j.number%200 == 50 }, result{takes: 4 * minute}, result{takes: second})},
		{name: "every 15 minutes, declared", settings: mayWait(20 * minute), traffic: every(10, 1),
			isRunning: periodically(15*minute, minute)},
		{name: "scaled to zero, starts in 45 s", traffic: every(600, 5),
			isRunning: func(at time.Duration) bool { return at%(10*minute) > 45*second && at%(10*minute) < 2*minute }},
		{name: "deploys of 30 s", settings: ordered, traffic: every(3, 1), handler: takes(second),
			isRunning: periodically(5*minute, 270*second)},
		{name: "a filter that matches 1%", settings: filter("has(attributes.rare)"), traffic: every(10, 5)},
		{name: "20% fail once", settings: attempts(5), traffic: every(3, 1),
			handler: when(func(j job) bool { return j.number%5 == 0 && j.attempt == 0 }, result{fails: true}, result{})},
		{name: "1% are rejected", settings: attempts(5), traffic: every(3, 1), handler: rejectsEvery(100)},
		{name: "a bad job beside traffic", settings: jobQueue, traffic: every(5, 1), handler: failsAt(3)},
		{name: "a bad job whose key has no other", settings: with(jobQueue, byKey), traffic: once(8), handler: failsAt(3)},
		{name: "every job is put off for 15 minutes", traffic: every(10, 1),
			handler: when(func(j job) bool { return j.attempt == 0 }, result{delay: 15 * minute}, result{})},
		{name: "a job polls for 40 minutes", traffic: once(1),
			handler: when(func(j job) bool { return j.at < 40*minute }, result{delay: minute}, result{})},

		{name: "push, quiet", isPush: true, traffic: every(900, 1)},
		{name: "push, bursts", isPush: true, traffic: every(900, 300), handler: takes(8 * second)},
		{name: "push, 10% fail once", isPush: true, traffic: every(5, 1),
			handler: when(func(j job) bool { return j.number%10 == 0 && j.attempt == 0 }, result{fails: true}, result{})},
		{name: "push, a bad job", isPush: true, settings: jobQueue, traffic: once(20), handler: failsAt(3)},

		{name: "group, quiet", commitEvery: 5 * second, traffic: every(1200, 1)},
		{name: "group, steady", commitEvery: 5 * second, traffic: every(2, 2), handler: takes(second / 2)},
		{name: "group, bursts", commitEvery: 5 * second, traffic: every(900, 240), handler: takes(2 * second)},
		{name: "group, commits every 4 minutes", commitEvery: 4 * minute, traffic: every(3, 1)},
		{name: "group, 3-minute records", commitEvery: second, traffic: every(240, 1), handler: takes(3 * minute)},
		{name: "group, bursts, a commit for each poll", commitEvery: second, takesAll: true,
			traffic: during(900, 8, every(1, 12)), handler: takes(2 * second)},
		{name: "group, deploys of 30 s", commitEvery: 5 * second, traffic: every(3, 1), handler: takes(second),
			isRunning: periodically(5*minute, 270*second)},
		{name: "group without members, every 4 minutes", commitEvery: 5 * second, isAnonymous: true,
			traffic: every(5, 1), isRunning: periodically(4*minute, 20*second)},
	}
}

func incidents() []workload {
	outage, hangs := afterOnset(result{fails: true}), result{takes: 2 * hour}
	untilOnset := func(at time.Duration) bool { return at < onset }
	isFirstAfterOnset := func(j job) bool { return j.number == int(onset/(5*second)) }
	list := []workload{
		{name: "the consumer is gone", isRunning: untilOnset, cause: noConsumer, within: 70 * second},
		{name: "an outage", handler: outage, cause: failing, within: 20 * second},
		{name: "an outage with a breaker", settings: attempts(2), handler: outage, cause: failing, within: 20 * second,
			says: []string{"circuit breaker is open"}},
		{name: "two of three deliveries fail", cause: failing, within: 2 * minute,
			handler: when(func(j job) bool { return j.at >= onset && j.attempt < 2 }, result{fails: true}, result{})},
		{name: "a bad message blocks its partition", settings: ordered, cause: stuck, within: 75 * second,
			handler: when(isFirstAfterOnset, result{fails: true}, result{})},
		{name: "a bad message blocks its key", settings: byKey, cause: stuck, within: 110 * second,
			handler: when(isFirstAfterOnset, result{fails: true}, result{})},
		{name: "a bad job without an attempt limit", cause: stuck, within: hour + 10*second, traffic: every(600, 2),
			handler: failsAt(2)},
		{name: "a handler hangs", handlers: 2, handler: when(isFirstAfterOnset, hangs, result{}), cause: hung,
			within: 310 * second},
		{name: "every job is put off again and again", handler: afterOnset(result{delay: 20 * second}), cause: delayed,
			within: 330 * second},
		{name: "a quarter of the capacity", traffic: every(1, 1), handler: afterOnset(result{takes: 4 * second}),
			cause: tooSlow, within: 100 * second},
		{name: "80% of the capacity", traffic: every(8, 1), handler: afterOnset(result{takes: 10 * second}),
			cause: tooSlow, within: 15 * minute},
		{name: "too few handlers for long jobs", traffic: every(18, 1), handlers: 2,
			handler: afterOnset(result{takes: 45 * second}), cause: tooSlow, within: 30 * minute},
		{name: "a periodic consumer stays away", settings: mayWait(5 * minute), isRunning: untilOnset, cause: noConsumer,
			within: 310 * second},
		{name: "retention deletes unread messages", settings: mayWait(hour), isRunning: untilOnset,
			prepare: retain(2 * minute), cause: lost, within: 4 * minute},

		{name: "push, an outage", isPush: true, handler: outage, cause: failing, within: 20 * second},

		{name: "group, the consumer is gone", commitEvery: 5 * second, isRunning: untilOnset, cause: noConsumer,
			within: 70 * second},
		{name: "group, a bad record", commitEvery: 5 * second, handler: outage, cause: stuck, within: 315 * second},
		{name: "group, a quarter of the capacity", commitEvery: 5 * second, traffic: every(1, 1),
			handler: afterOnset(result{takes: 4 * second}), cause: tooSlow, within: 100 * second},
		{name: "group, half of the capacity, a commit for each poll", commitEvery: second, takesAll: true,
			traffic: every(3, 1), handler: afterOnset(result{takes: 6 * second}), cause: tooSlow, within: 4 * minute},
		{name: "group, 80% of the capacity", commitEvery: 5 * second, traffic: every(8, 1),
			handler: afterOnset(result{takes: 10 * second}), cause: tooSlow, within: 15 * minute},
	}
	for i := range list {
		list[i].onset = onset
		if list[i].traffic == nil {
			list[i].traffic = every(5, 1)
		}
	}
	return list
}

// Traffic, by the second.

func once(count int) func(int) int { return every(1<<30, count) }

func every(seconds, count int) func(int) int {
	return func(at int) int {
		if at%seconds == 0 {
			return count
		}
		return 0
	}
}

func burstAt(second, count int) func(int) int {
	return func(at int) int { return once(count)(at - second) }
}

// during has traffic only in the first seconds of each period.
func during(period, seconds int, traffic func(int) int) func(int) int {
	return func(at int) int {
		if at%period < seconds {
			return traffic(at)
		}
		return 0
	}
}

func plus(a, b func(int) int) func(int) int { return func(at int) int { return a(at) + b(at) } }

func atRandom(meanSeconds int) func(int) int {
	arrivals := rand.New(rand.NewPCG(1, 1))
	return func(int) int { return every(meanSeconds, 1)(arrivals.IntN(meanSeconds)) }
}

// Handlers.

func when(holds func(job) bool, then, otherwise result) func(job) result {
	return func(j job) result {
		if holds(j) {
			return then
		}
		return otherwise
	}
}

func always(r result) func(job) result       { return func(job) result { return r } }
func takes(d time.Duration) func(job) result { return always(result{takes: d}) }

func takesAbout(d time.Duration) func(job) result {
	return func(j job) result { return result{takes: d/2 + d*time.Duration(j.number*37%100)/100} }
}

func afterOnset(r result) func(job) result {
	return when(func(j job) bool { return j.at >= onset }, r, result{})
}

func failsAt(numbers ...int) func(job) result {
	return when(func(j job) bool { return slices.Contains(numbers, j.number) }, result{fails: true}, result{})
}

func rejectsEvery(n int) func(job) result {
	return when(func(j job) bool { return j.number%n == n/2 }, result{isRejected: true}, result{})
}

// When consumers run.

func never(time.Duration) bool { return false }

func periodically(period, runs time.Duration) func(time.Duration) bool {
	return func(at time.Duration) bool { return at%period < runs }
}

// Settings.

// jobQueue has those of docs/guides/job-queue.md.
func jobQueue(s *settings) {
	s.MaxDeliveryAttempts = 15
	s.MinBackoff, s.MaxBackoff = durationpb.New(10*second), durationpb.New(10*minute)
}

func ordered(s *settings) { s.Mode = tapedeckv1.Mode_MODE_ORDERED }
func byKey(s *settings)   { s.KeyOrdered = true }

func attempts(n uint32) func(*settings)  { return func(s *settings) { s.MaxDeliveryAttempts = n } }
func filter(text string) func(*settings) { return func(s *settings) { s.Filter = text } }

func stuckAfter(d time.Duration) func(*settings) {
	return func(s *settings) { s.StuckAfter = durationpb.New(d) }
}

func mayWait(d time.Duration) func(*settings) {
	return func(s *settings) { s.MaxBacklogWait = durationpb.New(d) }
}

func with(a, b func(*settings)) func(*settings) {
	return func(s *settings) {
		a(s)
		b(s)
	}
}

func retain(d time.Duration) func(*rig, string) {
	return func(r *rig, topic string) {
		must(r.client.UpdateTopic(r.t.Context(),
			&tapedeckv1.UpdateTopicRequest{Topic: topic, RetentionTime: durationpb.New(d)}))
	}
}

func deleteDeadLetterTopic(r *rig, topic string) {
	must(r.client.DeleteTopic(r.t.Context(), &tapedeckv1.DeleteTopicRequest{Topic: topic + ".dead", Force: true}))
}
