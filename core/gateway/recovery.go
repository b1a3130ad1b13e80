package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func namesLostNodes(c call.Client) bool {
	r, ok := c.(*call.RecoverCluster)
	return ok && len(r.Lost) > 0
}

// recoverCluster leaves a plan or recovery to the node, because the metadata may have no leader.
func recoverCluster(g *Gateway, rq *request, c *call.RecoverCluster) {
	if len(c.Lost) == 0 {
		g.forward(rq, model.MetaGroup, c)
		return
	}
	g.timers.start(rq, rq.deadline, func() {
		err := model.Errorf(model.DeadlineExceeded, "the plan was not ready before the deadline; allow more time")
		if c.Confirm {
			err = model.Reasoned(model.DeadlineExceeded, model.ReasonUnknownOutcome, retryPause,
				"no response before the deadline; the recovery may have started, so repeat the request")
		}
		g.reply(rq, nil, err)
	})
	isWaiting := func() bool { return !rq.done }
	g.h.Recover(c, isWaiting, func(status *call.RecoveryStatus, err *model.Error) {
		if err != nil {
			g.reply(rq, nil, err)
			return
		}
		g.reply(rq, status, nil)
	})
}
