package services

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// wall is a moment on the wire; 0 is none.
func wall(w model.Wall) *timestamppb.Timestamp {
	if w == 0 {
		return nil
	}
	return timestamppb.New(time.Unix(0, int64(w)))
}

// span is a duration on the wire; 0 is none.
func span(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// numbers changes the type of each element.
func numbers[To, From ~uint32](in []From) (out []To) {
	for _, n := range in {
		out = append(out, To(n))
	}
	return out
}

func nodeNames(in []model.NodeID) []string {
	out := make([]string, len(in))
	for i := range in {
		out[i] = string(in[i])
	}
	return out
}

// received is one message between storage and the wire.
type received struct {
	*batch.Message
	offset     model.Offset
	attributes map[string]string
	eventTime  *timestamppb.Timestamp
	appendTime *timestamppb.Timestamp
}

// readRequest is a request for messages.
type readRequest interface {
	GetRawBatches() bool
	GetKafkaBatches() bool
}

func formOf(req readRequest) admission.Form {
	switch {
	case !req.GetRawBatches():
		return admission.Decoded
	case req.GetKafkaBatches():
		return admission.RawOrKafka
	}
	return admission.Raw
}

func (d *Dispatcher) newSlicer(form admission.Form) *batch.Slicer {
	return &batch.Slicer{Unpack: d.Control.Decoder.Unpack, KeepKafka: form == admission.RawOrKafka, PackS2: engine.PackS2}
}

// eachMessage calls f for the messages of [from, to) in batches.
func eachMessage(s *batch.Slicer, batches []batch.View, from, to model.Offset, f func(m received)) *model.Error {
	for _, b := range batches {
		messages, err := s.Messages(b, from, to)
		if err != nil {
			return undecodable(b.Base(), err)
		}
		appended := wall(b.AppendTime())
		for i := range messages {
			offset := max(b.Base(), from) + model.Offset(i)
			m := received{Message: &messages[i], offset: offset, eventTime: wall(messages[i].EventTime), appendTime: appended}
			if n := len(messages[i].Attributes); n > 0 {
				m.attributes = make(map[string]string, n)
				for _, a := range messages[i].Attributes {
					if !a.IsID() {
						m.attributes[text(a.Name)] = text(a.Value)
					}
				}
			}
			f(m)
		}
	}
	return nil
}

// messageID is nil for a message without an ID, so that JSON omits the field.
func messageID(m *batch.Message) *string {
	if id := m.ID(); id != "" {
		return new(text(id))
	}
	return nil
}

// tombstone is nil for other messages, so that JSON omits the field.
func tombstone(m *batch.Message) *bool {
	if !m.IsTombstone() {
		return nil
	}
	return new(true)
}

// text makes something stored into a text, as all strings on the wire must be: an answer
// with another one could not be sent.
func text(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func undecodable(offset model.Offset, err error) *model.Error {
	return model.Errorf(model.DataLoss, "messages at offset %d cannot be decoded: %v", offset, err)
}

func (d *Dispatcher) fromPublish(r *call.PublishResult) *tapedeckv1.PublishResponse {
	out := &tapedeckv1.PublishResponse{Results: make([]*tapedeckv1.PublishResult, len(r.Results))}
	for i := range r.Results {
		m := &r.Results[i]
		if m.Err != nil {
			out.Results[i] = &tapedeckv1.PublishResult{Partition: uint32(m.Partition), Error: d.wireStatus(m.Err)}
			continue
		}
		out.Results[i] = &tapedeckv1.PublishResult{
			Partition: uint32(m.Partition), Offset: uint64(m.Offset), Duplicate: m.Duplicate,
		}
	}
	return out
}

func (d *Dispatcher) fromFetch(req *tapedeckv1.FetchRequest, r *call.FetchResult,
) (*tapedeckv1.FetchResponse, *model.Error) {
	out := &tapedeckv1.FetchResponse{
		NextOffset: uint64(r.Next), HighWatermark: uint64(r.HighWatermark), LogStart: uint64(r.LogStart),
	}
	slicer := d.newSlicer(formOf(req))
	if req.GetRawBatches() {
		if len(r.Batches) > 0 {
			run, err := slicer.Run(r.Batches, r.Offset, r.Next)
			if err != nil {
				return nil, undecodable(r.Offset, err)
			}
			out.Ranges = []*tapedeckv1.BatchRange{{
				Partition: req.GetPartition(), From: uint64(r.Offset), To: uint64(r.Next), Run: run,
			}}
		}
		return out, nil
	}
	err := eachMessage(slicer, r.Batches, r.Offset, r.Next, func(m received) {
		out.Messages = append(out.Messages, fetchedMessage(req.GetPartition(), m))
	})
	return out, err
}

func fetchedMessage(partition uint32, m received) *tapedeckv1.FetchedMessage {
	return &tapedeckv1.FetchedMessage{
		Partition: partition, Offset: uint64(m.offset), Key: m.Key, Payload: m.Payload,
		Attributes: m.attributes, EventTime: m.eventTime, AppendTime: m.appendTime, Tombstone: tombstone(m.Message),
		Id: messageID(m.Message),
	}
}

func (d *Dispatcher) fromPull(form admission.Form, r *call.PullResult) (*tapedeckv1.PullResponse, *model.Error) {
	raw := form != admission.Decoded
	out := &tapedeckv1.PullResponse{Member: string(r.Member), Generation: uint64(r.Generation)}
	if r.More || r.Declined { // otherwise JSON omits them
		out.More, out.Declined = &r.More, &r.Declined
	}
	if (raw || r.RackBytes.Other > 0) && r.Nearer != "" {
		out.NearerAddress = new(d.Directory.Address(r.Nearer))
	}
	for _, s := range r.Skipped {
		out.Skipped = append(out.Skipped, &tapedeckv1.SkippedRange{
			Partition: uint32(s.Partition), From: uint64(s.From), To: uint64(s.To),
		})
	}
	out.Continuations = fromContinuations(r.Continuations)
	slicer := d.newSlicer(form)
	for i := range r.Ranges {
		p := &r.Ranges[i]
		if raw {
			attempt := p.Attempt // of the first message
			err := slicer.Runs(p.Batches, p.From, p.To, func(from, to model.Offset, run []byte) {
				out.Ranges = append(out.Ranges, &tapedeckv1.BatchRange{
					Partition: uint32(p.Partition), From: uint64(from), To: uint64(to),
					Attempt: attempt, Delivery: r.Delivery, Run: run,
				})
				attempt = min(attempt, 1)
			})
			if err != nil {
				return nil, undecodable(p.From, err)
			}
			continue
		}
		err := eachMessage(slicer, p.Batches, p.From, p.To, func(m received) {
			attempt := uint32(1)
			if m.offset == p.From {
				attempt = max(1, p.Attempt)
			}
			out.Messages = append(out.Messages, &tapedeckv1.PulledMessage{
				Partition: uint32(p.Partition), Offset: uint64(m.offset), Key: m.Key, Payload: m.Payload,
				Attributes: m.attributes, EventTime: m.eventTime, AppendTime: m.appendTime, Attempt: attempt,
				Delivery: r.Delivery, Tombstone: tombstone(m.Message), Id: messageID(m.Message),
			})
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

func fromContinuations(list []call.Continuation) []*tapedeckv1.Continuation {
	values := make([]tapedeckv1.Continuation, len(list))
	out := make([]*tapedeckv1.Continuation, len(list))
	for i, k := range list {
		values[i] = tapedeckv1.Continuation{
			Partition: uint32(k.Partition), Fence: uint64(k.Fence), After: uint64(k.After), NackSequence: k.Nack,
		}
		out[i] = &values[i]
	}
	return out
}

func (d *Dispatcher) fromAck(r *call.AckCallResult) *tapedeckv1.AckResponse {
	out := &tapedeckv1.AckResponse{}
	for i := range r.Results {
		a := &r.Results[i]
		out.Results = append(out.Results, &tapedeckv1.AckResult{
			Partition: uint32(a.Partition), Cursor: uint64(a.Cursor), Error: d.wireStatus(a.Err),
		})
	}
	return out
}

func fromSeek(r *call.SeekResult) *tapedeckv1.SeekResponse {
	out := &tapedeckv1.SeekResponse{Generation: uint64(r.Generation)}
	for _, c := range r.Cursors {
		out.Cursors = append(out.Cursors, &tapedeckv1.SeekCursor{Partition: uint32(c.Partition), Cursor: uint64(c.Offset)})
	}
	return out
}

func fromTopic(t *model.Topic) *tapedeckv1.Topic {
	return &tapedeckv1.Topic{
		Name: t.Name, TopicId: uint64(t.ID), Partitions: uint32(len(t.Partitions)), Replicas: t.Settings.Replicas,
		RetentionTime: span(retention(t)), RetentionBytes: t.Settings.RetentionBytes,
		LocalRetentionTime: span(t.Settings.LocalRetentionTime), MaxMessageBytes: maxMessageBytes(t),
		Owner: t.Owner, CreateTime: wall(t.Created), Labels: t.Labels.Map(), ExtendedRetentionTime: extendedRetention(t),
		Cleanup: fromCleanup(t.Cleanup), KeyHash: fromKeyHash(t.KeyHash), IdWindow: span(t.IDWindow()),
	}
}

func retention(t *model.Topic) time.Duration {
	if t.Settings.RetentionTime == 0 {
		return model.DefaultRetention
	}
	return t.Settings.RetentionTime
}

func extendedRetention(t *model.Topic) *durationpb.Duration {
	if t.SubscriptionRetention <= retention(t) {
		return nil
	}
	return span(t.SubscriptionRetention)
}

func maxMessageBytes(t *model.Topic) uint32 {
	if t.Settings.MaxMessageBytes == 0 {
		return model.MaxMessageBytes
	}
	return t.Settings.MaxMessageBytes
}

func (d *Dispatcher) fromGetTopic(r *call.GetTopicResult) *tapedeckv1.GetTopicResponse {
	t := fromTopic(&r.Topic)
	survived := t.Replicas / 2
	now := survived
	out := &tapedeckv1.GetTopicResponse{
		Name: t.Name, TopicId: t.TopicId, Replicas: t.Replicas, RetentionTime: t.RetentionTime,
		RetentionBytes: t.RetentionBytes, LocalRetentionTime: t.LocalRetentionTime,
		MaxMessageBytes: t.MaxMessageBytes, Owner: t.Owner, CreateTime: t.CreateTime,
		MapVersion: r.Topic.MapVersion, Labels: t.Labels, ExtendedRetentionTime: t.ExtendedRetentionTime,
		DeadLetterSources: r.DeadLetterSources, Cleanup: t.Cleanup, KeyHash: t.KeyHash,
		IdWindow: t.IdWindow, AcceptsIds: r.AcceptsIDs,
		Warnings:          slices.Concat(cleanupWarnings(r), partitionWarnings(r.Partitions), scheduledWarnings(r)),
		UnusedKafkaConfig: kafka.UnusedConfig(&r.Topic).Map(),
		LogAppendTime:     r.Topic.Settings.TimestampType == model.LogAppendTime,
		Durability: &tapedeckv1.Durability{
			CopiesAtAck: survived + 1, LossesSurvived: survived, LossesWhileAvailable: survived,
			SurvivesRackLoss: r.SurvivesRackLoss, RackRisk: r.RackRisk, LossesToleratedNow: &now,
		},
	}
	include := func(p *call.PartitionStatus) *tapedeckv1.PartitionInfo {
		out.Durability.AtRisk = out.Durability.AtRisk || p.AtRisk || p.Err != nil
		now = min(now, p.LossesTolerated)
		return &tapedeckv1.PartitionInfo{
			Partition: uint32(p.Partition), Leader: string(p.Leader), LeaderAddress: d.Directory.Address(p.Leader),
			Replicas: nodeNames(p.Replicas), LogStart: uint64(p.LogStart), HighWatermark: uint64(p.HighWatermark),
			Bytes: p.Bytes, AtRisk: p.AtRisk, Error: d.wireStatus(p.Err), OffsetAtTime: (*uint64)(p.Located),
			Compaction: fromCompaction(r.Topic.Cleanup, p.Compaction), Tiering: fromTierStatus(p.Tier),
			DataLoss: slices.ContainsFunc(p.Warnings, call.IsDataLoss),
			Gaps:     fromGaps(p.Gaps), LacksSpace: p.LacksSpace,
		}
	}
	for i := range r.Partitions {
		out.Partitions = append(out.Partitions, include(&r.Partitions[i]))
	}
	if r.Scheduled != nil {
		out.Scheduled = include(r.Scheduled)
	}
	return withTiering(out, r)
}

func mode(m model.Mode) tapedeckv1.Mode {
	if m == model.ModeShared {
		return tapedeckv1.Mode_MODE_SHARED
	}
	return tapedeckv1.Mode_MODE_ORDERED
}

func orDefault(d, otherwise time.Duration) *durationpb.Duration {
	if d == 0 {
		d = otherwise
	}
	return span(d)
}

func fromSubscription(s *model.Subscription) *tapedeckv1.Subscription {
	v := &s.Settings
	out := &tapedeckv1.Subscription{
		Topic: s.TopicName, Name: s.Name, Mode: mode(v.Mode), KeyOrdered: v.KeyOrdered,
		AckDeadline:         orDefault(v.AckDeadline, model.DefaultAckDeadline),
		SessionTimeout:      orDefault(v.SessionTimeout, model.DefaultSessionTimeout),
		MaxDeliveryAttempts: v.MaxAttempts, DeadLetterTopic: v.DeadLetterTopic,
		MinBackoff: span(v.MinBackoff), MaxBackoff: span(v.MaxBackoff),
		MaxInFlightPerMember: v.MaxInFlightMember, MaxInFlight: v.MaxInFlight, Filter: v.Filter,
		ExpireWhenUnusedIn: span(v.ExpireWhenUnusedIn),
		SubscriptionId:     uint64(s.ID), CreateTime: wall(s.Created),
		Labels: s.Labels.Map(), Alias: s.Alias, MinRetentionTime: span(s.Retention), DeletedTopic: s.DetachedTopic,
		Push: fromPush(s), CircuitBreaker: v.CircuitBreaker == model.On, StuckAfter: span(v.StuckAfter),
		ExactlyOnceDelivery: v.ExactlyOnce == model.On,
		ShareGroup:          v.ShareGroup, CreatedByShareGroup: v.Automatic == model.On, DiscardsMessages: v.Discards(),
		PubsubName: v.PubSubName, DeclaredShareGroup: v.DeclaredGroup, MaxBacklogWait: span(v.MaxBacklogWait),
	}
	switch s.Start.Kind {
	case model.StartLatest:
		out.Start = &tapedeckv1.Subscription_Latest{Latest: &emptypb.Empty{}}
	case model.StartTime:
		out.Start = &tapedeckv1.Subscription_Time{Time: timestamppb.New(time.Unix(0, int64(s.Start.Time)))}
	case model.StartEventTime:
		out.Start = &tapedeckv1.Subscription_EventTime{EventTime: timestamppb.New(time.Unix(0, int64(s.Start.Time)))}
	default:
		out.Start = &tapedeckv1.Subscription_Earliest{Earliest: &emptypb.Empty{}}
	}
	return out
}

// fromGetSubscription; keep is the topic's retention, now this node's wall clock.
func (d *Dispatcher) fromGetSubscription(
	r *call.GetSubscriptionResult, keep retentionLimits, now time.Time,
) *tapedeckv1.GetSubscriptionResponse {
	s := fromSubscription(&r.Subscription)
	out := &tapedeckv1.GetSubscriptionResponse{
		Topic: s.Topic, Name: s.Name, Mode: s.Mode, KeyOrdered: s.KeyOrdered, AckDeadline: s.AckDeadline,
		SessionTimeout: s.SessionTimeout, MaxDeliveryAttempts: s.MaxDeliveryAttempts,
		DeadLetterTopic: s.DeadLetterTopic, MinBackoff: s.MinBackoff, MaxBackoff: s.MaxBackoff,
		MaxInFlightPerMember: s.MaxInFlightPerMember, MaxInFlight: s.MaxInFlight, Filter: s.Filter,
		ExpireWhenUnusedIn: s.ExpireWhenUnusedIn, SubscriptionId: s.SubscriptionId, CreateTime: s.CreateTime,
		Generation: uint64(r.Description.Generation), ExpiresIn: span(r.Description.ExpiresIn),
		MaxBacklogWait: s.MaxBacklogWait,
		Labels:         s.Labels, Alias: s.Alias, MinRetentionTime: s.MinRetentionTime, DeletedTopic: s.DeletedTopic,
		Push: s.Push, CircuitBreaker: s.CircuitBreaker, StuckAfter: s.StuckAfter, ExactlyOnceDelivery: s.ExactlyOnceDelivery,
		Diagnosis: fromDiagnosis(diagnosis.Of(r)), Pause: fromPause(&r.Description.Health),
		Breaker:    fromBreaker(r.Description.Health.Breaker),
		ShareGroup: s.ShareGroup, CreatedByShareGroup: s.CreatedByShareGroup, DiscardsMessages: s.DiscardsMessages,
		Discarded: r.Description.Health.Discards.Count, PubsubName: s.PubsubName, DeclaredShareGroup: s.DeclaredShareGroup,
	}
	switch at := s.Start.(type) {
	case *tapedeckv1.Subscription_Latest:
		out.Start = &tapedeckv1.GetSubscriptionResponse_Latest{Latest: at.Latest}
	case *tapedeckv1.Subscription_Time:
		out.Start = &tapedeckv1.GetSubscriptionResponse_Time{Time: at.Time}
	case *tapedeckv1.Subscription_EventTime:
		out.Start = &tapedeckv1.GetSubscriptionResponse_EventTime{EventTime: at.EventTime}
	case *tapedeckv1.Subscription_Earliest:
		out.Start = &tapedeckv1.GetSubscriptionResponse_Earliest{Earliest: at.Earliest}
	}
	byMember := diagnosis.OfMembers(r)
	for i := range r.Description.Members {
		m := &r.Description.Members[i]
		info := &tapedeckv1.MemberInfo{
			Id: string(m.ID), Static: m.Static, Partitions: numbers[uint32](m.Partitions),
			LastSeen: timestamppb.New(now.Add(-time.Duration(m.IdleFor))),
			Leased:   m.Leased, Spare: diagnosis.IsSpare(r, m),
			Address: text(m.Client.Address), Principal: text(m.Client.Principal), ClientVersion: text(m.Client.Version),
		}
		if d := byMember[m.ID]; d != nil {
			info.Diagnosis = fromDiagnosis(*d)
			info.StalledFor = span(d.StalledFor())
		}
		out.Members = append(out.Members, info)
	}
	byPartition := diagnosis.OfPartitions(r)
	for i := range r.Partitions {
		p := &r.Partitions[i]
		sp := &tapedeckv1.SubscriptionPartition{
			Partition: uint32(p.Partition), Cursor: uint64(p.Cursor), HighWatermark: uint64(p.HighWatermark),
			LogStart: uint64(p.LogStart), Lag: p.Lag, Leased: p.Leased, Owner: string(p.Owner), Error: d.wireStatus(p.Err),
			Redeliveries: p.Returned, RedeliveryIn: span(p.Obstacle.Delay), Gaps: fromGaps(p.KnownGaps()),
		}
		if p.Err == nil {
			sp.Error = d.wireStatus(deliveryError(p))
		}
		if found := byPartition[p.Partition]; found != nil {
			sp.Diagnosis = fromDiagnosis(*found)
		}
		if p.OldestTime != 0 {
			age := max(0, now.Sub(time.Unix(0, int64(p.OldestTime))))
			sp.OldestUnackedAge = durationpb.New(age)
			sp.RetentionLeft = durationpb.New(max(0, keep.time-age))
			if left, isSooner := keep.leftBySize(p, age); isSooner {
				sp.SizeRetentionLeft = durationpb.New(left)
			}
			if age >= out.GetOldestUnackedAge().AsDuration() {
				out.OldestUnackedAge = sp.OldestUnackedAge
			}
		}
		out.Lag += p.Lag
		out.Partitions = append(out.Partitions, sp)
	}
	addCounts(out, r)
	return out
}

func fromGaps(gaps call.Gaps) (out []*tapedeckv1.OffsetGap) {
	for _, gap := range gaps {
		out = append(out, &tapedeckv1.OffsetGap{From: uint64(gap.From), To: uint64(gap.To)})
	}
	return out
}

func fromCluster(r *call.GetClusterResult, topics map[model.TopicID]string) *tapedeckv1.GetClusterResponse {
	out := &tapedeckv1.GetClusterResponse{Self: string(r.Self), MapVersion: r.MapVersion,
		ClusterVersion: uint32(r.ClusterVersion)}
	for _, link := range r.CutLinks {
		out.CutLinks = append(out.CutLinks, &tapedeckv1.CutLink{Node: string(link.A), OtherNode: string(link.B)})
	}
	nodes := map[model.NodeID]*call.NodeStatus{}
	for i := range r.Nodes {
		v := &r.Nodes[i]
		nodes[v.ID] = v
		out.Nodes = append(out.Nodes, &tapedeckv1.NodeInfo{
			Id: string(v.ID), Address: v.Address, Disk: uint64(v.Disk), Reachable: v.Reachable,
			Draining: v.Draining, Leaving: v.Leaving, DiskLow: v.DiskLow, Rack: v.Rack, Failed: v.Health == model.NodeFailed,
			SupportedVersion: uint32(v.SupportedVersion), PreparedVersion: uint32(v.PreparedVersion),
			SignOfLife: v.SignOfLife, OtherDirectory: v.OtherDirectory, DiskStalled: v.ID == r.Self && r.DiskHangs,
		})
	}
	for i := range r.Groups {
		g := &r.Groups[i]
		v := &tapedeckv1.GroupInfo{
			Id: uint64(g.ID), Kind: tapedeckv1.GroupKind(g.Kind), Leader: string(g.Leader), Term: g.Term,
			Partition: uint32(g.Partition), Changing: g.Change.ID != 0, Complete: g.Complete, Pinned: g.Pinned,
			LacksSpace: g.LacksSpace,
		}
		if g.Kind == model.GroupPartition {
			if v.Topic = topics[g.Topic]; v.Topic == "" {
				v.Topic = fmt.Sprintf("(topic %d)", g.Topic)
			}
		}
		for _, m := range g.Replicas {
			n := nodes[m.Node]
			isLost := n != nil && (n.OtherDirectory || n.Disk != m.Disk)
			v.Replicas = append(v.Replicas,
				&tapedeckv1.ReplicaInfo{Id: uint64(m.ID), Node: string(m.Node), Learner: m.Learner, Lost: isLost})
		}
		out.Groups = append(out.Groups, v)
	}
	return out
}

func deliveryError(p *call.SubscriptionPartition) *model.Error {
	switch {
	case p.Obstacle.Kind == call.NoObstacle, p.Obstacle.Kind == call.ObstacleDelay:
		return nil
	case p.Obstacle.Kind != call.ObstacleLimit:
		return model.Errorf(model.FailedPrecondition, "%s", p.Waits)
	case p.Lag <= p.Leased:
		return nil // the limit holds nothing back
	}
	return model.Errorf(model.ResourceExhausted, "%s", p.Waits)
}

func fromKeyHash(hash model.KeyHash) tapedeckv1.KeyHash {
	if hash == model.Murmur2 {
		return tapedeckv1.KeyHash_KEY_HASH_MURMUR2
	}
	return tapedeckv1.KeyHash_KEY_HASH_XXH64
}
