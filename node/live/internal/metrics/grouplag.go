package metrics

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The code in grouplag*.go reads the lag of many consumer groups. Groups often share topics, so it asks each
// partition for its end once, however many groups read it.
//
// Call Describe and then Locate: in that order, no end is older than the offset that it is compared with.
// A diagnosis also needs Measure, which asks for the messages at each group's own offsets.

// maxParallel bounds the calls in progress.
const maxParallel = 8

// SubmitFunc makes a call.
type SubmitFunc func(ctx context.Context, c call.Client, wait time.Duration) (call.ClientResult, *model.Error)

// DescribeGroup returns a description or an error for each group. The partitions have no bounds yet.
func DescribeGroup(ctx context.Context, submit SubmitFunc, groups []call.GroupSummary,
) ([]*call.GroupDescription, []*model.Error) {
	described, errs := make([]*call.GroupDescription, len(groups)), make([]*model.Error, len(groups))
	parallel(len(groups), func(i int) {
		result, err := submit(ctx,
			&call.GetGroup{GroupRef: call.GroupRef{Group: groups[i].Name}, Members: true, Offsets: true}, 0)
		if errs[i] = err; err == nil {
			described[i] = result.(*call.GroupDescription)
		}
	})
	return described, errs
}

// LocateGroup gives each partition of the groups its bounds or an error. An unavailable partition is not a
// failure of Locate, but a topic that could not be asked is.
func LocateGroup(ctx context.Context, submit SubmitFunc, groups []*call.GroupDescription) *model.Error {
	rows := map[string][]*call.GroupPartition{} // by topic
	for _, g := range groups {
		for i, p := range g.Partitions {
			rows[p.Topic] = append(rows[p.Topic], &g.Partitions[i])
		}
	}
	topics, errs := slices.Collect(maps.Values(rows)), make([]*model.Error, len(rows))
	parallel(len(topics), func(i int) { errs[i] = locateTopic(ctx, submit, topics[i]) })
	return cmp.Or(errs...)
}

func locateTopic(ctx context.Context, submit SubmitFunc, rows []*call.GroupPartition) *model.Error {
	c, index := &call.LocatePartitions{}, map[model.Partition]int{}
	for _, p := range rows {
		if _, ok := index[p.Partition]; !ok {
			index[p.Partition] = len(c.Positions)
			c.Positions = append(c.Positions, call.Position{Topic: p.Topic, Partition: p.Partition,
				Locate: call.Locate{Where: model.Start{Kind: model.StartLatest}}, CountFrom: new(p.LagStart())})
		}
		from := c.Positions[index[p.Partition]].CountFrom
		*from = min(*from, p.LagStart())
	}
	result, err := submit(ctx, c, 0)
	for _, p := range rows {
		if p.Err = err; err == nil {
			p.LocatedPosition = result.(*call.LocatePartitionsResult).Positions[index[p.Partition]]
		}
	}
	return err
}

func parallel(n int, f func(i int)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, maxParallel)
	for i := range n {
		slots <- struct{}{}
		running.Go(func() {
			f(i)
			<-slots
		})
	}
	running.Wait()
}
