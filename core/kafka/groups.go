package kafka

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// GroupCode returns the code for the outcome of a request about a consumer group. err may be nil.
// Every transient failure is COORDINATOR_NOT_AVAILABLE, which all clients retry and which, as in
// Kafka, leaves the outcome open.
func GroupCode(err *model.Error) Code {
	if err == nil {
		return None
	}
	switch err.Reason {
	case call.ReasonUnknownMember:
		return UnknownMemberID
	case call.ReasonIllegalGeneration:
		return IllegalGeneration
	case call.ReasonRebalancing:
		return RebalanceInProgress
	case call.ReasonFencedInstance:
		return FencedInstanceID
	case call.ReasonFencedEpoch:
		return FencedMemberEpoch
	case call.ReasonStaleEpoch:
		return StaleMemberEpoch
	case call.ReasonUnreleasedInstance:
		return UnreleasedInstanceID
	case call.ReasonInconsistentProtocol:
		return InconsistentGroupProtocol
	case call.ReasonGroupInUse:
		return NonEmptyGroup
	case call.ReasonGroupFull:
		return GroupMaxSizeReached
	case model.ReasonUnknownOutcome:
		return CoordinatorNotAvailable
	}
	switch {
	case err.Code == model.NotFound:
		return GroupIDNotFound
	case err.Code == model.PermissionDenied && err.Field == "group":
		return GroupAuthorizationFailed
	case err.Code == model.PermissionDenied:
		return TopicAuthorizationFailed
	case err.Code == model.InvalidArgument:
		return invalidGroupRequest(err.Field)
	}
	return CoordinatorNotAvailable
}

// JoinCode returns the code for a failed join. unconfirmedID says that the listener obtained the member's ID
// during this request, and that no coordinator has accepted it yet.
func JoinCode(err *model.Error, unconfirmedID bool) Code {
	code := GroupCode(err)
	// A new coordinator does not know the IDs that its predecessor allocated, so it takes a restarted static
	// member for the one that was replaced. That code is fatal; the client's retry gets a new ID.
	if code == FencedInstanceID && unconfirmedID {
		return CoordinatorNotAvailable
	}
	return code
}

func invalidGroupRequest(field string) Code {
	switch field {
	case "group":
		return InvalidGroupID
	case "session_timeout":
		return InvalidSessionTimeout
	case "protocols":
		return InconsistentGroupProtocol
	case "assignor":
		return UnsupportedAssignor
	case "pattern":
		return InvalidRegularExpression
	}
	return InvalidRequest
}

// CommitCode returns the code for one offset of a commit. err is the failure of the whole
// request, and offsetErr the reason why this offset was left out. Both may be nil.
func CommitCode(err, offsetErr *model.Error) Code {
	switch {
	case err == nil && offsetErr == nil:
		return None
	case err == nil && offsetErr.Field == "metadata":
		return OffsetMetadataTooLarge
	case err == nil:
		return UnknownTopicOrPartition
	case err.Reason == call.ReasonGroupFull, err.Field == "request":
		return InvalidCommitOffsetSize
	case err.Reason == call.ReasonGroupInUse:
		return GroupSubscribedToTopic
	}
	return GroupCode(err)
}
