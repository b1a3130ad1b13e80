package consumergroup

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Limits of requests.
const (
	minSessionTimeout   = time.Second
	maxSessionTimeout   = 30 * time.Minute
	maxRebalanceTimeout = 25 * 24 * time.Hour // covers the protocol's 31 bits of milliseconds
	maxProtocols        = 64
	maxIDBytes          = 1024 // of a client, host, instance or protocol name
	maxRequestBytes     = 1 << 20
	maxMetadataBytes    = 4096 // of an offset
)

// Validate checks a request without regard to any state.
func Validate(req call.Request) *model.Error {
	if _, lists := req.(*call.ListGroups); lists {
		return nil
	}
	name, sender := target(req)
	// A member ID is a client or instance ID with a suffix, so it can exceed maxIDBytes.
	if sender != nil && (len(sender.Member) > 2*maxIDBytes || len(sender.Instance) > maxIDBytes) {
		return model.Invalid("member", "must have an ID of at most %d bytes", maxIDBytes)
	}
	err := model.ValidateGroupName("group", name)
	size := 0
	switch req := req.(type) {
	case *call.JoinGroup:
		err = cmp.Or(err, validateJoin(req))
		size = namedSize(req.Protocols)
	case *call.ConsumerHeartbeat:
		err = cmp.Or(err, validateHeartbeat(req))
		for _, topic := range req.Topics {
			size += topicBytes + len(topic)
		}
		size += 4 * len(req.Owned) // as in Kafka's encoding
	case *call.SyncGroup:
		size = namedSize(req.Assignments)
	case *call.CommitOffsets:
		for _, o := range req.Offsets {
			size += 16 + len(o.Topic) + len(o.Metadata)
		}
	}
	if err == nil && size > maxRequestBytes {
		return model.Invalid("request", "has %d bytes; at most %d are allowed", size, maxRequestBytes)
	}
	return err
}

func validateJoin(req *call.JoinGroup) *model.Error {
	badName := func(p call.NamedBytes) bool { return p.Name == "" || len(p.Name) > maxIDBytes }
	switch {
	case req.SessionTimeout < minSessionTimeout || req.SessionTimeout > maxSessionTimeout:
		return model.Invalid("session_timeout", "must be from %v to %v", minSessionTimeout, maxSessionTimeout)
	case req.RebalanceTimeout <= 0 || req.RebalanceTimeout > maxRebalanceTimeout:
		return model.Invalid("rebalance_timeout", "must be positive and at most %v", maxRebalanceTimeout)
	case max(len(req.ClientID), len(req.Host), len(req.ProtocolType)) > maxIDBytes:
		return model.Invalid("client_id", "and the protocol type must have at most %d bytes", maxIDBytes)
	case req.ProtocolType == "" || len(req.Protocols) == 0 || len(req.Protocols) > maxProtocols ||
		slices.ContainsFunc(req.Protocols, badName):
		return model.Invalid("protocols", "must have a type and 1 to %d names", maxProtocols)
	}
	return nil
}

func validateHeartbeat(req *call.ConsumerHeartbeat) *model.Error {
	joins := req.Generation == call.JoinEpoch
	switch {
	case req.Member == "":
		return model.Invalid("member", "must have an ID")
	case req.Generation < call.StaticLeaveEpoch, req.Generation == call.StaticLeaveEpoch && req.Instance == "":
		return model.Invalid("member_epoch", "must be at least -1, or -2 with an instance ID")
	case req.SessionTimeout < minSessionTimeout || req.SessionTimeout > maxSessionTimeout:
		return model.Invalid("session_timeout", "must be from %v to %v", minSessionTimeout, maxSessionTimeout)
	case req.Share:
		return validateShareHeartbeat(req)
	case req.RebalanceTimeout < 0 || req.RebalanceTimeout > maxRebalanceTimeout || joins && req.RebalanceTimeout == 0:
		return model.Invalid("rebalance_timeout", "must be positive and at most %v", maxRebalanceTimeout)
	case joins && (!req.HasOwned || len(req.Owned) > 0):
		return model.Invalid("topic_partitions", "must be an empty list in a join")
	case joins && !req.HasTopics && !req.HasPattern:
		return model.Invalid("subscription", "must have topics or a regular expression in a join")
	case max(len(req.ClientID), len(req.Host), len(req.Rack)) > maxIDBytes:
		return model.Invalid("client_id", "and the rack must have at most %d bytes", maxIDBytes)
	case req.Assignor != "" && assignorNamed(req.Assignor) == nil:
		return model.Invalid("assignor", "must be %s or %s", assignmentUniform, assignmentRange)
	}
	if err := checkPattern(req.Pattern); err != nil {
		return model.Invalid("pattern", "is not a usable regular expression: %.300s", err.Error())
	}
	return nil
}

func validateShareHeartbeat(req *call.ConsumerHeartbeat) *model.Error {
	switch {
	case req.Instance != "" || req.Assignor != "" || req.HasPattern || len(req.Owned) > 0 || req.RebalanceTimeout != 0:
		return model.Invalid("share", "allows only a list of topics")
	case req.Generation == call.JoinEpoch && (!req.HasTopics || len(req.Topics) == 0):
		return model.Invalid("subscription", "must have topics in a join")
	case max(len(req.ClientID), len(req.Host), len(req.Rack)) > maxIDBytes:
		return model.Invalid("client_id", "and the rack must have at most %d bytes", maxIDBytes)
	}
	return nil
}

// ValidateOffset checks one offset of a commit. The others are stored even if it is invalid.
func ValidateOffset(o *call.GroupOffset) *model.Error {
	if len(o.Metadata) > maxMetadataBytes {
		return model.Invalid("metadata", "has %d bytes; at most %d are allowed", len(o.Metadata), maxMetadataBytes)
	}
	return nil
}
