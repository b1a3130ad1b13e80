package kafka

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// nativeErrors has a row for every code, and for every reason with each code that it occurs with.
var nativeErrors = []struct {
	code                 model.Code
	reason               model.Reason
	field                string
	produce, read, admin Code
}{
	{model.Canceled, "", "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.Unknown, "", "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.DeadlineExceeded, "", "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.Aborted, "", "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.Unimplemented, "", "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.Internal, "", "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.Unavailable, "", "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.Unauthenticated, "", "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.DataLoss, "", "", RequestTimedOut, CorruptMessage, RequestTimedOut},
	{model.NotFound, "", "", UnknownTopicOrPartition, UnknownTopicOrPartition, UnknownTopicOrPartition},
	{model.AlreadyExists, "", "", RequestTimedOut, NotLeaderOrFollower, TopicAlreadyExists},
	{model.PermissionDenied, "", "", TopicAuthorizationFailed, TopicAuthorizationFailed, TopicAuthorizationFailed},
	{model.ResourceExhausted, "", "", RequestTimedOut, NotLeaderOrFollower, PolicyViolation},
	{model.FailedPrecondition, "", "", UnknownTopicOrPartition, NotLeaderOrFollower, PolicyViolation},
	{model.InvalidArgument, "", "topic", InvalidTopic, UnknownTopicOrPartition, InvalidTopic},
	{model.InvalidArgument, "", "partition", UnknownTopicOrPartition, UnknownTopicOrPartition, UnknownTopicOrPartition},
	{model.InvalidArgument, "", "partitions", InvalidRecord, UnknownTopicOrPartition, InvalidPartitions},
	{model.InvalidArgument, "", "replicas", InvalidRecord, UnknownTopicOrPartition, InvalidReplicationFactor},
	{model.InvalidArgument, "", "producer.id", InvalidProducerIDMapping, UnknownTopicOrPartition, InvalidConfig},
	{model.InvalidArgument, "", "producer.sequence", OutOfOrderSequenceNumber, UnknownTopicOrPartition, InvalidConfig},
	{model.InvalidArgument, "", "batch.messages[0]", MessageTooLarge, UnknownTopicOrPartition, InvalidConfig},

	{model.Unavailable, model.ReasonUnknownOutcome, "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.DeadlineExceeded, model.ReasonUnknownOutcome, "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.ResourceExhausted, model.ReasonThrottled, "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.ResourceExhausted, model.ReasonDiskFull, "", KafkaStorageError, NotLeaderOrFollower, RequestTimedOut},
	{model.Unavailable, model.ReasonNoLeader, "", NotLeaderOrFollower, NotLeaderOrFollower, RequestTimedOut},
	{model.Unavailable, model.ReasonStaleMap, "", NotLeaderOrFollower, NotLeaderOrFollower, RequestTimedOut},
	{model.FailedPrecondition, model.ReasonNotLeader, "", NotLeaderOrFollower, NotLeaderOrFollower, RequestTimedOut},
	{model.Unavailable, model.ReasonRestoring, "", NotLeaderOrFollower, NotLeaderOrFollower, RequestTimedOut},
	{model.Unavailable, model.ReasonThrottled, "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.Aborted, model.ReasonStreamEnded, "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.Unavailable, model.ReasonStreamEnded, "", RequestTimedOut, NotLeaderOrFollower, RequestTimedOut},
	{model.Unavailable, model.ReasonObjectStore, "", RequestTimedOut, KafkaStorageError, RequestTimedOut},
	{model.DataLoss, model.ReasonObjectLost, "", RequestTimedOut, CorruptMessage, RequestTimedOut},
	{model.OutOfRange, model.ReasonOffsetTooOld, "", RequestTimedOut, OffsetOutOfRange, OffsetOutOfRange},
	{model.OutOfRange, model.ReasonOffsetTooNew, "", RequestTimedOut, OffsetOutOfRange, OffsetOutOfRange},
	{model.FailedPrecondition, model.ReasonSequenceGap, "", NotEnoughReplicas, NotLeaderOrFollower, PolicyViolation},
	{model.FailedPrecondition, model.ReasonSequenceTooOld, "", RequestTimedOut, NotLeaderOrFollower, PolicyViolation},
	{model.FailedPrecondition, model.ReasonSequenceUnknown, "", NotEnoughReplicas, NotLeaderOrFollower, PolicyViolation},
	{model.FailedPrecondition, model.ReasonFenced, "", InvalidProducerEpoch, NotLeaderOrFollower, PolicyViolation},
	{model.FailedPrecondition, model.ReasonLeaseEnded, "",
		UnknownTopicOrPartition, NotLeaderOrFollower, PolicyViolation},
}

// groupErrors has the errors that only requests about consumer groups get.
var groupErrors = []struct {
	code          model.Code
	reason        model.Reason
	field         string
	group, commit Code
}{
	{model.FailedPrecondition, call.ReasonUnknownMember, "", UnknownMemberID, UnknownMemberID},
	{model.FailedPrecondition, call.ReasonIllegalGeneration, "", IllegalGeneration, IllegalGeneration},
	{model.FailedPrecondition, call.ReasonRebalancing, "", RebalanceInProgress, RebalanceInProgress},
	{model.FailedPrecondition, call.ReasonFencedInstance, "", FencedInstanceID, FencedInstanceID},
	{model.FailedPrecondition, call.ReasonInconsistentProtocol, "", InconsistentGroupProtocol, InconsistentGroupProtocol},
	{model.FailedPrecondition, call.ReasonGroupInUse, "", NonEmptyGroup, GroupSubscribedToTopic},
	{model.FailedPrecondition, call.ReasonGroupFull, "", GroupMaxSizeReached, InvalidCommitOffsetSize},
	{model.FailedPrecondition, call.ReasonFencedEpoch, "", FencedMemberEpoch, FencedMemberEpoch},
	{model.FailedPrecondition, call.ReasonStaleEpoch, "", StaleMemberEpoch, StaleMemberEpoch},
	{model.FailedPrecondition, call.ReasonUnreleasedInstance, "", UnreleasedInstanceID, UnreleasedInstanceID},
	{model.NotFound, call.ReasonUnbound, "", GroupIDNotFound, GroupIDNotFound},
	{model.Unavailable, call.ReasonGroupChanged, "", CoordinatorNotAvailable, CoordinatorNotAvailable},
	{model.InvalidArgument, "", "assignor", UnsupportedAssignor, UnsupportedAssignor},
	{model.InvalidArgument, "", "pattern", InvalidRegularExpression, InvalidRegularExpression},
	{model.NotFound, "", "", GroupIDNotFound, GroupIDNotFound},
	{model.PermissionDenied, "", "group", GroupAuthorizationFailed, GroupAuthorizationFailed},
	{model.PermissionDenied, "", "", TopicAuthorizationFailed, TopicAuthorizationFailed},
	{model.InvalidArgument, "", "group", InvalidGroupID, InvalidGroupID},
	{model.InvalidArgument, "", "session_timeout", InvalidSessionTimeout, InvalidSessionTimeout},
	{model.InvalidArgument, "", "protocols", InconsistentGroupProtocol, InconsistentGroupProtocol},
	{model.InvalidArgument, "", "request", InvalidRequest, InvalidCommitOffsetSize},
}

// unreachableReasons never reach the listener: the first is for HTTP requests, and gateways handle the others.
var unreachableReasons = []model.Reason{model.ReasonWrongCluster, call.ReasonCheckEnd, call.ReasonGrantAnew,
	call.ReasonDecompress}

func TestErrorTable(t *testing.T) {
	var codes []model.Code
	reasons := slices.Clone(unreachableReasons)
	for _, row := range nativeErrors {
		err := &model.Error{Code: row.code, Reason: row.reason, Field: row.field}
		got := [...]Code{ProduceCode(err, false), ReadCode(err), AdminCode(err)}
		if want := [...]Code{row.produce, row.read, row.admin}; got != want {
			t.Errorf("%+v: got %v, want %v", row, got, want)
		}
		codes, reasons = append(codes, row.code), append(reasons, row.reason)
	}
	for _, row := range groupErrors {
		err := &model.Error{Code: row.code, Reason: row.reason, Field: row.field}
		if got := [...]Code{GroupCode(err), CommitCode(err, nil)}; got != [...]Code{row.group, row.commit} {
			t.Errorf("%+v: got %v", row, got)
		}
		reasons = append(reasons, row.reason)
	}
	for code := model.Canceled; code <= model.Unauthenticated; code++ {
		if !slices.Contains(codes, code) {
			t.Errorf("code %d has no row", code)
		}
	}
	for _, reason := range allReasons(t) {
		if !slices.Contains(reasons, reason) {
			t.Errorf("reason %s has no row", reason)
		}
	}
}

// allReasons returns the reasons that the packages model and call declare.
func allReasons(t *testing.T) (reasons []model.Reason) {
	declaration := regexp.MustCompile(`Reason = "(\w+)"`)
	for _, pattern := range []string{"../model/*.go", "../call/*.go"} {
		files, _ := filepath.Glob(pattern)
		before := len(reasons)
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range declaration.FindAllSubmatch(source, -1) {
				reasons = append(reasons, model.Reason(match[1]))
			}
		}
		if len(reasons) == before {
			t.Fatalf("found no reasons in %s", pattern)
		}
	}
	return reasons
}

func TestUnknownOutcomeIsNeverADefiniteFailure(t *testing.T) {
	errs := []*model.Error{}
	for _, row := range nativeErrors {
		errs = append(errs, &model.Error{Code: row.code, Reason: row.reason},
			&model.Error{Code: row.code, Reason: model.ReasonUnknownOutcome})
	}
	for _, err := range errs {
		if outcome, _ := checker.OutcomeOf(err); outcome != checker.OutcomeUnknown {
			continue
		}
		for _, got := range []Code{ProduceCode(err, false), ProduceCode(err, true), AdminCode(err)} {
			if got != RequestTimedOut {
				t.Errorf("%+v: got code %d", *err, got)
			}
		}
	}
}
