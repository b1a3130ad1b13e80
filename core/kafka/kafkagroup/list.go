package kafkagroup

import (
	"math"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// List fails unless every coordinator responds, because a partial list would look complete.
func List(h Host, page call.ListGroupPage) {
	withTopics(h, func() {
		l := &groupListing{h: h, page: page}
		l.ask(call.ListGroups(page))
	})
}

// groupListing fills a page in rounds. It needs more than one if the caller may not see all groups.
type groupListing struct {
	h    Host
	page call.ListGroupPage
	out  call.GroupList
}

func (l *groupListing) ask(round call.ListGroups) {
	var groups []call.GroupSummary
	coordinators := call.CountCoordinators(l.h.Catalog())
	pending := coordinators
	collect := func(resp call.Response) {
		groups = append(groups, resp.(*call.GroupList).Groups...)
		pending--
		if pending == 0 {
			l.finishRound(round, groups)
		}
	}
	// A call can fail at once, which ends the request.
	for i := uint32(0); i < coordinators && !l.h.Ended(); i++ {
		l.h.Call(model.FirstCoordinatorGroup+model.GroupID(i), &round, collect)
	}
}

func (l *groupListing) finishRound(round call.ListGroups, groups []call.GroupSummary) {
	groups = withShareGroups(l.h.Catalog(), round, groups)
	// Beyond the limit, groups of a coordinator that has reached it would be missing.
	hasMore := round.Limit > 0 && len(groups) >= int(round.Limit)
	if hasMore {
		groups = groups[:round.Limit]
	}
	isVisible := func(string) bool { return true }
	if caller, isAuthenticated := l.h.Caller(); isAuthenticated {
		isVisible = call.PolicyOf(l.h.Catalog()).RulesOf(caller).ShowGroup
	}
	for _, g := range groups {
		if g.Name > l.page.After && isVisible(g.Name) && !l.isFull() {
			l.out.Groups = append(l.out.Groups, g)
		}
	}
	if !hasMore || l.isFull() {
		l.h.Reply(&l.out, nil)
		return
	}
	l.ask(call.ListGroups{After: groups[len(groups)-1].Name, Limit: 2 * min(round.Limit, math.MaxUint32/2)})
}

func (l *groupListing) isFull() bool {
	return l.page.Limit > 0 && len(l.out.Groups) == int(l.page.Limit)
}

// withShareGroups adds a round's share groups that only the catalog knows, and sorts all by name.
func withShareGroups(catalog call.Catalog, round call.ListGroups, groups []call.GroupSummary) []call.GroupSummary {
	names := catalog.ShareGroups()
	from, to := round.Range(len(names), func(i int) string { return names[i] })
	for _, name := range names[from:to] {
		groups = append(groups, consumergroup.EmptyShareGroup(name))
	}
	// The coordinator's summary stays ahead of the catalog's.
	slices.SortStableFunc(groups, func(a, b call.GroupSummary) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(groups, func(a, b call.GroupSummary) bool { return a.Name == b.Name })
}
