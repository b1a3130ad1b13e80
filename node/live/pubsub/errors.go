package pubsub

import (
	"errors"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
)

// unimplemented refuses a field, value or method by name.
func unimplemented(name string) error {
	return model.Errorf(model.Unimplemented, "%s is not supported by Tapedeck", name)
}

// rpcError converts a handler's error. Transient errors become Unavailable, the only code that
// Google's clients retry for every method.
func (s *server) rpcError(err error) error {
	if e, ok := errors.AsType[*connect.Error](err); ok && e.Code() == connect.CodeResourceExhausted {
		err = model.Reasoned(model.Unavailable, model.ReasonThrottled, 0, "%s", e.Message()) // a memory budget is full
	}
	failure, ok := errors.AsType[*model.Error](err)
	if !ok {
		return err
	}
	converted := *failure
	if failure.Retryable() {
		converted.Code = model.Unavailable
	}
	return s.backend.RPCError(&converted)
}
