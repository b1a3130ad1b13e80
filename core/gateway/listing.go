package gateway

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file finds a page of the catalog's topics or subscriptions, at a cost that depends on the page and not on
// the size of the catalog. It keeps a sorted index for each order, and renews that when the catalog's list has changed.
//
// The caller passes the list as the catalog has returned it. The catalog never changes such a list or its items.

// maxIndexes bounds the orders of one list. The product has fewer.
const maxIndexes = 16

// pager has the indexes of one of the catalog's lists. The zero value is ready.
type pager[T any] struct {
	indexes map[indexID[T]]*index[T]
}

// pageQuery is a page with the conditions that the node adds.
type pageQuery[T any] struct {
	call.CatalogPage[T]
	// TopicOf, if set, limits the page to the items for which it returns Topic. It is the same for all queries.
	TopicOf func(*T) model.TopicID
	Topic   model.TopicID
	// IsVisible reports whether the caller may see an item. The others do not count toward the limit.
	IsVisible func(*T) bool
}

type indexID[T any] struct {
	order   call.Order[T]
	byTopic bool
}

type index[T any] struct {
	source  []*T       // the list that the entries are for
	entries []entry[T] // by topic and key
}

type entry[T any] struct {
	topic model.TopicID // 0 unless the index is by topic
	key   string
	item  *T
}

func compareEntries[T any](a, b entry[T]) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), strings.Compare(a.key, b.key))
}

// Page returns copies of the items that q selects. q must have an order.
func (p *pager[T]) Page(list []*T, q pageQuery[T]) (page []T) {
	entries := p.indexFor(list, q).entries
	first := sort.Search(len(entries), func(i int) bool {
		e := entries[i]
		return e.topic > q.Topic || (e.topic == q.Topic && e.key > q.After && e.key >= q.Prefix)
	})
	for _, e := range entries[first:] {
		isFull := q.Limit > 0 && len(page) == q.Limit
		if isFull || e.topic != q.Topic || !strings.HasPrefix(e.key, q.Prefix) {
			break
		}
		if q.IsVisible(e.item) {
			page = append(page, *e.item)
		}
	}
	return page
}

func (p *pager[T]) indexFor(list []*T, q pageQuery[T]) *index[T] {
	id := indexID[T]{q.Order, q.TopicOf != nil}
	x := p.indexes[id]
	if x == nil {
		if p.indexes == nil || len(p.indexes) == maxIndexes {
			p.indexes = map[indexID[T]]*index[T]{}
		}
		x = &index[T]{}
		p.indexes[id] = x
	}
	isCurrent := len(list) == len(x.source) && (len(list) == 0 || &list[0] == &x.source[0])
	if !isCurrent {
		x.renew(list, q)
	}
	return x
}

// renew computes keys only for new items, because a key can take a hash.
func (x *index[T]) renew(list []*T, q pageQuery[T]) {
	keys := make(map[*T]string, len(x.entries))
	for _, e := range x.entries {
		keys[e.item] = e.key
	}
	x.source = list
	x.entries = make([]entry[T], len(list))
	for i, item := range list {
		key, known := keys[item]
		if !known {
			key = q.Order.Key(item)
		}
		x.entries[i] = entry[T]{key: key, item: item} // an empty key is after no page's start
		if q.TopicOf != nil {
			x.entries[i].topic = q.TopicOf(item)
		}
	}
	slices.SortFunc(x.entries, compareEntries)
}
