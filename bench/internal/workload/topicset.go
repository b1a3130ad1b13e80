package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
)

// topicSet presents a fleet's topics as one. Messages go to the topics in turn.
type topicSet []Topic

// createTopicSet creates the topics of a fleet. The caller deletes the result even after an error.
func (r *Runner) createTopicSet(ctx context.Context, req *Request) (set topicSet, err error) {
	const concurrency = 10
	prefix := r.newName()
	for len(set) < req.Spec.Topics && err == nil {
		created := make([]Topic, min(concurrency, req.Spec.Topics-len(set)))
		err = Parallel(len(created), func(i int) error {
			topic, err := r.Broker.CreateTopic(ctx, fmt.Sprintf("%s-%03d", prefix, len(set)+i), req)
			if err == nil {
				created[i] = topic
			}
			return err
		})
		set = append(set, slices.DeleteFunc(created, func(t Topic) bool { return t == nil })...)
	}
	return set, err
}

func (set topicSet) Publish(ctx context.Context, m *Message) error {
	return set[m.Sequence%int64(len(set))].Publish(ctx, m)
}

func (set topicSet) Stored(ctx context.Context) (int64, error) {
	return sum(len(set), func(i int) (int64, error) { return set[i].Stored(ctx) })
}

func (set topicSet) Subscribe(ctx context.Context, name string) (Subscription, error) {
	subs := make(subscriptionSet, len(set))
	err := Parallel(len(set), func(i int) error {
		// The names differ, because a Kafka group's name is not scoped to its topic.
		sub, err := set[i].Subscribe(ctx, fmt.Sprint(name, "-", i))
		if err == nil {
			subs[i] = sub
		}
		return err
	})
	if err != nil {
		return nil, errors.Join(err, cleanUp(ctx, subs.Close))
	}
	return subs, nil
}

func (set topicSet) Delete(ctx context.Context) error {
	return Parallel(len(set), func(i int) error { return set[i].Delete(ctx) })
}

// subscriptionSet has one subscription for each topic of a topicSet.
type subscriptionSet []Subscription

func (set subscriptionSet) Consume(ctx, stop context.Context, worker int, handle func([]byte)) error {
	stop, cancel := context.WithCancel(stop)
	defer cancel()
	return Parallel(len(set), func(i int) error {
		defer cancel() // otherwise an error would be reported only when the round times out
		return set[i].Consume(ctx, stop, worker, handle)
	})
}

func (set subscriptionSet) Unacked(ctx context.Context) (int64, error) {
	return sum(len(set), func(i int) (int64, error) { return set[i].Unacked(ctx) })
}

func (set subscriptionSet) Close(ctx context.Context) error {
	return Parallel(len(set), func(i int) error {
		if set[i] == nil {
			return nil
		}
		return set[i].Close(ctx)
	})
}

// sum adds the results of concurrent calls of f for 0 to n-1.
func sum(n int, f func(int) (int64, error)) (int64, error) {
	var total atomic.Int64
	err := Parallel(n, func(i int) error {
		count, err := f(i)
		total.Add(count)
		return err
	})
	return total.Load(), err
}
