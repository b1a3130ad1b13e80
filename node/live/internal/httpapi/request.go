package httpapi

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// observe surrounds every client call: it counts, refuses while stopping, and
// words the size limit.
func (s *Server) observe(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) (err error) {
		began := time.Now()
		defer func() {
			s.metrics.Observe(spec.Procedure, err, time.Since(began))
			if err != nil {
				// The error's text can quote any part of the request, such as a secret in the wrong field.
				s.rpc.Log.Debug("call failed", "procedure", spec.Procedure, "code", connect.CodeOf(err).String())
				if info, ok := connect.CallInfoForServerContext(ctx); ok && info.Protocol == "connect" {
					setRetryAfter(info.ResponseHeader(), err)
				}
			}
		}()
		if s.engine.Stopping() {
			return s.rpc.WireError(engine.StoppingError())
		}
		adapted := s.adapted[spec.Procedure]
		if refusal := s.guard.CheckProcedure(ctx, spec.Procedure, adapted); refusal != nil {
			return s.rpc.WireError(refusal)
		}
		s.authorizeLarge(ctx, spec.Procedure)
		t := &taken{ServerStream: stream, ctx: ctx, server: s, procedure: spec.Procedure, adapted: adapted,
			charge: s.control.NewCharge(ctx), mustNotRunLate: mustNotRunLate(spec)}
		defer t.charge.Release()
		defer t.endTurn()
		if spec.StreamType == connect.StreamTypeUnary {
			return next(ctx, spec, t)
		}
		return s.whileAvailable(ctx, func(ctx context.Context) error { return next(ctx, spec, t) })
	}
}

// authorizeLarge keeps a caller without the procedure's permission from sending a large body.
func (s *Server) authorizeLarge(ctx context.Context, procedure string) {
	if s.guard.Enabled() {
		admission.AuthorizeLarge(ctx, func() *model.Error { return s.guard.CheckLargeRequest(ctx, procedure) })
	}
}

// taken holds a call's request to the limits and counts its bytes until the call ends.
type taken struct {
	connect.ServerStream
	ctx    context.Context
	server *Server
	charge admission.Charge

	procedure string
	adapted   bool // the method belongs to an Adapter

	mustNotRunLate bool

	endUnsized func() // set once a listing has its turn
}

func (t *taken) endTurn() {
	if t.endUnsized != nil {
		t.endUnsized()
	}
}

func methodOf(procedure string) string { return procedure[strings.LastIndexByte(procedure, '/')+1:] }

// isListing reports whether the size of a method's response depends on how much the cluster holds.
func isListing(method string) bool {
	return strings.HasPrefix(method, "List") || method == "GetCluster" || method == "GetGroup"
}

// Receive implements connect.ServerStream.
func (t *taken) Receive(msg any) error {
	if err := t.ServerStream.Receive(msg); err != nil {
		if refusal := t.server.control.Refusal(err); refusal != nil {
			return t.server.rpc.WireError(refusal)
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return t.server.late(err)
		}
		if connect.CodeOf(err) == connect.CodeResourceExhausted {
			return t.server.rpc.WireError(admission.RequestTooLong())
		}
		return err
	}
	m, ok := msg.(proto.Message)
	if !ok {
		return nil
	}
	size := proto.Size(m)
	if err := t.checkSize(t.ctx, m, size); err != nil {
		return t.server.rpc.WireError(err)
	}
	if err := admission.CheckTexts(m, size); err != nil {
		return t.server.rpc.WireError(err)
	}
	if err := t.charge.Add(size); err != nil {
		return t.server.rpc.WireError(err)
	}
	if isListing(methodOf(t.procedure)) {
		end, err := t.server.control.BeginUnsized(t.ctx, t.procedure)
		if err != nil {
			return t.server.rpc.WireError(err)
		}
		t.endUnsized = end
	}
	if t.mustNotRunLate {
		if err := t.server.checkAbandoned(t.ctx); err != nil {
			return t.server.rpc.WireError(err)
		}
	}
	return nil
}

// Send implements connect.ServerStream.
func (t *taken) Send(msg any) error {
	written, refusal := t.server.reserveResponse(t.ctx, t.procedure, proto.Size(msg.(proto.Message)))
	t.endTurn()
	if refusal != nil {
		return t.server.rpc.WireError(refusal)
	}
	defer written()
	return t.ServerStream.Send(msg)
}

// reserveResponse charges a response until it is written. It refuses only those of reads, which can be repeated.
func (s *Server) reserveResponse(ctx context.Context, procedure string, size int) (written func(), err *model.Error) {
	method := methodOf(procedure)
	reads := method == "Fetch" || method == "Tail" || strings.HasSuffix(method, "Pull") ||
		strings.HasPrefix(method, "Get") || strings.HasPrefix(method, "List")
	if reads {
		return s.control.ReserveResponse(ctx, size)
	}
	return s.control.ChargeResponse(ctx, size), nil
}

// late says that a body did not come in time.
func (s *Server) late(cause error) error {
	if s.engine.Stopping() {
		return s.rpc.WireError(engine.StoppingError())
	}
	return connect.Errorf(connect.CodeDeadlineExceeded,
		"the request body did not arrive within %v", admission.BodyTimeout).WithCause(cause)
}

// checkSize applies the size limit of a decoded request, which can depend on its topic.
func (t *taken) checkSize(ctx context.Context, request any, size int) *model.Error {
	limit := model.MaxRequestBytes
	if t.adapted {
		limit = model.MaxLargeRequestBytes // the gateway applies the topic's limit
	} else if r, ok := request.(interface{ GetTopic() string }); ok {
		// The local catalog may lag, so only a fresh read can refuse a request.
		for _, fresh := range [...]bool{false, true} {
			if size <= limit {
				break
			}
			result, err := t.server.guard.Ask(ctx, &call.Lookup{Topic: r.GetTopic(), Fresh: fresh}, 0)
			if err != nil && err.Code != model.NotFound {
				return err
			}
			if found, ok := result.(*call.LookupResult); ok {
				limit = model.RequestLimit(int(found.Topic.Settings.MaxMessageBytes))
			}
		}
	}
	if size > limit {
		return model.Invalid("request", "has %d bytes; at most %d are allowed: send it in parts", size, limit)
	}
	return nil
}
