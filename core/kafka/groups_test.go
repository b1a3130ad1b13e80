package kafka

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// Clients reset their position after "no offset", and give up their partitions after most other codes.
func TestTransientGroupErrorsAreRetried(t *testing.T) {
	for _, row := range nativeErrors {
		for _, reason := range []model.Reason{row.reason, model.ReasonUnknownOutcome} {
			err := &model.Error{Code: row.code, Reason: reason}
			definite := reason == "" &&
				(row.code == model.NotFound || row.code == model.PermissionDenied || row.code == model.InvalidArgument)
			for _, got := range []Code{GroupCode(err), CommitCode(err, nil)} {
				if got == None || (got != CoordinatorNotAvailable) != definite {
					t.Errorf("%+v: got code %d", *err, got)
				}
			}
		}
	}
}
