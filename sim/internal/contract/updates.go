package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// guardedUpdates draws a reader with a backlog. Updates that would reorder or delete its messages must be refused
// until it has read them. All other requests of the simulator force their updates.
func guardedUpdates(c *cluster) {
	const count, retention = 10, 30 * time.Second
	c.start(1)
	messages := c.messages(count)
	for i := range messages {
		messages[i].Key = messages[i].Payload
	}
	c.must(publishTo(0, messages...))
	isOrdered, catchUp := c.drawBehindReader(count)
	c.wait(2 * retention)

	update := func(u call.UpdateTopic) call.Client {
		u.Name = "t"
		return &call.Admin{Request: &u}
	}
	grow := update(call.UpdateTopic{Partitions: 2})
	compact := &call.Admin{Request: &call.WithOptions{Request: &call.UpdateTopic{Name: "t"},
		Cleanup: model.Cleanup{Policy: model.CleanupCompact}}}
	guarded := []call.Client{compact,
		update(call.UpdateTopic{Settings: model.TopicSettings{RetentionTime: retention}}),
		update(call.UpdateTopic{Settings: model.TopicSettings{RetentionBytes: batch.HeaderSize}})}
	if isOrdered {
		guarded = append(guarded, grow)
	}
	c.disrupt()
	c.mentions(c.refused(model.FailedPrecondition, guarded...).Message, "--force")
	c.must(update(call.UpdateTopic{Settings: model.TopicSettings{RetentionTime: time.Hour}})) // it deletes nothing yet
	c.equal("the messages after the refusals", len(c.read("t")), count)

	catchUp()
	c.disrupt()
	allowed := random.Pick(c.rand, guarded...)
	c.must(allowed)
	if allowed == compact {
		c.refused(model.FailedPrecondition, grow)
	}
}

// drawBehindReader makes a subscription or a consumer group that lacks some of the messages of "t".
func (c *cluster) drawBehindReader(count int) (isOrdered bool, catchUp func()) {
	read := c.rand.IntN(count)
	if c.coin() {
		s := random.Pick(c.rand, settings{}, settings{Mode: model.ModeShared},
			settings{Mode: model.ModeShared, KeyOrdered: true})
		c.subscribeExactly("s", s)
		m := c.member(sub)
		pulled := m.pullAll()
		m.ack(pulled[:read])
		return s.Mode != model.ModeShared || s.KeyOrdered, func() { m.ack(pulled[read:]) }
	}
	cause := func() diagnosis.Cause {
		return diagnosis.OfGroup(c.must(call.GetGroupLag(lossGroup.Group)).(*call.GroupDescription)).Cause
	}
	c.commitAlone(int64(read))
	return true, func() {
		// The age of the backlog is another request's, so this description proves neither health nor a fault.
		c.equal("the diagnosis of a group with a backlog", cause(), diagnosis.Unknown)
		c.commitAlone(int64(count))
		c.equal("the diagnosis of a group without a backlog", cause(), diagnosis.OK)
	}
}
