package kafka

import (
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// Code is an error code of the Kafka protocol.
type Code int16

// The codes in use, with the names that Kafka gives them.
const (
	UnknownServerError                 Code = -1
	None                               Code = 0
	OffsetOutOfRange                   Code = 1
	CorruptMessage                     Code = 2
	UnknownTopicOrPartition            Code = 3
	LeaderNotAvailable                 Code = 5
	NotLeaderOrFollower                Code = 6
	RequestTimedOut                    Code = 7
	MessageTooLarge                    Code = 10
	OffsetMetadataTooLarge             Code = 12
	CoordinatorLoadInProgress          Code = 14
	CoordinatorNotAvailable            Code = 15
	InvalidTopic                       Code = 17
	NotEnoughReplicas                  Code = 19
	InvalidRequiredAcks                Code = 21
	IllegalGeneration                  Code = 22
	InconsistentGroupProtocol          Code = 23
	InvalidGroupID                     Code = 24
	UnknownMemberID                    Code = 25
	InvalidSessionTimeout              Code = 26
	RebalanceInProgress                Code = 27
	InvalidCommitOffsetSize            Code = 28
	TopicAuthorizationFailed           Code = 29
	GroupAuthorizationFailed           Code = 30
	ClusterAuthorizationFailed         Code = 31
	UnsupportedSASLMechanism           Code = 33
	IllegalSASLState                   Code = 34
	UnsupportedVersion                 Code = 35
	TopicAlreadyExists                 Code = 36
	InvalidPartitions                  Code = 37
	InvalidReplicationFactor           Code = 38
	InvalidReplicaAssignment           Code = 39
	InvalidConfig                      Code = 40
	InvalidRequest                     Code = 42
	UnsupportedForMessageFormat        Code = 43
	PolicyViolation                    Code = 44
	OutOfOrderSequenceNumber           Code = 45
	InvalidProducerEpoch               Code = 47
	InvalidProducerIDMapping           Code = 49
	TransactionalIDAuthorizationFailed Code = 53
	SecurityDisabled                   Code = 54
	KafkaStorageError                  Code = 56
	SASLAuthenticationFailed           Code = 58
	NonEmptyGroup                      Code = 68
	GroupIDNotFound                    Code = 69
	FetchSessionIDNotFound             Code = 70
	InvalidFetchSessionEpoch           Code = 71
	FencedLeaderEpoch                  Code = 74
	UnknownLeaderEpoch                 Code = 75
	UnsupportedCompressionType         Code = 76
	MemberIDRequired                   Code = 79
	GroupMaxSizeReached                Code = 81
	FencedInstanceID                   Code = 82
	GroupSubscribedToTopic             Code = 86
	InvalidRecord                      Code = 87
	UnknownTopicID                     Code = 100
	FetchSessionTopicIDError           Code = 106
	FencedMemberEpoch                  Code = 110
	UnreleasedInstanceID               Code = 111
	UnsupportedAssignor                Code = 112
	StaleMemberEpoch                   Code = 113
	MismatchedEndpointType             Code = 114
	UnsupportedEndpointType            Code = 115
	InvalidRecordState                 Code = 121
	ShareSessionNotFound               Code = 122
	InvalidShareSessionEpoch           Code = 123
	InvalidRegularExpression           Code = 128
	RebootstrapRequired                Code = 129
	ShareSessionLimitReached           Code = 133
)

// Error is a code with its explanation, which newer protocol versions pass to the client.
type Error struct {
	Code    Code
	Message string
}

// Error implements error.
func (e *Error) Error() string { return e.Message }

// ProduceCode returns the code for a failed publish. oldest is Batch.Oldest.
func ProduceCode(err *model.Error, oldest bool) Code {
	switch err.Reason {
	case model.ReasonUnknownOutcome, model.ReasonThrottled:
		return RequestTimedOut
	case model.ReasonSequenceTooOld:
		// Clients take DUPLICATE_SEQUENCE_NUMBER for success, and send the batch again under a new epoch
		// after OUT_OF_ORDER_SEQUENCE_NUMBER. Neither is safe, because the batch may or may not be stored.
		return RequestTimedOut
	case model.ReasonSequenceGap, model.ReasonSequenceUnknown:
		// The missing batch may still be stored. After OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka would send it
		// again under a new epoch, and UNKNOWN_PRODUCER_ID on a retry is fatal to it. With this code, every client
		// goes back to its oldest batch and keeps its epoch.
		if !oldest {
			return NotEnoughReplicas
		}
		return OutOfOrderSequenceNumber
	case model.ReasonFenced:
		return InvalidProducerEpoch
	case model.ReasonDiskFull:
		return KafkaStorageError
	case model.ReasonNoLeader, model.ReasonNotLeader, model.ReasonStaleMap, model.ReasonRestoring:
		return NotLeaderOrFollower
	}
	switch err.Code {
	case model.NotFound, model.FailedPrecondition: // the latter: a deleted topic that still has subscriptions
		return UnknownTopicOrPartition
	case model.PermissionDenied:
		return TopicAuthorizationFailed
	case model.InvalidArgument:
		return invalidProduce(err.Field)
	}
	return RequestTimedOut
}

func invalidProduce(field string) Code {
	switch {
	case field == "topic":
		return InvalidTopic
	case field == "partition":
		return UnknownTopicOrPartition
	case field == "producer.id":
		return InvalidProducerIDMapping
	case field == "producer.sequence": // it overlaps a stored batch
		return OutOfOrderSequenceNumber
	case strings.HasPrefix(field, "batch"): // the listener's batches are well formed
		return MessageTooLarge
	}
	return InvalidRecord
}

// ReadCode returns the code for a failed fetch or offset lookup. Java's consumer throws on
// most other retriable codes, such as REQUEST_TIMED_OUT.
func ReadCode(err *model.Error) Code {
	switch {
	case err.Reason == model.ReasonOffsetTooOld, err.Reason == model.ReasonOffsetTooNew:
		return OffsetOutOfRange
	case err.Reason == model.ReasonObjectStore:
		return KafkaStorageError
	case err.Reason == model.ReasonObjectLost, err.Code == model.DataLoss:
		return CorruptMessage
	case err.Code == model.NotFound, err.Code == model.InvalidArgument:
		return UnknownTopicOrPartition
	case err.Code == model.PermissionDenied:
		return TopicAuthorizationFailed
	}
	return NotLeaderOrFollower
}

// AdminCode returns the code for a failed lookup or change of a topic.
func AdminCode(err *model.Error) Code {
	if err.Retryable() || err.Reason == model.ReasonRestoring {
		return RequestTimedOut
	}
	switch err.Code {
	case model.NotFound:
		return UnknownTopicOrPartition
	case model.AlreadyExists:
		return TopicAlreadyExists
	case model.PermissionDenied:
		return TopicAuthorizationFailed
	case model.FailedPrecondition, model.ResourceExhausted:
		return PolicyViolation
	case model.OutOfRange:
		return OffsetOutOfRange
	case model.InvalidArgument:
		switch err.Field {
		case "name", "topic":
			return InvalidTopic
		case "partition":
			return UnknownTopicOrPartition
		case "partitions":
			return InvalidPartitions
		case "replicas":
			return InvalidReplicationFactor
		}
		return InvalidConfig
	}
	return RequestTimedOut
}
