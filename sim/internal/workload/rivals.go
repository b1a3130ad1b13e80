package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// rival is one of two processes that publish under one name: each time the newer
// one opens the producer it fences the older one, which does not know and goes on.
type rival struct {
	id    model.ProducerID
	epoch model.Epoch
	next  model.Sequence
	sent  []byte // the payload at next, if its outcome is not known yet
	busy  bool
}

// startRivals runs such a pair on a topic's first partition.
func (r *Runner) startRivals(topic string, every time.Duration) {
	c := r.NewClient("rivals." + topic)
	key := r.keyIn(topic, 0, c.name)
	var newer, older rival
	sent := 0
	opening := false
	open := func() {
		opening = true
		q := &call.OpenProducerCall{Name: c.name, Fence: true, Topic: topic, Partitions: []model.Partition{0}}
		c.Ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
			if opening = false; err == nil {
				res := result.(*call.OpenProducerCallResult)
				older, newer = newer, rival{id: res.ID, epoch: res.Epoch}
				r.probe("rival fenced")
			}
		})
	}
	publish := func(who *rival) {
		if who.id == 0 || who.busy {
			return
		}
		if who.sent == nil {
			sent++
			who.sent = fmt.Appendf(nil, "%s-%d", c.name, sent)
		}
		who.busy = true
		me := *who
		q := &call.Publish{Topic: topic, HasPartition: true, Producer: me.id, Epoch: me.epoch, Sequence: me.next,
			Messages: []batch.Message{{Key: key, Payload: me.sent}}}
		c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
			if who.epoch != me.epoch {
				who = &older // it was fenced meanwhile
			}
			if who.epoch != me.epoch {
				return
			}
			who.busy = false
			if err == nil && result.(*call.PublishResult).Results[0].Err == nil {
				who.next, who.sent = me.next+1, nil
			}
		})
	}
	c.repeat(every, func() {
		switch d := c.rand.IntN(12); {
		case newer.id == 0 || d == 0:
			if !opening {
				open()
			}
		case d < 5:
			publish(&older)
		default:
			publish(&newer)
		}
	})
}

// startLate runs a producer by hand that retries its first message when it has long
// been followed by more than a partition remembers.
func (r *Runner) startLate(topic string) {
	c := r.NewClient("late." + topic)
	key := r.keyIn(topic, 0, c.name)
	var me rival
	publish := func(at model.Sequence, done func(stored bool)) {
		q := &call.Publish{Topic: topic, HasPartition: true, Producer: me.id, Epoch: me.epoch, Sequence: at,
			Messages: []batch.Message{{Key: key, Payload: fmt.Appendf(nil, "%s-%d", c.name, at)}}}
		c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
			done(err == nil && result.(*call.PublishResult).Results[0].Err == nil)
		})
	}
	c.repeat(40*time.Millisecond, func() {
		switch {
		case me.busy:
		case me.id == 0:
			me.busy = true
			q := &call.OpenProducerCall{Name: c.name, Topic: topic, Partitions: []model.Partition{0}}
			c.Ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
				if me.busy = false; err == nil {
					res := result.(*call.OpenProducerCallResult)
					me.id, me.epoch = res.ID, res.Epoch
				}
			})
		case me.next <= model.ProducerMemory:
			me.busy = true
			publish(me.next, func(stored bool) {
				if me.busy = false; stored {
					me.next++
				}
			})
		case c.rand.IntN(50) == 0:
			publish(0, func(bool) {})
		}
	})
}

// keepsFor is within what time a quiet partition lets go of everything: twice the
// longest retention of a run, to roll and then to expire, and some seconds.
const keepsFor = 45 * time.Second

// keeps says which partition still holds messages that are older than its topic
// keeps them, although nothing is published any more.
func (r *Runner) keeps() string {
	o := &r.World.Opts
	cat, why := r.World.Catalog()
	if why != "" {
		return why
	}
	for i := range o.Topics {
		t, ok := cat.Topic(o.Topics[i].Name)
		if !ok || o.Topics[i].RetentionTime == 0 {
			continue
		}
		for p, g := range t.Partitions {
			lead := r.World.LeaderOf(g)
			if lead == nil {
				return fmt.Sprintf("retention: %s/%d has no leader", t.Name, p)
			}
			m, ok := lead.Host.Shard().Replica(g).Machine().(world.Holder)
			if ok && m.ReadStart() < m.HighWatermark() && !r.World.MayPauseDeletion(g) {
				return fmt.Sprintf("retention: %s/%d still holds [%d, %d), published before everything was healed", t.Name, p,
					m.ReadStart(), m.HighWatermark())
			}
		}
	}
	return ""
}
