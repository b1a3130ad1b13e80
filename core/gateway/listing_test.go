package gateway

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// byAlias counts its keys.
type byAlias struct{ keys *int }

func (o byAlias) Key(s *model.Subscription) string {
	*o.keys++
	return s.Alias
}

type query = pageQuery[model.Subscription]

func aliases(page []model.Subscription) (names []string) {
	for _, s := range page {
		names = append(names, s.Alias)
	}
	return names
}

func TestPage(t *testing.T) {
	list := []*model.Subscription{{Topic: 2, Alias: "q/a"}, {Topic: 1}, {Topic: 1, Alias: "p/c"},
		{Topic: 2, Alias: "p/hidden"}, {Topic: 2, Alias: "p/z"}, {Topic: 1, Alias: "o/a"}, {Topic: 3, Alias: "p/b"}}
	var pager pager[model.Subscription]
	order := byAlias{new(int)}
	for _, row := range []struct {
		prefix, after string
		limit         int
		topic         model.TopicID
		want          string
	}{
		{want: "[o/a p/b p/c p/z q/a]"},
		{prefix: "p/", want: "[p/b p/c p/z]"},
		{prefix: "p/", after: "p/b", limit: 2, want: "[p/c p/z]"},
		{prefix: "p/", after: "p/z", want: "[]"},
		{topic: 1, want: "[o/a p/c]"},
		{topic: 2, limit: 1, want: "[p/z]"},
		{topic: 4, want: "[]"},
	} {
		q := query{Topic: row.topic, IsVisible: func(s *model.Subscription) bool { return s.Alias != "p/hidden" }}
		q.CatalogPage = call.CatalogPage[model.Subscription]{Order: order, Prefix: row.prefix, After: row.after,
			Limit: row.limit}
		if row.topic != 0 {
			q.TopicOf = func(s *model.Subscription) model.TopicID { return s.Topic }
		}
		if got := fmt.Sprint(aliases(pager.Page(list, q))); got != row.want {
			t.Errorf("%+v: got %s", row, got)
		}
	}
}

func TestAllPagesTogetherLookAtEachItemOnce(t *testing.T) {
	const items = 1000
	var list []*model.Subscription
	for i := range items {
		list = append(list, &model.Subscription{Alias: fmt.Sprint(i)})
	}
	var pager pager[model.Subscription]
	keys, looks := 0, 0
	q := query{IsVisible: func(*model.Subscription) bool { looks++; return true }}
	q.Order, q.Limit = byAlias{&keys}, 10
	var all []string
	for page := pager.Page(list, q); len(page) > 0; page = pager.Page(list, q) {
		all = append(all, aliases(page)...)
		q.After = all[len(all)-1]
		if len(all) == items/2 { // the catalog replaces an item
			list = slices.Clone(list)
			list[0] = &model.Subscription{Alias: "new"}
		}
	}
	if len(all) != items+1 || !slices.IsSorted(all) || keys != items+1 || looks != items+1 {
		t.Errorf("listing %d items took %d keys and %d looks", len(all), keys, looks)
	}
}
