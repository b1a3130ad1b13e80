package apply

import (
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/meta"
)

// total is something of which a cluster can hold only a limited number.
type total struct {
	name  string
	limit int
}

var (
	totalTopics        = total{"topics", meta.MaxTopics}
	totalPartitions    = total{"partitions", meta.MaxAllPartitions}
	totalSubscriptions = total{"subscriptions", meta.MaxSubscriptions}
	totalPush          = total{"push subscriptions", meta.MaxPushSubscriptions}
	totalRules         = total{"rules", auth.MaxRules}
	totalQuotas        = total{"quotas", auth.MaxQuotas}
)

// usage counts resources. Its methods add with a sign of 1, and subtract with -1.
type usage map[total]int

func (u usage) countTopic(t *topic, sign int) {
	if t.cleanup.Compacts() {
		sign *= 2 // a hidden topic holds the compacted messages
	}
	u[totalTopics] += sign
	u[totalPartitions] += sign * int(t.partitions)
}

func (u usage) countSubscription(s *subscription, sign int) {
	u[totalSubscriptions] += sign
	if s.Push.URL != "" {
		u[totalPush] += sign
	}
}

// checkLimits follows the changes in their order, and reports the first that exceeds each limit. The cluster can
// still refuse an earlier one, because it also counts the resources that the caller does not see.
func (p *planner) checkLimits() {
	used := usage{totalRules: len(p.have.rules), totalQuotas: len(p.have.quotas)}
	for _, t := range p.have.topics {
		used.countTopic(&t, 1)
	}
	for _, s := range p.have.subscriptions {
		used.countSubscription(&s, 1)
	}
	reported := map[total]bool{}
	for _, c := range p.Changes {
		for what, added := range p.growthOf(c) {
			used[what] += added
			if added > 0 && used[what] > what.limit && !reported[what] {
				reported[what] = true
				p.found.addf(c.at, "%s would exceed the cluster's limit of %d %s", c.subject(), what.limit, what.name)
			}
		}
	}
}

func (p *planner) growthOf(c *Change) usage {
	growth := usage{}
	if c.stage.phase == takeOverPush {
		return growth // an earlier change of the subscription has been counted
	}
	net := map[string]int{create: 1, remove: -1}[c.Action]
	switch c.Kind {
	case topics.noun:
		if have, exists := p.have.topics[c.Name]; exists {
			growth.countTopic(&have, -1)
		}
		if want, isDeclared := p.files.topics[c.Name]; isDeclared {
			growth.countTopic(&want.spec, 1)
		}
	case subscriptions.noun:
		if have, exists := p.have.subscriptions[c.Name]; exists {
			growth.countSubscription(&have, -1)
		}
		if want, isDeclared := p.files.subscriptions[c.Name]; isDeclared {
			growth.countSubscription(&want.spec, 1)
		}
	case grants.noun:
		growth[totalRules] = net
	case quotas.noun:
		growth[totalQuotas] = net
	}
	return growth
}
