package pubsub

import (
	"context"
	"errors"

	"github.com/tapedeck/tapedeck/core/model"
)

// noteRefusal records the error of a pull or a stream, which may be nil, if repeating the request cannot succeed.
func (s *server) noteRefusal(ctx context.Context, subscription string, err error) {
	failure, ok := errors.AsType[*model.Error](err)
	if !ok || failure.Retryable() {
		return
	}
	switch failure.Code {
	case model.NotFound, model.PermissionDenied, model.InvalidArgument, model.FailedPrecondition, model.Unimplemented,
		model.ResourceExhausted, model.DataLoss:
		s.backend.RecordRefusal(ctx, subscription, failure)
	default: // the client has left, or logs in again
	}
}
