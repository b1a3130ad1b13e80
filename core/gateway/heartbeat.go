package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// extendLease gives more time for messages; without any it is the heartbeat.
func (g *Gateway) extendLease(rq *request, c *call.ExtendLease) {
	g.resolveExtension(rq, c, func(s *model.Subscription, req *call.ExtendLeases) {
		reply := func(_ call.Response, err *model.Error) { g.reply(rq, &call.Empty{}, err) }
		if len(req.Offsets) == 0 {
			heartbeat := &call.Heartbeat{Target: req.Target, Member: req.Member, Generation: req.Generation}
			g.ask(rq, s.Coordinator, heartbeat, 0, reply)
			return
		}
		g.ask(rq, s.Coordinator, req, 0, func(resp call.Response, err *model.Error) {
			if err == nil { // it fails only if the leases of all named partitions have gone to other members
				err = allFailed(resp.(*call.Acked).Results)
			}
			reply(resp, err)
		})
	})
}

// changeLeases nacks or extends leases, and passes on the coordinator's result for each.
func (g *Gateway) changeLeases(rq *request, c *call.ChangeLeases) {
	g.resolveExtension(rq, (*call.ExtendLease)(c), func(s *model.Subscription, extend *call.ExtendLeases) {
		var req call.Request = extend
		if c.Extension == 0 {
			req = &call.NackCursors{Target: extend.Target, Member: c.Member, Generation: c.Generation,
				Offsets: c.Offsets, Deliveries: c.Deliveries}
		}
		askFor(g, rq, s.Coordinator, req, func(acked *call.Acked) {
			g.reply(rq, &call.AckCallResult{Results: acked.Results, Refused: acked.Refused}, nil)
		})
	})
}

func extendUnread(g *Gateway, rq *request, c *call.ExtendUnread) {
	g.subscription(rq, c.Subscription, named{}, func(s *model.Subscription, _ *model.Topic) {
		req := &call.ExtendUnreadLeases{Target: g.targetOf(s), Member: c.Member, Deliveries: c.Deliveries,
			Extension: c.Extension}
		askFor(g, rq, s.Coordinator, req, func(result *call.UnreadExtended) { g.reply(rq, result, nil) })
	})
}

// memberHeartbeat is extendLease with a report.
func (g *Gateway) memberHeartbeat(rq *request, c *call.MemberHeartbeat) {
	g.resolveExtension(rq, &c.ExtendLease, func(s *model.Subscription, req *call.ExtendLeases) {
		report := &call.ReportMember{ExtendLeases: *req, Report: c.Report}
		askFor(g, rq, s.Coordinator, report, func(a *call.Assignment) {
			g.reply(rq, &call.MemberHeartbeatResult{Assignment: a}, nil)
		})
	})
}

func (g *Gateway) resolveExtension(rq *request, c *call.ExtendLease,
	then func(*model.Subscription, *call.ExtendLeases)) {
	if err := model.ValidateName("member", string(c.Member)); err != nil {
		g.reply(rq, nil, err)
		return
	}
	names := partitionsOf("offsets.partition", c.Offsets)
	g.subscription(rq, c.Subscription, names, func(s *model.Subscription, _ *model.Topic) {
		then(s, &call.ExtendLeases{Target: g.targetOf(s), Member: c.Member, Generation: c.Generation,
			Offsets: c.Offsets, Deliveries: c.Deliveries, Extension: c.Extension})
	})
}
