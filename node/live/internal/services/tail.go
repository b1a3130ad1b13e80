package services

import (
	"cmp"
	"context"
	"math/rand/v2"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/tail"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// tailService serves TailService.
type tailService struct{ *Dispatcher }

// Tail implements TailService.
func (s tailService) Tail(
	ctx context.Context, req *tapedeckv1.TailRequest, out tapedeckv1connect.TailServiceTailServerStream,
) error {
	cfg, failure := toTailConfig(req)
	if failure != nil {
		return s.WireError(failure)
	}
	cfg.MaxMessages = s.Control.MessageLimit(admission.Decoded, cfg.MaxMessages)
	reader, failure := tail.New(cfg)
	if failure != nil {
		return s.WireError(failure)
	}
	// The gateway checks every poll and read, but the first response precedes them.
	check := &call.CheckAccess{Permission: auth.Consume, Resource: cfg.Topic, Action: "Tail"}
	if _, failure := s.Guard.Ask(ctx, check, 0); failure != nil {
		return s.WireError(failure)
	}
	stream := &tailStream{Dispatcher: s.Dispatcher, clusterID: req.GetCursor().GetClusterId(), reader: reader, out: out,
		outcomes: make(chan tailOutcome)}
	return stream.run(ctx)
}

// checkCluster sets the stream's cluster ID, or fails if the cursor has another one. It runs before each response,
// because a node that has just started knows the ID only once it has found the topic.
func (s *tailStream) checkCluster(ctx context.Context) *model.Error {
	id, err := strconv.ParseUint(s.Engine.ClusterID(ctx), 16, 64)
	switch {
	case s.clusterID == 0:
		s.clusterID = id
	case err != nil: // the shard no longer answers
		return engine.StoppingError()
	case s.clusterID != id:
		return model.Errorf(model.NotFound, "the cursor is for a topic of cluster %s, but this is cluster %s",
			model.FormatClusterID(s.clusterID), model.FormatClusterID(id))
	}
	return nil
}

func toTailConfig(req *tapedeckv1.TailRequest) (cfg tail.Config, err *model.Error) {
	cfg = tail.Config{Topic: req.GetTopic(), Filter: req.GetFilter(), Start: model.Start{Kind: model.StartLatest},
		MaxMessages: req.GetMaxMessages(), MaxBytes: req.GetMaxBytes(), Now: access.WallNow(), FirstTurn: rand.Uint32(),
		ReportCaughtUp: req.GetReportCaughtUp(), StopAtEnd: req.GetStopAtEnd()}
	if count := len(req.GetEnds()); count > model.MaxPartitions {
		return cfg, model.Invalid("ends", "include %d partitions; a topic has at most %d", count, model.MaxPartitions)
	}
	for _, end := range req.GetEnds() {
		cfg.Ends = append(cfg.Ends,
			tail.End{Partition: model.Partition(end.GetPartition()), Offset: model.Offset(end.GetOffset())})
	}
	switch start := req.GetStart().(type) {
	case *tapedeckv1.TailRequest_Earliest:
		cfg.Start.Kind = model.StartEarliest
	case *tapedeckv1.TailRequest_Time:
		cfg.Start.Kind = model.StartTime
		cfg.Start.Time, err = moment("time", start.Time)
	case *tapedeckv1.TailRequest_Last:
		cfg.Last = start.Last
	case *tapedeckv1.TailRequest_Cursor:
		cfg.Last = start.Cursor.GetLast()
		cfg.Start.Kind = model.StartOffsets
		cfg.TopicID = model.TopicID(start.Cursor.GetTopicId())
		cfg.Positions, err = toTailPositions(start.Cursor.GetPositions())
	}
	return cfg, err
}

func toTailPositions(given []*tapedeckv1.TailPosition) ([]tail.Position, *model.Error) {
	if len(given) > model.MaxPartitions {
		return nil, model.Invalid("positions", "include %d partitions; a topic has at most %d",
			len(given), model.MaxPartitions)
	}
	positions := make([]tail.Position, len(given))
	var failure *model.Error
	for i, p := range given {
		at, err := moment("positions", p.GetTime())
		failure = cmp.Or(failure, err)
		positions[i] = tail.Position{Partition: model.Partition(p.GetPartition()), Offset: model.Offset(p.GetOffset()),
			AtTime: p.GetTime() != nil, Time: at}
	}
	return positions, failure
}

func (d *Dispatcher) fromTailUpdate(u *tail.Update) (*tapedeckv1.TailResponse, *model.Error) {
	out := &tapedeckv1.TailResponse{TopicId: uint64(u.TopicID), Warning: d.wireStatus(u.Warning),
		SupportsEnd: true, Last: u.Last, CaughtUp: u.CaughtUp}
	for _, end := range u.Ends {
		out.Ends = append(out.Ends, &tapedeckv1.TailEnd{Partition: uint32(end.Partition), Offset: uint64(end.Offset)})
	}
	for _, p := range u.Positions {
		position := &tapedeckv1.TailPosition{Partition: uint32(p.Partition), Offset: uint64(p.Offset)}
		if p.AtTime {
			position.Time = timestamppb.New(time.Unix(0, int64(p.Time)))
		}
		out.Positions = append(out.Positions, position)
	}
	for _, s := range u.Skipped {
		out.Skipped = append(out.Skipped, &tapedeckv1.SkippedRange{
			Partition: uint32(s.Partition), From: uint64(s.From), To: uint64(s.To),
		})
	}
	slicer := d.newSlicer(admission.Decoded)
	for _, r := range u.Ranges {
		err := eachMessage(slicer, r.Batches, r.From, r.To, func(m received) {
			out.Messages = append(out.Messages, fetchedMessage(uint32(r.Partition), m))
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}
