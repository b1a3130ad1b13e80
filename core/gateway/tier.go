package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// enableTiering runs then once the catalog records this node's object store, so that even a topic
// created right after the start gets the default local retention.
func (g *Gateway) enableTiering(rq *request, req call.Request, then func()) {
	_, creates := call.Unwrap(req).(*call.CreateTopic)
	if !creates || !g.cfg.ObjectStore || tier.SettingsOf(g.h.Catalog()).Enabled() {
		then()
		return
	}
	askFor(g, rq, model.MetaGroup, &call.EnableTiering{}, func(call.Response) { then() })
}

func (g *Gateway) topicTiering(t *model.Topic) call.TopicTiering {
	settings := tier.SettingsOf(g.h.Catalog())
	out := call.TopicTiering{Enabled: settings.Enabled(), LocalRetention: tier.LocalRetention(g.h.Catalog(), t)}
	if t.Settings.LocalRetentionTime != 0 || out.LocalRetention != 0 {
		out.Warning = tier.LocalRetentionWarning(g.h.Catalog(), g.cfg.ObjectStore)
	}
	return out
}

// describeTier adds the tier status to a partition whose leader has responded.
func (g *Gateway) describeTier(rq *request, id model.GroupID, deadline model.Mono, st *call.PartitionStatus,
	done func()) {
	if st.Err != nil || !tier.SettingsOf(g.h.Catalog()).Enabled() {
		done()
		return
	}
	g.askUntil(rq, id, &call.DescribeTier{}, deadline, func(resp call.Response, err *model.Error) {
		if st.Err = err; err == nil {
			st.Tier = resp.(*call.TierStatus)
			if isNewer := st.Tier.TieredEnd > st.Gaps.Skip(st.HighWatermark); isNewer {
				st.HighWatermark = st.Tier.TieredEnd
			}
		}
		done()
	})
}

// describeStoreProblem sets Waits if a partition's next message is only in an object store that its
// leader cannot use. The coordinator does not know of failed reads, so the members look healthy.
func (g *Gateway) describeStoreProblem(rq *request, id model.GroupID, p *call.SubscriptionPartition, hasMembers bool,
	done func()) {
	var st call.PartitionStatus
	g.describeTier(rq, id, rq.deadline, &st, func() {
		problem := st.Tier.ReadProblemFrom(max(p.Cursor, p.LogStart))
		// A lost object ends its consumers, so their absence is not the cause.
		if problem == call.ObjectLost || (problem == call.StoreFails && hasMembers) {
			p.Unreadable = problem
			p.Waits = "the next messages are only in the object store: " + st.Tier.Problem
			p.Obstacle = call.Obstacle{Kind: call.ObstacleFault}
		}
		done()
	})
}
