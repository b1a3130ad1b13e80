package httpapi

import (
	"context"
	"io"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"
)

// callUnary runs a method on the request's own goroutine. Connect's in-process transport would return as soon as ctx
// ends, and leave the method running with a body and a share of the memory that the request has released.
func callUnary(ctx context.Context, server *connect.Server, spec connect.Spec, request, response proto.Message) error {
	stream := &unaryStream{request: request, response: response}
	return server.Call(ctx, spec.Procedure, &connect.CallInfo{Spec: spec}, stream)
}

// unaryStream gives a method one request, and takes its response.
type unaryStream struct {
	request  proto.Message // nil once it has been received
	response proto.Message
}

// Receive implements connect.ServerStream.
func (s *unaryStream) Receive(msg any) error {
	if s.request == nil {
		return io.EOF
	}
	proto.Merge(msg.(proto.Message), s.request)
	s.request = nil
	return nil
}

// SendHeaders implements connect.ServerStream.
func (*unaryStream) SendHeaders() error { return nil }

// Send implements connect.ServerStream.
func (s *unaryStream) Send(msg any) error {
	proto.Merge(s.response, msg.(proto.Message))
	return nil
}
