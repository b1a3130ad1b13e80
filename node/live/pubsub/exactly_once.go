package pubsub

import (
	"context"
	"errors"
	"maps"
	"slices"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/genproto/googleapis/rpc/errdetails"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/node/live"
)

// With exactly-once delivery, a failed Acknowledge or ModifyAckDeadline has an ErrorInfo whose metadata maps ack IDs
// to these values. Google's libraries repeat an ID whose value starts with TRANSIENT_. They disagree about an ID that
// is missing: Java's takes it as confirmed if any other key is there, and the rest go by the status code. So an error
// lists every ID. It calls the successful ones transient, and their retry confirms them.
const (
	invalidAckID   = "PERMANENT_FAILURE_INVALID_ACK_ID"
	unorderedAckID = "TRANSIENT_FAILURE_UNORDERED_ACK_ID"
	retryAckID     = "TRANSIENT_FAILURE_OTHER"

	ackFailureReason = "EXACTLY_ONCE_ACKID_FAILURE"
	ackFailureDomain = "pubsub.googleapis.com"

	// maxListBytes keeps an error below gRPC's default limit of 8 KiB for metadata, after base64. Python's library
	// has that limit with PUBSUB_EMULATOR_HOST, and takes a larger error as a success.
	maxListBytes = 5000
	entryBytes   = 6 // protobuf's framing of a map entry
)

// refusals has the ack IDs for which a request is not confirmed.
type refusals map[string]call.Refusal

// noteRefusals translates the result of a group's call.
func (g *leaseGroup) noteRefusals(result *call.AckCallResult, allOutdated bool) {
	refused := map[ackID]call.Refusal{}
	for _, r := range result.Refused {
		refused[ackID{PartitionOffset: r.PartitionOffset, delivery: r.Delivery}] = r.Why
	}
	// Only an ack fails for a whole partition. The error of other calls is that of the first refused message.
	failed := map[model.Partition]bool{}
	for _, r := range result.Results {
		failed[r.Partition] = r.Err != nil && g.seconds == acknowledged
	}
	g.refused = refusals{}
	for i, text := range g.ids {
		if why, ok := refused[ackID{PartitionOffset: g.offsets[i], delivery: g.deliveries[i]}]; ok {
			g.refused[text] = why
		} else if allOutdated || failed[g.offsets[i].Partition] {
			g.refused[text] = call.RefusedEnded
		}
	}
}

func (c *leaseChanges) refusals() refusals {
	all := refusals{}
	for _, text := range c.malformed {
		all[text] = call.RefusedEnded
	}
	for _, group := range c.groups {
		maps.Copy(all, group.refused)
	}
	return all
}

// toError returns the error of a unary request for the given IDs, or nil if all are confirmed.
func (r refusals) toError(ctx context.Context, ids []string) error {
	if len(r) == 0 {
		return nil
	}
	var invalid, others []string
	code, message := connect.CodeAborted, "some acks have reached a limit; acknowledge earlier messages and retry"
	for _, id := range ids {
		if r[id] == call.RefusedEnded {
			invalid = append(invalid, id)
			continue
		}
		others = append(others, id)
		if r[id] == call.RefusedUnordered {
			code = connect.CodeFailedPrecondition
			message = "some acks are out of order; acknowledge the earlier messages of their ordering keys and retry"
		}
	}
	if len(invalid) > 0 {
		code, message = connect.CodeInvalidArgument, "some ack IDs have expired or are malformed"
	}
	listed := slices.Concat(others, invalid)
	if fitting := r.countFitting(listed); fitting < len(listed) && library(clientinfo.Of(ctx).Version).judgesByCode() {
		// The code must be right for all IDs that are left out.
		if fitting < len(others) {
			code, listed = connect.CodeAborted, slices.Concat(invalid, others)
		}
		listed = listed[:r.countFitting(listed)]
	}
	info := &errdetails.ErrorInfo{Reason: ackFailureReason, Domain: ackFailureDomain, Metadata: map[string]string{}}
	for _, id := range listed {
		info.Metadata[id] = r.describe(id)
	}
	return errorWithInfo(code, message, info)
}

func (r refusals) describe(id string) string {
	switch r[id] {
	case call.RefusedEnded:
		return invalidAckID
	case call.RefusedUnordered:
		return unorderedAckID
	default:
		return retryAckID
	}
}

// countFitting returns how many of the first IDs fit into maxListBytes.
func (r refusals) countFitting(ids []string) int {
	size := 0
	for i, id := range ids {
		size += len(id) + len(r.describe(id)) + entryBytes
		if size > maxListBytes {
			return i
		}
	}
	return len(ids)
}

// failAll converts an error that concerns all IDs of a request. It leaves out the native metadata, because of which
// Java's library would take them as confirmed.
func (s *server) failAll(err error) error {
	failure, isNative := errors.AsType[*model.Error](err)
	converted, ok := errors.AsType[*connect.Error](s.rpcError(err))
	if !isNative || !ok {
		return err
	}
	info := &errdetails.ErrorInfo{Reason: string(failure.Reason), Domain: live.ErrorDomain}
	return errorWithInfo(converted.Code(), converted.Message(), info)
}

func errorWithInfo(code connect.Code, message string, info *errdetails.ErrorInfo) error {
	detail, err := connectproto.NewErrorDetail(info)
	if err != nil {
		return err
	}
	return connect.NewError(code, message).WithDetail(detail)
}

// confirmAcks returns the confirmation of the acks in a stream's request, or nil if it has none.
func (r refusals) confirmAcks(ids []string) *pubsubpb.StreamingPullResponse_AcknowledgeConfirmation {
	if len(ids) == 0 {
		return nil
	}
	by := r.group(ids)
	return &pubsubpb.StreamingPullResponse_AcknowledgeConfirmation{AckIds: by[0], InvalidAckIds: by[call.RefusedEnded],
		UnorderedAckIds: by[call.RefusedUnordered], TemporaryFailedAckIds: by[call.RefusedThrottled]}
}

// confirmDeadlines is confirmAcks for nacks and extensions.
func (r refusals) confirmDeadlines(ids []string) *pubsubpb.StreamingPullResponse_ModifyAckDeadlineConfirmation {
	if len(ids) == 0 {
		return nil
	}
	by := r.group(ids)
	return &pubsubpb.StreamingPullResponse_ModifyAckDeadlineConfirmation{AckIds: by[0],
		InvalidAckIds: by[call.RefusedEnded]}
}

// group sorts IDs by their refusal, which is 0 for those that are confirmed.
func (r refusals) group(ids []string) map[call.Refusal][]string {
	by := map[call.Refusal][]string{}
	for _, id := range ids {
		by[r[id]] = append(by[r[id]], id)
	}
	return by
}
