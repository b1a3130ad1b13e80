package refmodel

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// MaxNearDelay separates the scheduled messages that a run releases from those that stay pending.
const MaxNearDelay = time.Minute

func (g *Generator) schedule() call.Client {
	q := &call.Schedule{Topic: g.topic(), Start: g.option("start sequence")}
	for _, message := range g.messages() {
		m := call.ScheduledMessage{Message: message, HasPartition: g.option("partition"),
			Delay: random.Pick(g.rand, 0, time.Second/10, g.rand.Between(0, time.Second), 30*24*time.Hour)}
		if m.HasPartition {
			m.Partition = g.partition(q.Topic)
		}
		if g.option("due time") {
			m.Due, m.Delay = g.now+model.Wall(m.Delay-time.Second/20), 0
		} else if g.rarely("too distant") && g.rand.IntN(4) == 0 {
			m.Delay = model.MaxScheduleAhead + 1
		}
		q.Messages = append(q.Messages, m)
	}
	caller, o := g.number(model.StagingName(q.Topic), 0, len(q.Messages))
	q.Producer, q.Epoch, q.Sequence = o.Producer, o.Epoch, o.Sequence
	return g.as(caller, q)
}

// ListOrCancel draws a request that may overlap the release of scheduled messages.
func (g *Generator) ListOrCancel() call.Client {
	if len(g.scheduled) == 0 || g.rand.IntN(2) == 0 {
		return g.asAnyone(&call.ListScheduled{Topic: g.topic(), From: optional[model.Offset](g, "page", 1, 2, 5),
			MaxMessages: optional[uint32](g, "max messages", 1, 2, 3)})
	}
	q := &call.CancelScheduled{Topic: g.topic()}
	for range 1 + g.rand.IntN(3) {
		q.IDs = append(q.IDs, recent(g, g.scheduled, 12))
	}
	return g.asAnyone(q)
}

func (g *Generator) redrive() call.Client {
	const topic = DeadLetterTopic
	p, offset := g.partition(topic), model.Offset(g.rand.IntN(4))
	if g.rand.IntN(4) == 0 {
		second := call.PartitionOffset{Partition: model.Partition(offset % 2)} // the topic has no partition 1
		return g.asAnyone(&call.GetRedrive{Topic: topic,
			Positions: []call.PartitionOffset{{Partition: p, Offset: offset}, second}[:g.rand.IntN(3)]})
	}
	q := &call.Redrive{Topic: topic, Partition: p, End: optional[model.Offset](g, "redrive end", 1, 3, 100),
		MaxMessages: optional[uint32](g, "max messages", 1, 2, 3)}
	onlyFailed := g.option("only failed")
	if g.option("redrive one") {
		q.Only = &offset
	}
	if g.option("redrive to") && !onlyFailed {
		q.To = g.topic()
	}
	// A count decides, because another draw would change the later requests of the recorded seeds.
	g.redrives++
	switch g.redrives % 6 {
	case 3:
		q.DryRun = true
	case 4:
		return g.asAnyone(&call.DismissDeadLetters{Topic: topic, Partition: p, End: q.End, Only: q.Only})
	}
	return g.asAnyone(q)
}
