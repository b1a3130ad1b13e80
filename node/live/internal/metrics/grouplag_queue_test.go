package metrics_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// jobQueue is a shared subscription with a Go worker and live traffic.
type jobQueue struct {
	handlers   int
	job, every time.Duration
	isRandom   bool // the jobs vary by half, and the arrivals are a Poisson process
	burst      int  // messages that arrive at once after six minutes
	lasts      time.Duration
	alarmFrom  time.Duration // 0: never
}

func TestAJobQueueIsJudgedByItsWait(t *testing.T) {
	const second, minute = time.Second, time.Minute
	for name, q := range map[string]jobQueue{
		"long jobs":         {handlers: 30, job: 45 * second, every: 2 * second, lasts: 3 * minute},
		"random long jobs":  {handlers: 80, job: 45 * second, every: second, isRandom: true, lasts: 8 * minute},
		"a burst drains":    {handlers: 1, job: 45 * second, every: minute, burst: 20, lasts: 24 * minute},
		"a small deficit":   {handlers: 1, job: 10 * second, every: 8 * second, lasts: 11 * minute, alarmFrom: 8 * minute},
		"too few long jobs": {handlers: 2, job: 45 * second, every: 18 * second, lasts: 22 * minute, alarmFrom: 19 * minute},
	} {
		t.Run(name, func(t *testing.T) { inVirtualTime(t, q.run) })
	}
}

func (q jobQueue) run(r *rig) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var worker sync.WaitGroup
	defer worker.Wait()
	defer cancel()
	must(r.client.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "s",
		Mode: tapedeckv1.Mode_MODE_SHARED}))
	worker.Go(func() { q.work(ctx, r.client) })

	arrivals := rand.New(rand.NewPCG(1, 1))
	var nextArrival time.Duration
	for now := time.Duration(0); now < q.lasts; now += time.Second / 2 {
		for nextArrival <= now {
			r.publish(1)
			gap := float64(q.every)
			if q.isRandom {
				gap *= arrivals.ExpFloat64()
			}
			nextArrival += time.Duration(gap)
		}
		if now == 6*time.Minute {
			r.publish(q.burst)
		}
		time.Sleep(time.Second / 2)
		if now%(3*time.Second) != 0 {
			continue
		}
		d := must(r.client.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: "t/s"})).GetDiagnosis()
		isFalseAlarm := q.alarmFrom == 0 && d.GetAlarm()
		isMissed := q.alarmFrom > 0 && now >= q.alarmFrom && (d.GetCause() != tooSlow || d.GetAckRate() >= d.GetPublishRate())
		if isFalseAlarm || isMissed {
			r.t.Fatalf("after %v: %v", now, d)
		}
	}
}

func (q jobQueue) work(ctx context.Context, c *client.Client) {
	subscriber := must(c.Subscribe(ctx, "t/s", client.WithConcurrency(q.handlers)))
	_ = subscriber.Run(ctx, func(ctx context.Context, m *client.Message) error { // it ends with the context's error
		job := q.job
		if q.isRandom {
			job = job/2 + job*time.Duration(m.Offset*37%100)/100
		}
		select {
		case <-time.After(job):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}
