package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// Patience at the end of a run, when nothing is broken any more.
const (
	flushPatience = 3 * time.Minute
	drainPatience = 5 * time.Minute
	readPatience  = 2 * time.Minute
)

// outcome is what the end of a run says.
type outcome struct {
	read     int // messages in the final logs
	report   checker.Report
	problems []string

	tiered, downloaded int64 // bytes in the object store, and read from it by the final check
}

func (o *outcome) problem(format string, args ...any) {
	o.problems = append(o.problems, fmt.Sprintf(format, args...))
}

// finish ends the load of a healed cluster, reads everything back and judges.
func (l *load) finish(ctx context.Context, folder string) (*outcome, error) {
	o := &outcome{}
	l.stopWriters()
	if !within(flushPatience, l.writers.Wait) {
		return nil, fmt.Errorf("the producers did not finish within %v of healing", flushPatience)
	}
	if err := l.drain(ctx); err != nil {
		o.problem("%v", err)
	}
	l.stopReaders()
	if !within(time.Minute, l.readers.Wait) {
		return nil, errors.New("the consumers did not leave within a minute")
	}
	readBack := l.readBack
	if l.cfg.localRetention != nil {
		readBack = l.readBackFromStore
	}
	final, err := readBack(ctx, o)
	if err != nil {
		return nil, err
	}
	l.rec.mu.Lock()
	defer l.rec.mu.Unlock()
	if err := writeHistory(filepath.Join(folder, "history.jsonl"), &l.rec.history, final); err != nil {
		return nil, err
	}
	o.report, _ = checker.CheckAll(&l.rec.history, final, checker.DefaultBudget)
	for _, v := range o.report.Verdicts {
		if v.Result != checker.OK {
			o.problem("%s %s: %d of %d: %s %v", v.Name, v.Result, v.Count, v.Checked, v.Detail, v.Ops)
		}
	}
	if l.rec.strange != nil {
		o.problem("the history is incomplete: %v", l.rec.strange)
	}
	return o, nil
}

// within runs f and says whether it ended in time.
func within(d time.Duration, f func()) bool {
	done := make(chan struct{})
	go func() { f(); close(done) }()
	select {
	case <-done:
		return true
	case <-time.After(d):
		return false
	}
}

// keepHistory writes what was noted so far, unless the whole is written already.
func (l *load) keepHistory(folder string) error {
	name := filepath.Join(folder, "history.jsonl")
	if _, err := os.Stat(name); err == nil {
		return nil
	}
	l.rec.mu.Lock()
	defer l.rec.mu.Unlock()
	return writeHistory(name, &l.rec.history, checker.Final{})
}

func writeHistory(name string, h *checker.History, final checker.Final) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(checker.Write(f, h, final), f.Close())
}

// drain waits until every subscription has been read and acked to its end.
func (l *load) drain(ctx context.Context) error {
	c := l.newClient(false, l.cluster.Addresses()...)
	defer c.Close()
	return l.cluster.Await(ctx, drainPatience, func(ctx context.Context) error {
		for _, ref := range l.refs() {
			s, err := c.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: ref})
			for _, p := range s.GetPartitions() {
				if p.GetLag() > 0 || p.GetError() != nil {
					err = fmt.Errorf("%v", p)
				}
			}
			if err != nil {
				return fmt.Errorf("%s is not drained: %w", ref, err)
			}
		}
		return nil
	})
}

func (l *load) refs() []string {
	refs := slices.Clone(subscriptions)
	if l.cfg.seeker {
		refs = append(refs, seekRef)
	}
	if l.cfg.queue {
		refs = append(refs, sharedRef, filteredRef)
	}
	return refs
}

// raw is a connection to one node that no history knows of.
type raw struct {
	topic  string
	pubsub tapedeckv1connect.PubSubServiceClient
	admin  tapedeckv1connect.AdminServiceClient
}

func newRaw(n *harness.Node) raw {
	web := &http.Client{Transport: n.Cluster.Security.Transport(&http.Transport{})}
	c := connect.NewClient(connecthttp.NewTransport(web, "http://"+n.Address,
		connecthttp.WithReadMaxBytes(64<<20)))
	return raw{topicName, tapedeckv1connect.NewPubSubServiceClient(c), tapedeckv1connect.NewAdminServiceClient(c)}
}

