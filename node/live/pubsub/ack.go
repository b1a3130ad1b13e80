package pubsub

import (
	"cmp"
	"context"
	"errors"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxLeaseSeconds = 600
	// maxAckIDs is more than fit into Google's largest request of 512 KiB.
	maxAckIDs = 50_000
	// maxLeaseGroups bounds the calls that one request causes.
	maxLeaseGroups = 1000
	// ackMember is the member in calls about detached leases, which any name may make.
	ackMember = "pubsub"
	// acknowledged takes the place of a deadline in the leaseChange of an ack.
	acknowledged = -1
)

// leaseChange is what the messages of one call have in common.
type leaseChange struct {
	generation model.Generation
	seconds    int32 // the new deadline, 0 for a nack, or acknowledged
}

type leaseGroup struct {
	leaseChange
	offsets    []call.PartitionOffset
	deliveries []uint64
	ids        []string // as the client sent them
	refused    refusals // by the last call
	// member is set if a stream changes its own leases. That shows nothing about its client.
	member model.MemberID
}

// leaseChanges collects a request's changes, so that an invalid request changes nothing.
type leaseChanges struct {
	subscription string
	exactlyOnce  bool // a malformed ID fails by itself
	groups       []*leaseGroup
	malformed    []string
}

func (s *server) acknowledge(ctx context.Context, req *pubsubpb.AcknowledgeRequest) (*emptypb.Empty, error) {
	if err := onlyFields(req, "subscription", "ack_ids"); err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, s.changeAll(ctx, req.GetSubscription(), req.GetAckIds(), acknowledged)
}

func (s *server) modifyAckDeadline(
	ctx context.Context, req *pubsubpb.ModifyAckDeadlineRequest,
) (*emptypb.Empty, error) {
	if err := cmp.Or(onlyFields(req, "subscription", "ack_ids", "ack_deadline_seconds"),
		checkLeaseSeconds("ack_deadline_seconds", 0, req.GetAckDeadlineSeconds())); err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, s.changeAll(ctx, req.GetSubscription(), req.GetAckIds(), req.GetAckDeadlineSeconds())
}

func checkLeaseSeconds(field string, least int32, values ...int32) error {
	for _, seconds := range values {
		if seconds < least || seconds > maxLeaseSeconds {
			return model.Invalid(field, "is %d; use %d to %d", seconds, least, maxLeaseSeconds)
		}
	}
	return nil
}

func (s *server) changeAll(ctx context.Context, name string, ids []string, seconds int32) error {
	sub, err := s.resolveSubscription(ctx, name)
	if err != nil {
		return s.failAll(err)
	}
	if len(ids) == 0 {
		return model.Invalid("ack_ids", "must not be empty")
	}
	changes := leaseChanges{subscription: name, exactlyOnce: sub.exactlyOnce()}
	err = changes.add("ack_ids", ids, func(int) int32 { return seconds })
	if err == nil {
		err = s.changeLeases(ctx, sub, changes.groups)
	}
	switch {
	case err == nil:
		return changes.refusals().toError(ctx, ids)
	case sub.exactlyOnce():
		return s.failAll(err)
	}
	return err
}

func (c *leaseChanges) add(field string, ids []string, seconds func(index int) int32) error {
	if len(ids) > maxAckIDs {
		return model.Invalid(field, "has %d entries; at most %d are allowed", len(ids), maxAckIDs)
	}
	codec, groups := newAckIDCodec(c.subscription), map[leaseChange]*leaseGroup{}
	for i, text := range ids {
		id, ok := codec.parse(text)
		if !ok && c.exactlyOnce {
			c.malformed = append(c.malformed, text)
			continue
		}
		if !ok {
			return model.Invalid(field, "%.80q is not an ack ID of %s", text, c.subscription)
		}
		change := leaseChange{id.generation, seconds(i)}
		group := groups[change]
		if group == nil {
			if len(c.groups) == maxLeaseGroups {
				return model.Invalid(field, "spans more than %d seeks and deadlines; split the request", maxLeaseGroups)
			}
			group = &leaseGroup{leaseChange: change}
			groups[change], c.groups = group, append(c.groups, group)
		}
		group.offsets, group.deliveries = append(group.offsets, id.PartitionOffset), append(group.deliveries, id.delivery)
		group.ids = append(group.ids, text)
	}
	return nil
}

// changeLeases is safe to repeat. A throttled ack does not keep back the other groups, because one of
// them may have the ack that makes room.
func (s *server) changeLeases(ctx context.Context, sub *subscription, groups []*leaseGroup) error {
	var throttled error
	for _, group := range groups {
		err := s.changeGroup(ctx, sub, group)
		if group.isThrottledAck(err) {
			throttled = err
		} else if err != nil {
			return err
		}
	}
	return throttled
}

// changeGroup makes one call. As in Google's service, an outdated ack ID is no error. With exactly-once delivery
// it is noted in group.refused.
func (s *server) changeGroup(ctx context.Context, sub *subscription, group *leaseGroup) error {
	var result call.AckCallResult
	var failure *model.Error
	// An earlier generation belongs to a deleted subscription of this name, whose partitions may not exist.
	allOutdated := group.generation < model.FirstGeneration(sub.ID)
	if !allOutdated {
		var response call.ClientResult
		response, failure = s.backend.Call(ctx, group.request(sub), 0)
		if acked, ok := response.(*call.AckCallResult); ok && failure == nil {
			result = *acked
		}
		allOutdated = failure != nil
	}
	failures := []*model.Error{failure}
	for _, partition := range result.Results {
		failures = append(failures, partition.Err)
	}
	for _, failure := range failures {
		if failure != nil && failure.Reason != model.ReasonFenced && failure.Reason != model.ReasonLeaseEnded {
			return failure
		}
	}
	// The coordinator may know of the setting before this node.
	if sub.exactlyOnce() || len(result.Refused) > 0 {
		group.noteRefusals(&result, allOutdated)
	}
	return nil
}

func (g *leaseGroup) isThrottledAck(err error) bool {
	failure := transient(err)
	return g.seconds == acknowledged && failure != nil && failure.Reason == model.ReasonThrottled
}

func (g *leaseGroup) request(sub *subscription) call.Client {
	change := call.ExtendLease{Subscription: sub.Ref(), Member: cmp.Or(g.member, ackMember), Generation: g.generation,
		Offsets: g.offsets, Deliveries: g.deliveries, Extension: time.Duration(g.seconds) * time.Second}
	switch {
	case g.seconds == acknowledged:
		return &call.Ack{Subscription: sub.Ref(), Member: ackMember, Generation: g.generation, Offsets: g.offsets,
			Deliveries: g.deliveries}
	case sub.exactlyOnce():
		return (*call.ChangeLeases)(&change)
	case g.seconds == 0:
		return &call.Nack{Subscription: sub.Ref(), Member: ackMember, Generation: g.generation, Offsets: g.offsets,
			Deliveries: g.deliveries}
	}
	return &change
}

// transient returns err if repeating the call may succeed, and otherwise nil.
func transient(err error) *model.Error {
	if failure, ok := errors.AsType[*model.Error](err); ok && failure.Retryable() {
		return failure
	}
	return nil
}
