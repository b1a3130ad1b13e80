// Package nodelimit has the limits that all raft groups of a node share, and the order in which they take turns.
package nodelimit

import (
	"slices"
)

// MaxCampaigns is how many groups of a node campaign at a time.
const MaxCampaigns = 64

// Campaigns lets the groups here campaign in turns. A campaign is a dozen messages
// and some writes on three nodes. When hundreds of groups lose their leader at once,
// all of them together keep the nodes from reading the votes in time: each campaign
// would be begun again before it is decided, and what it left behind would wait, too.
//
// Invariant: a group is in waiting once if its clock has run out and its turn has not
// come. Who hears of a leader meanwhile loses interest, and is passed over.
type Campaigns[G any] struct {
	Waiting []G // the clock that ran out first is first
	Running []G // at most MaxCampaigns; the caller adds those that count
}

// Next takes the first waiting group if there may be one more campaign.
func (c *Campaigns[G]) Next(ended func(G) bool) (g G, ok bool) {
	if len(c.Waiting) > 0 && len(c.Running) == MaxCampaigns {
		c.Running = slices.DeleteFunc(c.Running, ended)
	}
	if len(c.Waiting) == 0 || len(c.Running) == MaxCampaigns {
		return g, false
	}
	return pop(&c.Waiting), true
}

// pop takes the first of a queue, which does not keep it alive.
func pop[T any](queue *[]T) (first T) {
	first, (*queue)[0] = (*queue)[0], first
	*queue = (*queue)[1:]
	return first
}
