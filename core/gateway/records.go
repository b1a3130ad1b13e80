package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// deleteRecords resolves the offset first, so that a repeated attempt cannot delete newer messages.
func (g *Gateway) deleteRecords(rq *request, c *call.DeleteRecords) {
	g.topic(rq, c.Topic, named{"partition", c.Partition}, func(t *model.Topic) {
		group := t.Partitions[c.Partition]
		latest := &call.Locate{Where: model.Start{Kind: model.StartLatest}}
		g.askUntil(rq, group, latest, rq.deadline, func(resp call.Response, err *model.Error) {
			if err != nil {
				g.reply(rq, nil, err)
				return
			}
			l := resp.(*call.Located)
			if c.Before > l.LastPosition() && c.Before != call.AllRecords {
				g.reply(rq, nil, model.Reasoned(model.OutOfRange, model.ReasonOffsetTooNew, 0,
					"offset %d is beyond the end of the log, %d", c.Before, l.HighWatermark))
				return
			}
			// A gap at the end stays, or the readers that wait in it would be out of range.
			g.forward(rq, group, &call.LogStart{Offset: min(c.Before, l.HighWatermark)})
		})
	})
}
