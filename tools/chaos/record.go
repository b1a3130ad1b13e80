package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/genproto/googleapis/rpc/status"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clienthook"
	"github.com/tapedeck/tapedeck/net/callnet"
)

// recorder writes what clients call and get into a history, attempt by attempt,
// as it goes over the wire: it wraps the client's transports, below its retries.
type recorder struct {
	began time.Time

	mu      sync.Mutex
	history checker.History
	reasons map[model.Reason]int // of the errors answered
	strange error                // something that cannot be recorded was seen
	clients checker.ClientID
	direct  atomic.Int64 // calls on the client's default transport
}

func newRecorder() *recorder {
	return &recorder{began: time.Now(), reasons: map[model.Reason]int{}}
}

// attach records the calls of the client that cfg configures.
func (r *recorder) attach(cfg *client.Config) { clienthook.WrapTransports(cfg, r.newClient()) }

// newClient returns the wrapper for the transports of one more client.
func (r *recorder) newClient() clienthook.Wrapper {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clients++
	id := r.clients
	return func(next connect.Transport) connect.Transport { return &tap{r: r, id: id, next: next} }
}

// elapsed is the history's clock.
func (r *recorder) elapsed() checker.Moment { return checker.Moment(time.Since(r.began)) }

// invoke notes calls that begin now.
func (r *recorder) invoke(client checker.ClientID, ops []checker.Op) (first int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.elapsed()
	for i := range ops {
		ops[i].Client, ops[i].Call = client, now
		n := r.history.Invoke(ops[i])
		if i == 0 {
			first = n
		}
	}
	return first
}

// answer ends call number i; fill completes it under the lock.
func (r *recorder) answer(i int, e *model.Error, fill func(op *checker.Op)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	out, reason := checker.OutcomeOf(e)
	if reason != "" {
		r.reasons[reason]++
	}
	op := r.history.Answer(i, r.elapsed(), out, reason)
	if e == nil && fill != nil {
		fill(op)
	}
}

func (r *recorder) complain(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.strange == nil {
		r.strange = fmt.Errorf(format, args...)
	}
}

// tap records one client's calls.
type tap struct {
	r    *recorder
	id   checker.ClientID
	next connect.Transport
}

// NewClientStream implements connect.Transport. If it fails, nothing was sent.
func (t *tap) NewClientStream(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
	stream, err := t.next.NewClientStream(ctx, spec)
	if err != nil {
		return nil, err
	}
	return &recordedCall{ClientStream: stream, tap: t}, nil
}

// recordedCall is a unary call.
type recordedCall struct {
	connect.ClientStream
	tap *tap
	end ending // nil unless the history waits for the call's outcome
}

// Send implements connect.ClientStream.
func (c *recordedCall) Send(request any) error {
	c.end = c.tap.note(request)
	if _, direct := c.tap.next.(*callnet.Transport); direct && c.end != nil {
		c.tap.r.direct.Add(1)
	}
	return c.fail(c.ClientStream.Send(request))
}

// CloseSend implements connect.ClientStream.
func (c *recordedCall) CloseSend() error { return c.fail(c.ClientStream.CloseSend()) }

// Receive implements connect.ClientStream.
func (c *recordedCall) Receive(response any) error {
	err := c.fail(c.ClientStream.Receive(response))
	if c.end != nil {
		c.end(response, nil)
		c.end = nil
	}
	return err
}

// fail records err, unless it is nil, as the call's outcome.
func (c *recordedCall) fail(err error) error {
	if err != nil && c.end != nil {
		c.end(nil, callFailure(err))
		c.end = nil
	}
	return err
}

// callFailure trusts only what a node said, and that a failed dial sent nothing.
func callFailure(err error) *model.Error {
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return &model.Error{Code: model.Unavailable, Reason: "NOT_SENT"}
	}
	e, ok := errors.AsType[*connect.Error](err)
	if !ok || !e.IsRemote() {
		return &model.Error{Code: model.Unknown}
	}
	f := &model.Error{Code: model.Code(e.Code())}
	for _, d := range e.Details() {
		detail, _ := connectproto.UnmarshalErrorDetail(d)
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			f.Reason = model.Reason(info.GetReason())
		}
	}
	return f
}

func statusFailure(s *status.Status) *model.Error {
	if s == nil || s.GetCode() == 0 {
		return nil
	}
	f := &model.Error{Code: model.Code(s.GetCode())}
	for _, d := range s.GetDetails() {
		var info errdetails.ErrorInfo
		if d.UnmarshalTo(&info) == nil {
			f.Reason = model.Reason(info.GetReason())
		}
	}
	return f
}

// ending notes how a call ended: by an answer, or not.
type ending func(answer any, e *model.Error)

// note adds a request to the history. It returns nil for calls that no checker judges.
func (t *tap) note(request any) ending {
	switch req := request.(type) {
	case *tapedeckv1.PublishBatchRequest:
		return t.publish(req)
	case *tapedeckv1.FetchRequest:
		return t.fetch(req)
	case *tapedeckv1.PullRequest:
		return t.pull(req)
	case *tapedeckv1.AckRequest:
		return t.ack(req)
	case *tapedeckv1.SeekRequest:
		return t.seek(req)
	case *tapedeckv1.GetSubscriptionRequest:
		return t.describe(req)
	case *tapedeckv1.GetTopicRequest:
		return t.describeTopic(req)
	case *tapedeckv1.OpenProducerRequest:
		return t.openProducer(req)
	case *tapedeckv1.CreateTopicRequest:
		return t.createTopic(req)
	case *tapedeckv1.CreateSubscriptionRequest:
		return t.createSubscription(req)
	case *tapedeckv1.NackRequest:
		return t.nack(req)
	case *tapedeckv1.LeaveSubscriptionRequest:
		return t.leave(req)
	case *tapedeckv1.PublishRequest, *tapedeckv1.StreamPullRequest:
		t.r.complain("the recorder does not support a %T", req)
	}
	return nil
}

