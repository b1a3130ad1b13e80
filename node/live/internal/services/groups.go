package services

import (
	"cmp"
	"context"
	"math"
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/metrics"
)

const maxGroupPage = 100

// groupService serves GroupService and GroupOffsetService.
type groupService struct{ dispatcher *Dispatcher }

// ListGroups implements GroupService.
func (s groupService) ListGroups(
	ctx context.Context, req *tapedeckv1.ListGroupsRequest,
) (*tapedeckv1.ListGroupsResponse, error) {
	size := min(cmp.Or(req.GetPageSize(), maxGroupPage), maxGroupPage)
	wanted := &call.ListGroupPage{After: req.GetPageToken(), Limit: size + 1}
	list, err := askFor[*call.GroupList](ctx, s.dispatcher, wanted)
	if err != nil {
		return nil, err
	}
	out := &tapedeckv1.ListGroupsResponse{}
	page := list.Groups
	if len(page) > int(size) {
		page, out.NextPageToken = page[:size], page[size-1].Name
	}
	described, errs := metrics.DescribeGroup(ctx, s.dispatcher.Call, page)
	for _, err := range errs {
		if err != nil && err.Code != model.NotFound {
			return nil, s.dispatcher.WireError(err)
		}
	}
	described = slices.DeleteFunc(described, func(d *call.GroupDescription) bool { return d == nil })
	if err := metrics.LocateGroup(ctx, s.dispatcher.Call, described); err != nil {
		return nil, s.dispatcher.WireError(err)
	}
	metrics.MeasureGroups(ctx, s.dispatcher.Call, described)
	for _, d := range described {
		out.Groups = append(out.Groups, s.describeGroup(ctx, d).GetGroup())
	}
	return out, nil
}

// GetGroup implements GroupService.
func (s groupService) GetGroup(ctx context.Context, req *tapedeckv1.GetGroupRequest,
) (*tapedeckv1.GetGroupResponse, error) {
	// Clients of 0.7.0 probe with an empty name. The permission check would audit it as a denial.
	if err := model.ValidateGroupName("group", req.GetGroup()); err != nil {
		return nil, s.dispatcher.WireError(err)
	}
	result, err := s.dispatcher.Call(ctx, call.GetGroupLag(req.GetGroup()), 0)
	if err != nil {
		return nil, s.dispatcher.WireError(s.explainMissing(ctx, req.GetGroup(), err))
	}
	d := result.(*call.GroupDescription)
	metrics.MeasureGroups(ctx, s.dispatcher.Call, []*call.GroupDescription{d})
	return s.describeGroup(ctx, d), nil
}

// explainMissing adds the last refusal to the error for a group that does not exist, because a refused consumer
// creates none.
func (s groupService) explainMissing(ctx context.Context, group string, err *model.Error) *model.Error {
	if err.Code != model.NotFound {
		return err
	}
	if _, newest := s.dispatcher.groupRefusals(ctx, group); newest != nil {
		err = new(*err)
		err.Message += "; " + newest.String()
	}
	return err
}

func (s groupService) describeGroup(ctx context.Context, d *call.GroupDescription) *tapedeckv1.GetGroupResponse {
	found := diagnosis.OfGroup(d)
	if d.Type == call.GroupShare {
		found = diagnosis.OfShareGroup(d, s.shareSubscriptions(ctx, d))
	}
	all := s.dispatcher.allRefusals(ctx)
	found = withThrottle(found, throttlesOfGroup(all, d))
	list, newest := s.dispatcher.visibleRefusals(ctx, refusalsOfGroup(all, d.Name))
	if newest != nil {
		found = newest.AmendGroup(found, d)
	}
	out := encodeGroup(d, found)
	out.Refusals = list
	return out
}

// shareSubscriptions has nil for a subscription that is unavailable, or that the caller may not see.
func (s groupService) shareSubscriptions(ctx context.Context, d *call.GroupDescription) []*call.GetSubscriptionResult {
	described := make([]*call.GetSubscriptionResult, len(d.Subscriptions))
	for i, sub := range d.Subscriptions {
		described[i], _ = askFor[*call.GetSubscriptionResult](ctx, s.dispatcher, &call.GetSubscription{Subscription: sub.Ref})
	}
	return described
}

// DeleteGroup implements GroupService.
func (s groupService) DeleteGroup(ctx context.Context, req *tapedeckv1.DeleteGroupRequest,
) (*tapedeckv1.DeleteGroupResponse, error) {
	return respond(ctx, s.dispatcher, &call.DeleteGroup{GroupRef: call.GroupRef{Group: req.GetGroup()}},
		func(*call.Done) *tapedeckv1.DeleteGroupResponse { return &tapedeckv1.DeleteGroupResponse{} })
}