// readBack reads every partition through every node, compares the copies,
// and returns the final state.
func (l *load) readBack(ctx context.Context, o *outcome) (checker.Final, error) {
	ctx, cancel := context.WithTimeout(ctx, readPatience*time.Duration(len(l.cluster.Nodes)))
	defer cancel()
	final := checker.Final{Drained: true}
	for i, n := range l.cluster.Nodes {
		r := newRaw(n)
		for p := range partitions {
			log, err := r.readLog(ctx, uint32(p))
			if err != nil {
				return final, fmt.Errorf("read partition %d back through %s: %w", p, n.ID, err)
			}
			if i == 0 {
				final.Logs = append(final.Logs, log)
				continue
			}
			if at, same := sameWhereBoth(final.Logs[p].Messages, log.Messages); !same {
				o.problem("partition %d differs between %s and %s at offset %d", p, l.cluster.Nodes[0].ID, n.ID, at)
			}
		}
	}
	for _, ref := range l.refs() {
		s, err := newRaw(l.cluster.Nodes[0]).admin.GetSubscription(ctx,
			&tapedeckv1.GetSubscriptionRequest{Subscription: ref})
		if err != nil {
			return final, fmt.Errorf("read the cursors of %s back: %w", ref, err)
		}
		f := checker.FinalSubscription{Subscription: ref}
		for _, p := range s.GetPartitions() {
			f.Partitions = append(f.Partitions,
				checker.Cursor{Partition: model.Partition(p.GetPartition()), Offset: model.Offset(p.GetCursor())})
		}
		final.Subscriptions = append(final.Subscriptions, f)
	}
	l.checkProcessed(o, final.Logs)
	if l.cfg.queue {
		dead, err := l.readDeadLetters(ctx, o)
		final.Logs = append(final.Logs, dead)
		return final, err
	}
	return final, nil
}

// sameWhereBoth compares two copies of a log from where both start: retention may
// move on between the readings. Both must go to the end.
func sameWhereBoth(a, b []checker.LogMessage) (at model.Offset, same bool) {
	if len(a) == 0 || len(b) == 0 {
		return 0, len(a) == len(b)
	}
	start := max(a[0].Offset, b[0].Offset)
	later := func(list []checker.LogMessage) []checker.LogMessage {
		i := slices.IndexFunc(list, func(m checker.LogMessage) bool { return m.Offset >= start })
		return list[max(i, 0):]
	}
	a, b = later(a), later(b)
	for k := range min(len(a), len(b)) {
		if a[k] != b[k] {
			return a[k].Offset, false
		}
	}
	return start + model.Offset(min(len(a), len(b))), len(a) == len(b)
}

// checkProcessed requires that the handlers have seen every message. The history shows only what the clients received.
func (l *load) checkProcessed(o *outcome, logs []checker.FinalLog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	unprocessed := 0
	for _, log := range logs {
		o.read += len(log.Messages)
		for _, m := range log.Messages {
			for _, done := range l.processed {
				if !done[m.Payload] {
					unprocessed++
				}
			}
		}
	}
	if unprocessed > 0 {
		o.problem("%d messages were acked without being processed by a handler", unprocessed)
	}
}

// readLog reads one partition's whole log through this node.
func (r raw) readLog(ctx context.Context, p uint32) (log checker.FinalLog, err error) {
	log = checker.FinalLog{Topic: r.topic, Partition: model.Partition(p)}
	at, end, err := r.bounds(ctx, p)
	if err != nil {
		return log, err
	}
	log.LogStart, log.HighWatermark = model.Offset(at), model.Offset(end)
	var last error
	for at < end {
		res, err := r.pubsub.Fetch(ctx, &tapedeckv1.FetchRequest{Topic: r.topic, Partition: p, Offset: at,
			MaxBytes: 4 << 20, RawBatches: true})
		if err != nil || res.GetNextOffset() <= at {
			if last = err; !harness.Sleep(ctx, 100*time.Millisecond) {
				return log, fmt.Errorf("at offset %d of %d: %w", at, end, errors.Join(ctx.Err(), last))
			}
			start, _, err := r.bounds(ctx, p)
			if err != nil {
				return log, err
			}
			if start > at { // retention overtook the reading: what is there begins later now
				at, log.Messages, log.LogStart = start, nil, model.Offset(start)
			}
			continue
		}
		for _, x := range res.GetRanges() {
			more, err := storedIn(x)
			if err != nil {
				return log, err
			}
			log.Messages = append(log.Messages, more...)
		}
		at = res.GetNextOffset()
	}
	return log, nil
}

// bounds are where a partition's log begins and ends.
func (r raw) bounds(ctx context.Context, p uint32) (start, end uint64, err error) {
	for {
		t, err := r.admin.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: r.topic})
		if err == nil && t.GetPartitions()[p].GetError() == nil {
			return t.GetPartitions()[p].GetLogStart(), t.GetPartitions()[p].GetHighWatermark(), nil
		}
		if !harness.Sleep(ctx, 100*time.Millisecond) {
			return 0, 0, fmt.Errorf("describe the topic: %w", err)
		}
	}
}

// storedIn returns the messages of [from, to) in a run.
func storedIn(x *tapedeckv1.BatchRange) (stored []checker.LogMessage, _ error) {
	views, err := batchesOf(x)
	if err != nil {
		return nil, err
	}
	for _, v := range views {
		messages, err := v.Messages(nil)
		if err != nil {
			return nil, err
		}
		for i, m := range messages {
			if o := v.Base() + model.Offset(i); uint64(o) >= x.GetFrom() && uint64(o) < x.GetTo() {
				stored = append(stored, checker.LogMessage{Offset: o, Payload: payloadID(m.Payload),
					AppendTime: v.AppendTime(), Producer: v.Producer(), Epoch: v.Epoch(),
					Sequence: v.Sequence() + model.Sequence(i)})
			}
		}
	}
	return stored, nil
}