// one notes a call that is one operation.
func one[Response any](t *tap, op checker.Op, fill func(op *checker.Op, answer *Response)) ending {
	i := t.r.invoke(t.id, []checker.Op{op})
	return func(answer any, e *model.Error) {
		t.r.answer(i, e, func(op *checker.Op) { fill(op, answer.(*Response)) })
	}
}

func payloadID(payload []byte) uint64 { return checker.PayloadID(payload) }

func (t *tap) publish(req *tapedeckv1.PublishBatchRequest) ending {
	v, err := batch.Parse(req.GetBatch())
	var messages []batch.Message
	if err == nil {
		messages, err = v.Messages(nil)
	}
	if err != nil {
		t.r.complain("cannot record a batch: %v", err)
		return nil
	}
	p := &checker.Publish{Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()),
		Producer: v.Producer(), Epoch: v.Epoch(), Sequence: v.Sequence()}
	for i := range messages {
		p.Messages = append(p.Messages,
			checker.Published{Key: string(messages[i].Key), Payload: payloadID(messages[i].Payload), Tag: tagOf(&messages[i])})
	}
	return one(t, checker.Op{Publish: p}, func(op *checker.Op, res *tapedeckv1.PublishBatchResponse) {
		op.Publish.Offset, op.Publish.Duplicate = model.Offset(res.GetBase()), res.GetDuplicate()
	})
}

// messagesOf lists the messages of [from, to) in a run.
func messagesOf(x *tapedeckv1.BatchRange, partition model.Partition) (out []checker.Message, err error) {
	err = eachIn(x, func(v batch.View, i int, o model.Offset, b *batch.Message) {
		m := checker.Message{Partition: partition, Offset: o, Payload: payloadID(b.Payload), AppendTime: v.AppendTime()}
		if uint64(o) == x.GetFrom() {
			m.Attempt = x.GetAttempt()
		}
		out = append(out, m)
	})
	return out, err
}

// eachIn gives each message of [from, to) in a run: its batch and place therein, its offset.
func eachIn(x *tapedeckv1.BatchRange, do func(batch.View, int, model.Offset, *batch.Message)) error {
	views, err := batch.Split(x.GetRun())
	if err != nil {
		return err
	}
	for _, v := range views {
		if v, err = batch.Parse(v); err != nil {
			return err
		}
		messages, err := v.Messages(nil)
		if err != nil {
			return err
		}
		for i := range messages {
			if o := v.Base() + model.Offset(i); uint64(o) >= x.GetFrom() && uint64(o) < x.GetTo() {
				do(v, i, o, &messages[i])
			}
		}
	}
	return nil
}

// ranged adds the messages of ranges to a list.
func (t *tap) ranged(list *[]checker.Message, ranges []*tapedeckv1.BatchRange, partitions bool) {
	for _, x := range ranges {
		p := model.Partition(0)
		if partitions {
			p = model.Partition(x.GetPartition())
		}
		messages, err := messagesOf(x, p)
		if err != nil && t.r.strange == nil { // the lock is held
			t.r.strange = fmt.Errorf("a run of batches cannot be read: %w", err)
		}
		*list = append(*list, messages...)
	}
}

func (t *tap) fetch(req *tapedeckv1.FetchRequest) ending {
	f := &checker.Fetch{Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()),
		Offset: model.Offset(req.GetOffset())}
	return one(t, checker.Op{Fetch: f}, func(op *checker.Op, res *tapedeckv1.FetchResponse) {
		t.ranged(&op.Fetch.Messages, res.GetRanges(), false)
		op.Fetch.HighWatermark, op.Fetch.LogStart = model.Offset(res.GetHighWatermark()), model.Offset(res.GetLogStart())
		op.Fetch.Fresh = res.GetNextOffset() == res.GetHighWatermark() // there is no more
	})
}

func (t *tap) pull(req *tapedeckv1.PullRequest) ending {
	p := &checker.Pull{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember()),
		Sequence: req.GetPullSequence(), Ahead: req.GetAhead()}
	end := one(t, checker.Op{Pull: p}, func(op *checker.Op, res *tapedeckv1.PullResponse) {
		op.Pull.Member, op.Pull.Generation = model.MemberID(res.GetMember()), model.Generation(res.GetGeneration())
		t.ranged(&op.Pull.Messages, res.GetRanges(), true)
		if ranges := res.GetRanges(); len(ranges) > 0 {
			op.Pull.Delivery = ranges[0].GetDelivery()
		}
		for _, s := range res.GetSkipped() {
			op.Pull.Skipped = append(op.Pull.Skipped, checker.Range{Partition: model.Partition(s.GetPartition()),
				From: model.Offset(s.GetFrom()), To: model.Offset(s.GetTo())})
		}
	})
	return func(answer any, err *model.Error) {
		if res, _ := answer.(*tapedeckv1.PullResponse); err == nil && res.GetDeclined() {
			err = model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 0, "declined")
		}
		end(answer, err)
	}
}