// SetGroupOffsets implements GroupOffsetService.
func (s groupService) SetGroupOffsets(ctx context.Context, req *tapedeckv1.SetGroupOffsetsRequest,
) (*tapedeckv1.SetGroupOffsetsResponse, error) {
	invalid := cmp.Or(model.ValidateGroupName("group", req.GetGroup()), model.ValidateTopicName("topic", req.GetTopic()))
	if invalid != nil {
		return nil, s.dispatcher.WireError(invalid)
	}
	// A commit skips invalid offsets and stores the others, so they are checked first.
	found, err := askFor[*call.LookupResult](ctx, s.dispatcher, &call.Lookup{Topic: req.GetTopic(), Fresh: true})
	if err != nil {
		return nil, err
	}
	commit, invalid := toCommit(req, &found.Topic)
	if invalid != nil {
		return nil, s.dispatcher.WireError(invalid)
	}
	result, failure := s.dispatcher.Call(ctx, commit, 0)
	if committed, ok := result.(*call.OffsetsCommitted); ok && failure == nil {
		failure = cmp.Or(committed.Errs...)
	}
	if failure != nil && failure.Reason == call.ReasonUnknownMember {
		failure = model.Reasoned(model.FailedPrecondition, call.ReasonGroupInUse, 0,
			"consumer group %q has members; stop them first", req.GetGroup())
	}
	if failure != nil {
		return nil, s.dispatcher.WireError(failure)
	}
	return &tapedeckv1.SetGroupOffsetsResponse{}, nil
}

func toCommit(req *tapedeckv1.SetGroupOffsetsRequest, t *model.Topic) (*call.CommitOffsets, *model.Error) {
	commit := &call.CommitOffsets{Delete: req.GetClear()}
	commit.Group, commit.Generation = req.GetGroup(), -1
	switch hasOffsets := len(req.GetOffsets()) > 0; {
	case commit.Delete && hasOffsets:
		return nil, model.Invalid("offsets", "must be empty with clear")
	case commit.Delete:
		for p := range t.Partitions {
			commit.Offsets = append(commit.Offsets,
				call.GroupOffset{Topic: t.Name, TopicID: t.ID, Partition: model.Partition(p)})
		}
	case !hasOffsets:
		return nil, model.Invalid("offsets", "is empty; name at least one partition")
	}
	named := map[uint32]bool{}
	for _, o := range req.GetOffsets() {
		switch partition := o.GetPartition(); {
		case int(partition) >= len(t.Partitions):
			return nil, model.Invalid("offsets", "topic %q has no partition %d", t.Name, partition)
		case named[partition]:
			return nil, model.Invalid("offsets", "partition %d is listed twice", partition)
		case o.GetOffset() > math.MaxInt64:
			return nil, model.Invalid("offsets", "%d exceeds Kafka's largest offset", o.GetOffset())
		}
		named[o.GetPartition()] = true
		commit.Offsets = append(commit.Offsets, call.GroupOffset{Topic: t.Name, TopicID: t.ID,
			Partition: model.Partition(o.GetPartition()), Offset: int64(o.GetOffset())})
	}
	return commit, nil
}

// listedPartitions returns a group's partitions, with the unassigned ones in which messages are known to wait.
func listedPartitions(d *call.GroupDescription) []call.GroupPartition {
	listed := slices.Clone(d.Partitions)
	for i := range d.Unassigned {
		if diagnosis.Waiting(&d.Unassigned[i]) > 0 {
			listed = append(listed, d.Unassigned[i])
		}
	}
	slices.SortFunc(listed, func(a, b call.GroupPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return listed
}

func encodeGroup(d *call.GroupDescription, found diagnosis.Diagnosis) *tapedeckv1.GetGroupResponse {
	group := &tapedeckv1.ConsumerGroup{Name: d.Name, State: d.State.String(), Generation: d.Generation,
		ProtocolType: text(d.ProtocolType), Protocol: text(d.Protocol), MemberCount: uint32(len(d.Members)),
		Diagnosis: fromDiagnosis(found)}
	group.Diagnosis.Member = text(group.Diagnosis.Member) // a client chooses a part of it
	if d.Losses.Count > 0 {
		group.Losses = fromLostMessages(d.Losses)
	}
	out := &tapedeckv1.GetGroupResponse{Group: group}
	spare, byMember := diagnosis.SpareMembers(d), diagnosis.OfGroupMembers(d)
	if found.Alarm {
		byMember[string(found.Member)] = &found
	}
	for _, m := range d.Members {
		row := &tapedeckv1.GroupMember{Id: text(m.ID), InstanceId: text(m.Instance), ClientId: text(m.ClientID),
			Host: text(m.Host), Spare: spare[m.ID]}
		if alarm := byMember[m.ID]; alarm != nil {
			row.Diagnosis = fromDiagnosis(*alarm)
			row.Diagnosis.Member = row.Id
		}
		out.Members = append(out.Members, row)
	}
	for _, p := range listedPartitions(d) {
		row := &tapedeckv1.GroupPartition{Topic: p.Topic, Partition: uint32(p.Partition), Member: text(p.Member)}
		if p.Offset >= 0 {
			row.CommittedOffset = &p.Offset
		}
		if p.Err != nil {
			row.Error = text(p.Err.Message)
		} else {
			row.HighWatermark = new(uint64(p.HighWatermark))
		}
		if lag, known := p.Lag(); known {
			row.Lag, group.Lag = &lag, new(group.GetLag()+lag)
		}
		out.Partitions = append(out.Partitions, row)
		group.Topics = append(group.Topics, p.Topic)
	}
	for _, s := range d.Subscriptions {
		group.Topics, group.Subscriptions = append(group.Topics, s.Topic), append(group.Subscriptions, s.Ref)
	}
	group.Topics = slices.Compact(group.Topics)
	if slices.ContainsFunc(d.Partitions, func(p call.GroupPartition) bool { return p.Err != nil }) {
		group.Lag = nil
	}
	return out
}
