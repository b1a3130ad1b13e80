package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// ReadBack reads every partition's log and every cursor through the front door:
// the final state that the verdicts compare the history with.
func (r *Runner) ReadBack(c *Client) string {
	// All there are: an operator's creation that was given up may have come after
	// the deletion of what it made.
	var topics []model.Topic
	listed := r.must(c, &call.ListTopics{}, func(result call.ClientResult) {
		topics = result.(*call.ListTopicsResult).Topics
	})
	if stuck := r.Until(listed, "listing the topics"); stuck != "" {
		return stuck
	}
	for _, t := range topics {
		for p := range t.Partitions {
			log, stuck := r.readLog(c, t.Name, model.Partition(p))
			if stuck != "" {
				return stuck
			}
			r.Final.Logs = append(r.Final.Logs, log)
		}
	}
	return r.readCursors(c, r.Refs)
}

func (r *Runner) readCursors(c *Client, refs []string) string {
	for _, ref := range refs {
		var s checker.FinalSubscription
		finished := r.must(c, &call.GetSubscription{Subscription: ref}, func(result call.ClientResult) {
			s = checker.FinalSubscription{Subscription: ref}
			for _, p := range result.(*call.GetSubscriptionResult).Partitions {
				if p.Err == nil {
					s.Partitions = append(s.Partitions, checker.Cursor{Partition: p.Partition, Offset: p.Cursor})
				}
			}
		})
		if stuck := r.Until(finished, "reading the cursors of "+ref); stuck != "" {
			return stuck
		}
		r.Final.Subscriptions = append(r.Final.Subscriptions, s)
	}
	return ""
}

// Until runs until a call has set done; it returns what is missing when that takes too long.
func (r *Runner) Until(done *bool, what string) string {
	r.World.Run(r.World.Opts.Liveness, func() bool { return *done })
	if *done || r.World.Broken != nil {
		return ""
	}
	return what + " does not succeed"
}

// readLog fetches [log start, high watermark) of one partition.
func (r *Runner) readLog(c *Client, topic string, p model.Partition) (log checker.FinalLog, stuck string) {
	return r.readLogFrom(c, topic, p, 0)
}

// readLogFrom is readLog without the messages below an offset.
func (r *Runner) readLogFrom(c *Client, topic string, p model.Partition, from model.Offset,
) (log checker.FinalLog, stuck string) {
	log = checker.FinalLog{Topic: topic, Partition: p}
	what := fmt.Sprintf("reading %s/%d to its end", topic, p)
	finished := new(bool)
	known := r.must(c, &call.GetTopic{Name: topic}, func(result call.ClientResult) {
		for _, s := range result.(*call.GetTopicResult).Partitions {
			if s.Partition == p {
				log.LogStart = s.LogStart
			}
		}
	})
	if stuck := r.Until(known, what); stuck != "" {
		return log, stuck
	}
	log.LogStart = max(log.LogStart, from)
	at := log.LogStart
	var read func()
	read = func() {
		c.Ask(&call.Fetch{Topic: topic, Partition: p, Offset: at}, 3*time.Second,
			func(result call.ClientResult, err *model.Error) {
				if err != nil {
					if err.Reason == model.ReasonOffsetTooOld && err.Start > at {
						// Retention went on meanwhile: what was read above it stays.
						at, log.LogStart, log.Messages = err.Start, err.Start, nil
					}
					c.later(100*time.Millisecond, read)
					return
				}
				f := result.(*call.FetchResult)
				for _, v := range f.Batches {
					r.noteKeys(v)
					r.noteTags(v)
					for _, m := range world.Delivered([]batch.View{v}, 0, at, f.Next, 0) {
						log.Messages = append(log.Messages, checker.LogMessage{Offset: m.Offset, Payload: m.Payload,
							AppendTime: m.AppendTime, Producer: v.Producer(), Epoch: v.Epoch(),
							Sequence: sequenceAt(v, m.Offset), Only: r.redriving.recipient(v.Producer())})
					}
				}
				at = f.Next
				if log.HighWatermark = f.HighWatermark; at >= f.HighWatermark {
					*finished = true
					return
				}
				read()
			})
	}
	read()
	return log, r.Until(finished, what)
}

// sequenceAt returns a message's sequence. Without a producer it is 0, however the batch was cut.
func sequenceAt(v batch.View, o model.Offset) model.Sequence {
	if v.Producer() == 0 {
		return 0
	}
	return v.Sequence() + model.Sequence(o-v.Base())
}
