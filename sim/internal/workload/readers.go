package workload

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// repeat acts at drawn intervals until the cluster is healed.
func (c *Client) repeat(every time.Duration, act func()) {
	c.later(c.rand.About(every), func() {
		if !c.run.resting() {
			act()
			c.repeat(every, act)
		}
	})
}

// startReader fetches a topic's partitions without a subscription, onwards and
// at times from somewhere before.
func (r *Runner) startReader(t config.TopicOptions, number int, every time.Duration) {
	c := r.NewClient(fmt.Sprintf("reader%d.%s", number, t.Name))
	next := make([]model.Offset, t.Partitions)
	c.repeat(every, func() {
		p := c.rand.IntN(int(t.Partitions))
		back := c.rand.Uint64()
		q := &call.Fetch{Topic: t.Name, Partition: model.Partition(p), Offset: next[p],
			MaxMessages: random.Pick[uint32](c.rand, 0, 2, 20), MaxBytes: random.Pick[uint32](c.rand, 0, 300),
			Wait: random.Pick(c.rand, 0, 0, 300*time.Millisecond)}
		if back%4 == 0 && next[p] > 0 {
			q.Offset = model.Offset(back / 4 % uint64(next[p]))
		}
		c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
			if err == nil {
				next[p] = max(next[p], result.(*call.FetchResult).Next)
			}
		})
	})
}

// startSeeker moves a subscription's cursors about.
func (r *Runner) startSeeker(ref string, t config.TopicOptions, every time.Duration) {
	c := r.NewClient("seeker." + ref)
	var ends []model.Offset // as last told
	c.repeat(every, func() {
		q := &call.Seek{Subscription: ref}
		switch c.rand.IntN(5) {
		case 0:
			q.To.Kind = model.StartLatest
		case 1:
			q.To = model.Start{Kind: model.StartTime,
				Time: world.Epoch + model.Wall(c.rand.Between(0, r.World.Loop.Now+time.Second))}
			if t := r.Recorder.SomeTime(t.Name, c.rand); t != 0 {
				q.To.Time = t
			}
		case 2:
			q.To.Kind = model.StartEarliest
			q.Partitions = []model.Partition{model.Partition(c.rand.IntN(int(t.Partitions)))}
		case 3:
			q.To.Kind = model.StartEarliest
		default:
			q.To.Kind = model.StartOffsets
			p := c.rand.IntN(int(t.Partitions))
			to := model.Offset(0)
			if p < len(ends) {
				to = model.Offset(c.rand.Uint64N(uint64(ends[p]) + 1))
			}
			q.Offsets = []call.PartitionOffset{{Partition: model.Partition(p), Offset: to}}
		}
		c.Ask(q, 3*time.Second, func(_ call.ClientResult, err *model.Error) {
			if err == nil {
				r.probe("seek")
			}
		})
		c.Ask(&call.GetTopic{Name: t.Name}, 2*time.Second, func(result call.ClientResult, err *model.Error) {
			if err == nil {
				ends = ends[:0]
				for _, p := range result.(*call.GetTopicResult).Partitions {
					ends = append(ends, p.HighWatermark)
				}
			}
		})
	})
}

// startKeeper takes snapshots of a subscription's cursors, seeks back to them, and
// deletes them.
func (r *Runner) startKeeper(ref string, every time.Duration) {
	c := r.NewClient("keeper." + ref)
	var names []string // that were taken, and not deleted
	taken := 0
	c.repeat(every, func() {
		switch k := c.rand.IntN(4); {
		case k == 0 && len(names) > 0:
			name := names[0]
			names = names[1:]
			c.Ask(&call.Snapshot{Subscription: ref, Name: name, Forget: true}, 3*time.Second,
				func(call.ClientResult, *model.Error) {})
		case k == 1 && len(names) > 0:
			q := &call.Seek{Subscription: ref, To: model.Start{Kind: model.StartSnapshot},
				Snapshot: names[c.rand.IntN(len(names))]}
			c.Ask(q, 3*time.Second, func(_ call.ClientResult, err *model.Error) {
				if err == nil {
					r.probe("seek to a snapshot")
				}
			})
		default:
			taken++
			name := fmt.Sprintf("at-%d", taken)
			c.Ask(&call.Snapshot{Subscription: ref, Name: name}, 3*time.Second,
				func(_ call.ClientResult, err *model.Error) {
					if err == nil {
						names = append(names, name)
					}
				})
		}
	})
}

// startDescriber reads cursors and topics freshly.
func (r *Runner) startDescriber(ref, topic string, every time.Duration) {
	c := r.NewClient("describer." + ref)
	c.repeat(every, func() {
		var q call.Client = &call.GetSubscription{Subscription: ref}
		if c.rand.IntN(4) == 0 {
			q = &call.GetTopic{Name: topic}
		}
		c.Ask(q, 2*time.Second, func(call.ClientResult, *model.Error) {})
	})
}

// startLister lists what the setup has created. No fault may hide it, and no list may have a hidden topic.
func (r *Runner) startLister() {
	const listsComplete = "lists are complete"
	c, topic, refs := r.NewClient("lister"), r.World.Opts.Topics[0].Name, slices.Clone(r.Refs)
	c.repeat(time.Second, func() {
		q := random.Pick[call.Client](c.rand, &call.ListTopics{}, &call.ListSubscriptions{}, &call.Lookup{Topic: topic})
		c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
			if err != nil {
				if err.Code == model.NotFound {
					r.World.Violate(listsComplete, "%T failed: %v", q, err)
				}
				return
			}
			switch list := result.(type) {
			case *call.ListTopicsResult:
				hasTopic := slices.ContainsFunc(list.Topics, func(t model.Topic) bool { return t.Name == topic })
				if !hasTopic || slices.ContainsFunc(list.Topics, func(t model.Topic) bool { return t.IsHidden() }) {
					r.World.Violate(listsComplete, "the topics are %+v", list.Topics)
				}
			case *call.ListSubscriptionsResult:
				for _, ref := range refs {
					if !slices.ContainsFunc(list.Subscriptions, func(s model.Subscription) bool { return s.Ref() == ref }) {
						r.World.Violate(listsComplete, "subscription %s is missing", ref)
					}
				}
			}
		})
	})
}
