package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/bench"
)

// maxSequence bounds the memory that a corrupt payload can claim.
const maxSequence = 1 << 30

// receiver tracks the distinct messages that one subscription has delivered.
type receiver struct {
	Subscription
	mu       sync.Mutex
	seen     []bool // by sequence number
	distinct atomic.Int64
}

// add records a delivery and returns the number of distinct messages so far.
func (r *receiver) add(s *Spec, payload []byte) (int64, error) {
	if len(payload) != s.MessageBytes {
		return 0, fmt.Errorf("received %d bytes, want %d", len(payload), s.MessageBytes)
	}
	n := bench.MessageSequence(payload)
	if n < 0 || n >= maxSequence || s.Filter && !Matches(n) {
		return 0, fmt.Errorf("received unexpected message %d", n)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for int64(len(r.seen)) <= n {
		r.seen = append(r.seen, false)
	}
	if r.seen[n] {
		return r.distinct.Load(), nil
	}
	r.seen[n] = true
	return r.distinct.Add(1), nil
}

// consumers are the workers of all subscriptions of a workload.
type consumers struct {
	spec      *Spec
	receivers []*receiver
	cancels   []context.CancelFunc
	workers   sync.WaitGroup
	active    atomic.Int64 // workers that have received a message
	first     time.Time    // of the first delivery
	latency   latencies
}

// subscribe creates the subscriptions. The caller closes the result even after an error.
func (r *Runner) subscribe(ctx context.Context, topic Topic, s *Spec) (*consumers, error) {
	c, prefix := &consumers{spec: s, receivers: make([]*receiver, s.Subscriptions)}, r.newName()
	return c, Parallel(s.Subscriptions, func(i int) error {
		sub, err := topic.Subscribe(ctx, fmt.Sprint(prefix, "-", i))
		if err != nil {
			return fmt.Errorf("subscribe: %w", err)
		}
		c.receivers[i] = &receiver{Subscription: sub}
		return nil
	})
}

// start starts the workers. If limit is positive, each subscription stops after that many messages.
func (c *consumers) start(ctx context.Context, fail func(error), limit int64) {
	timed := c.spec.Kind == EndToEnd || c.spec.Kind == Fleet
	for _, r := range c.receivers {
		stop, cancel := context.WithCancel(ctx)
		c.cancels = append(c.cancels, cancel)
		for worker := range c.spec.Workers {
			markActive := sync.OnceFunc(func() {
				if c.active.Add(1) == 1 {
					c.first = time.Now()
				}
			})
			handle := func(payload []byte) {
				markActive()
				switch n, err := r.add(c.spec, payload); {
				case err != nil:
					fail(err)
				case timed:
					c.latency.record(payload)
				case n == limit:
					cancel()
				}
			}
			c.workers.Go(func() {
				if err := r.Consume(ctx, stop, worker, handle); err != nil {
					fail(fmt.Errorf("consume: %w", err))
				}
			})
		}
	}
}

func (c *consumers) stop() {
	for _, cancel := range c.cancels {
		cancel()
	}
	c.workers.Wait()
}

// await waits until each subscription has delivered want distinct messages.
func (c *consumers) await(ctx context.Context, want int64) error {
	return Retry(ctx, func() error {
		for _, r := range c.receivers {
			if got := r.distinct.Load(); got != want {
				return fmt.Errorf("received %d of %d messages", got, want)
			}
		}
		return nil
	})
}

// verify checks that the messages arrived and that the broker has recorded their acks.
func (c *consumers) verify(ctx context.Context, want int64) error {
	if err := cmp.Or(c.await(ctx, want), context.Cause(ctx)); err != nil {
		return err
	}
	return Parallel(len(c.receivers), func(i int) error {
		return Retry(ctx, func() error {
			n, err := c.receivers[i].Unacked(ctx)
			if err == nil && n != 0 {
				err = fmt.Errorf("the broker has no ack for %d messages", n)
			}
			return err
		})
	})
}

func (c *consumers) close(ctx context.Context) error {
	c.stop()
	return Parallel(len(c.receivers), func(i int) error {
		if c.receivers[i] == nil {
			return nil
		}
		return c.receivers[i].Close(ctx)
	})
}

// Parallel calls f concurrently for 0 to n-1 and returns the first error.
func Parallel(n int, f func(int) error) error {
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { errs[i] = f(i) })
	}
	calls.Wait()
	return cmp.Or(errs...)
}

// drains accumulates the passes over a backlog.
type drains struct {
	Cost
	messages int64
	elapsed  time.Duration
	active   int64 // workers that received messages in the last pass
}

// consume drains the backlog as often as fits in the round, and at least once.
func (r *Runner) consume(ctx context.Context, req *Request, result *bench.Result) (err error) {
	topic, err := r.backlog(ctx, req)
	if err != nil {
		return err
	}
	waitForProfile := r.startProfile(ctx, req)
	defer func() { err = errors.Join(err, waitForProfile()) }()
	var total drains
	figures, err := r.count(ctx, func() (_ bench.Figures, err error) {
		for start, passes := time.Now(), 1.0; err == nil; passes++ {
			err = r.drain(ctx, topic, req.Spec, &total)
			if time.Since(start).Seconds()*(passes+1)/passes > req.Duration.Seconds() {
				break
			}
		}
		return total.Figures(req.Spec, total.messages, total.elapsed), err
	})
	if err != nil {
		return err
	}
	result.Rounds = append(result.Rounds, figures)
	if total.active < int64(req.Spec.Workers) {
		result.Notes = []string{fmt.Sprintf("%d of %d workers received messages", total.active, req.Spec.Workers)}
	}
	return nil
}

// backlog returns the workload's topic, which the first round fills.
func (r *Runner) backlog(ctx context.Context, req *Request) (Topic, error) {
	key := req.System + "/" + req.Spec.Name
	if topic := r.backlogs[key]; topic != nil {
		return topic, nil
	}
	topic, err := r.filledTopic(ctx, req)
	if err != nil {
		return nil, err
	}
	if r.backlogs == nil {
		r.backlogs = map[string]Topic{}
	}
	r.backlogs[key] = topic
	return topic, nil
}

// filledTopic returns a new topic with the workload's backlog.
func (r *Runner) filledTopic(ctx context.Context, req *Request) (Topic, error) {
	topic, err := r.Broker.CreateTopic(ctx, r.newName(), req)
	if err != nil {
		return nil, fmt.Errorf("create a topic: %w", err)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if err := newPublisher(topic, req.Spec, fail).fill(ctx, req.Spec.Backlog); err != nil {
		return nil, errors.Join(err, cleanUp(ctx, topic.Delete))
	}
	return topic, nil
}

// drain consumes the backlog with new subscriptions, timed from the first delivery to the last ack.
func (r *Runner) drain(ctx context.Context, topic Topic, s *Spec, total *drains) (err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c, err := r.subscribe(ctx, topic, s)
	defer func() { err = errors.Join(err, cleanUp(ctx, c.close)) }()
	if err != nil {
		return err
	}
	want := int64(s.Backlog)
	if s.Filter {
		want /= filterStride
	}
	bench.CollectGarbage()
	err = total.Add(ctx, r.Broker.PIDs, func() error {
		c.start(ctx, fail, want)
		c.workers.Wait()
		total.elapsed += time.Since(c.first)
		return nil
	})
	total.messages += want * int64(s.Subscriptions)
	total.active = c.active.Load()
	return errors.Join(err, c.verify(ctx, want))
}
