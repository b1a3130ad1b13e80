package kafkagroup

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// serveLists responds as the coordinators of some groups, and returns how many summaries they have sent.
func (h *fakeHost) serveLists(names []string) (summaries int) {
	for len(h.sent) > 0 {
		c := h.sent[0]
		h.sent = h.sent[1:]
		req := c.req.(*call.ListGroups)
		own := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return call.GroupCoordinator(name, 2) != c.group
		})
		list := &call.GroupList{}
		from, to := req.Range(len(own), func(i int) string { return own[i] })
		for _, name := range own[from:to] {
			list.Groups = append(list.Groups, call.GroupSummary{Name: name})
		}
		summaries += to - from
		c.then(list, (*model.Error)(nil))
	}
	return summaries
}

func TestPagesOfGroupsCostNoMoreThanTheyHold(t *testing.T) {
	var names []string
	for i := range 200 {
		names = append(names, fmt.Sprintf("%c%03d", "fh"[i/100], i))
	}
	want := slices.Insert(slices.Clone(names), 100, "g") // only the catalog has it
	var got []string
	summaries := 0
	for page := (call.ListGroupPage{Limit: 7}); ; page.After = got[len(got)-1] {
		h := newHost(t)
		h.latest.sub = subscriptionOfG()
		List(h, page)
		summaries += h.serveLists(names)
		groups := resultOf[*call.GroupList](h).Groups
		for _, g := range groups {
			got = append(got, g.Name)
		}
		if len(groups) != int(page.Limit) {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the pages list %v", got)
	}
	if summaries > 2*len(want) {
		t.Errorf("two coordinators sent %d summaries of %d groups", summaries, len(names))
	}
}
