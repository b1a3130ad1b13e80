package core

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// maxCampaigns is how many groups of a node campaign at a time.
const maxCampaigns = 64

// elections lets the groups here campaign in turns. A campaign is a dozen messages
// and some writes on three nodes. When hundreds of groups lose their leader at once,
// all of them together keep the nodes from reading the votes in time: each campaign
// would be begun again before it is decided, and what it left behind would wait, too.
//
// Invariant: a member is in waiting once if its clock has run out and its turn has not
// come. Who hears of a leader meanwhile loses interest, and is passed over.
type elections struct {
	waiting []*member // the clock that ran out first is first
	under   []*member // that campaign, at most maxCampaigns
}

// runs puts a group in line whose election clock has run out.
func (e *elections) runs(m *member) {
	if !m.runs {
		m.runs = true
		e.waiting = append(e.waiting, m)
	}
}

// campaign begins the next campaign if there may be one more.
func (s *Shard) campaign() bool {
	e := &s.elections
	if len(e.waiting) == 0 {
		return false
	}
	if len(e.under) == maxCampaigns {
		e.under = slices.DeleteFunc(e.under, func(m *member) bool { return m.gone || !m.r.Campaigns() })
	}
	if len(e.under) == maxCampaigns {
		return false
	}
	m := takeNext(&e.waiting, false)
	if m.runs = false; m.gone {
		return true
	}
	if m.r.Campaign() && s.peers.mostAreThere(m) {
		e.under = append(e.under, m)
	}
	s.plan(m)
	return true
}

// mostAreThere says that a group's campaign may be decided. One that cannot be ends with
// a question, and takes no turn from those that can.
func (ps *peerSet) mostAreThere(m *member) bool {
	g := m.r.Group()
	return g.GoesOnWithout(0, func(r model.Replica) bool {
		p := ps.get(r.Node)
		return p == nil || !p.down
	})
}
