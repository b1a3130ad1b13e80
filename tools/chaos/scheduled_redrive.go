package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	workTopic = "work"
	deadTopic = "work.dead"
)

// redrive republishes one named dead letter and then all, while leaders are killed. Each must arrive once.
func (r *scheduledRun) redrive(ctx context.Context) error {
	letters := max(minSize, r.count/10)
	if err := r.publishLetters(ctx, letters); err != nil {
		return err
	}
	if _, err := r.cluster.CLI().Run(ctx, "dlq redrive "+deadTopic+" 0/0", ""); err != nil {
		return err
	}
	victims := []string{deadTopic}
	if r.full {
		victims = []string{deadTopic, workTopic, deadTopic, workTopic, deadTopic}
	}
	for _, name := range victims {
		if err := r.interruptRedrive(ctx, name); err != nil {
			return err
		}
	}
	if _, err := r.cluster.CLI().Run(ctx, "dlq redrive --wait 1m "+deadTopic, ""); err != nil {
		return err
	}
	copies := make([]int, letters)
	for p := range uint32(scheduledPartitions) {
		count := func(m *client.Message) error { copies[numberOf(m)]++; return nil }
		req := client.FetchRequest{Topic: workTopic, Partition: p, Subscription: "s"}
		if err := r.read(ctx, req, new(uint64), count); err != nil {
			return err
		}
	}
	if i := slices.IndexFunc(copies, func(n int) bool { return n != 1 }); i >= 0 {
		return fmt.Errorf("dead letter %d was republished %d times", i, copies[i])
	}
	r.Say("redrove %d dead letters once each; %d redrives were interrupted by a killed leader", letters, len(victims))
	return nil
}

// publishLetters fills the dead-letter topic with imitations, which a redrive treats like real ones.
func (r *scheduledRun) publishLetters(ctx context.Context, count int) error {
	for _, line := range []string{
		fmt.Sprintf("topic create %s --partitions %d", workTopic, scheduledPartitions),
		"topic create " + deadTopic + " --partitions 1",
		"subscription create " + workTopic + "/s --max-attempts 1 --dead-letter-topic " + deadTopic,
	} {
		if _, err := r.cluster.CLI().Run(ctx, line, ""); err != nil {
			return err
		}
	}
	p, err := r.client.NewProducer(ctx, deadTopic)
	if err != nil {
		return err
	}
	for i := 0; i < count && err == nil; i++ {
		m := scheduledMessage(i)
		m.Attributes = map[string]string{"tapedeck.dead-letter.topic": workTopic,
			"tapedeck.dead-letter.subscription": workTopic + "/s"}
		err = p.PublishAsync(ctx, m, func(client.Result, error) {}) // a failure shows as a missing copy
	}
	return errors.Join(err, p.Close(ctx))
}

// interruptRedrive kills a topic's leader during the second request of a redrive, and abandons that redrive.
func (r *scheduledRun) interruptRedrive(ctx context.Context, name string) error {
	leader, err := r.leader(ctx, name)
	if err != nil {
		return err
	}
	running, abandon := context.WithCancel(ctx)
	defer abandon()
	killed, pause := make(chan struct{}), time.Duration(r.RNG.Int64N(int64(10*time.Millisecond)))
	kill := sync.OnceFunc(func() {
		go func() {
			defer close(killed)
			harness.Sleep(ctx, pause)
			leader.Kill()
			abandon()
		}()
	})
	responses := 0
	_, err = r.client.Redrive(running, client.RedriveRequest{Topic: deadTopic,
		OnProgress: func(*tapedeckv1.RedriveResponse) {
			if kill(); responses > 1 { // so that it cannot finish first
				<-killed
			}
			responses++
		}})
	if responses == 0 {
		return errors.Join(errors.New("the redrive made no progress"), err)
	}
	<-killed
	if r.kills++; err == nil {
		return errors.New("the redrive ended before it was interrupted")
	}
	return leader.Start(ctx)
}
