package apptest

import (
	"context"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
)

// coordinatorOutage is how long CoordinatorChange keeps a node down. The other nodes elect a leader meanwhile.
const coordinatorOutage = 3 * time.Second

// changeCoordinator forces a rebalance, and crashes a group's coordinator when one of the test's clients joins.
func (f injection) changeCoordinator() {
	ctx, cancel := context.WithTimeout(f.healed, f.For)
	defer cancel()
	// The leaders are read in advance, because a join can be over within milliseconds.
	cluster, err := f.admin.GetCluster(ctx)
	if err != nil {
		return // other faults have made the cluster unavailable
	}
	process := f.network.Process(rebalanceHost)
	defer process.Kill()
	var rebalance sync.WaitGroup
	defer rebalance.Wait()
	rebalance.Go(func() { f.rebalanceGroups(f.clientConfig(process)) })

	select {
	case <-ctx.Done():
	case group := <-f.joins:
		crash := f
		crash.Target = coordinatorOf(cluster.GetGroups(), group)
		crash.For = coordinatorOutage
		if crash.Target != "" {
			crash.outage((*node).crash, crash.node())
		}
	}
}

// announceJoin tells a waiting CoordinatorChange that a client of the test is joining a consumer group.
func (c *Cluster) announceJoin(host string, request call.Client) {
	group := ""
	switch q := request.(type) {
	case *call.JoinGroup:
		group = q.Group
	case *call.ConsumerHeartbeat:
		if q.HasOwned || (q.Share && q.HasTopics) { // it joins, or confirms a change of its partitions
			group = q.Group
		}
	}
	if group == "" || host == rebalanceHost {
		return
	}
	select {
	case c.joins <- group:
	default:
	}
}

// coordinatorOf returns the node that leads a consumer group's coordinator, or "" if there is none.
func coordinatorOf(raftGroups []*tapedeckv1.GroupInfo, group string) string {
	leaders := map[uint64]string{}
	for _, g := range raftGroups {
		if g.GetKind() == tapedeckv1.GroupKind_GROUP_KIND_COORDINATOR {
			leaders[g.GetId()] = g.GetLeader()
		}
	}
	if len(leaders) == 0 {
		return ""
	}
	return leaders[uint64(call.GroupCoordinator(group, uint32(len(leaders))))]
}
