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

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/internal/testkit/callhistory"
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
func (r *recorder) attach(cfg *client.Config) { clientinfo.WrapTransports(cfg, r.newClient()) }

// newClient returns the wrapper for the transports of one more client.
func (r *recorder) newClient() clientinfo.TransportWrapper {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clients++
	id := r.clients
	return func(next connect.Transport) connect.Transport { return &tap{r: r, id: id, next: next} }
}

// elapsed is the history's clock.
func (r *recorder) elapsed() checker.Moment { return checker.Moment(time.Since(r.began)) }

// invoke records a call that begins now, and returns the function that records its outcome.
func (r *recorder) invoke(client checker.ClientID, request call.Client) callhistory.Respond {
	r.mu.Lock()
	defer r.mu.Unlock()
	calls := &callhistory.Recorder{History: &r.history, Cluster: recordedCluster{r}}
	first := len(r.history.Ops)
	respond := calls.Invoke(client, request, partitions)
	end := len(r.history.Ops)
	return func(result call.ClientResult, e *model.Error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		respond(result, e)
		for _, op := range r.history.Ops[first:end] {
			if op.Reason != "" {
				r.reasons[op.Reason]++
			}
		}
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
	e, isFromNode := errtext.FromServer(err)
	if !isFromNode {
		return &model.Error{Code: model.Unknown}
	}
	f := &model.Error{Code: model.Code(e.Code()), Message: e.Message()}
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
	f := &model.Error{Code: model.Code(s.GetCode()), Message: s.GetMessage()}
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
func (t *tap) note(message any) ending {
	request, err := requestOf(message)
	if err != nil {
		t.r.complain("cannot record a %T: %v", message, err)
	}
	if request == nil {
		return nil
	}
	respond := t.r.invoke(t.id, request)
	return func(answer any, e *model.Error) {
		if e != nil {
			respond(nil, e)
			return
		}
		result, err := resultOf(request, answer)
		if err != nil {
			t.r.complain("cannot record a %T: %v", answer, err)
			e = &model.Error{Code: model.Unknown}
		}
		respond(result, e)
	}
}

func payloadID(payload []byte) uint64 { return callhistory.PayloadID(payload) }
