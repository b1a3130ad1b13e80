package world

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// reasonCodes is the table of docs/reference/errors.md.
var reasonCodes = map[model.Reason][]model.Code{
	"THROTTLED":                {model.ResourceExhausted},
	"DISK_FULL":                {model.ResourceExhausted},
	"NO_LEADER":                {model.Unavailable},
	"NOT_LEADER":               {model.FailedPrecondition},
	"STALE_MAP":                {model.Unavailable},
	"UNKNOWN_OUTCOME":          {model.DeadlineExceeded, model.Unavailable},
	"FENCED":                   {model.FailedPrecondition},
	"LEASE_ENDED":              {model.FailedPrecondition},
	"SEQUENCE_GAP":             {model.FailedPrecondition},
	"SEQUENCE_TOO_OLD":         {model.FailedPrecondition},
	"SEQUENCE_UNKNOWN":         {model.FailedPrecondition},
	"OFFSET_TOO_OLD":           {model.OutOfRange},
	"OFFSET_TOO_NEW":           {model.OutOfRange},
	"OBJECT_STORE_UNAVAILABLE": {model.Unavailable},
	"OBJECT_LOST":              {model.DataLoss},
	"RESTORING":                {model.Unavailable},
	"STREAM_ENDED":             {model.Aborted},
}

// CheckError checks that an error has the code and details that clients rely on.
func (w *World) CheckError(q call.Client, err *model.Error) {
	if err == nil {
		return
	}
	var problem string
	switch codes, known := reasonCodes[err.Reason]; {
	case known && !slices.Contains(codes, err.Code):
		problem = "the wrong code for its reason"
	case known && err.Code == model.ResourceExhausted && err.RetryAfter <= 0:
		problem = "no retry delay"
	case err.Code == model.InvalidArgument && err.Field == "":
		problem = "no field"
	case err.Message == "":
		problem = "no message"
	default:
		return
	}
	w.Violate("errors as documented", "the error of %T has %s: %v", q, problem, err)
}
