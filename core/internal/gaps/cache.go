package gaps

import (
	"maps"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Cache has a node's searches, one for each partition. Its zero value is empty.
type Cache struct {
	searches map[model.GroupID]*Search
	pruneAt  int // the size at which the deleted partitions are dropped
}

// Search returns the search for a partition's log, or nil if that is too short for a gap.
func (c *Cache) Search(catalog call.Catalog, group model.GroupID, log Log) *Search {
	if log.Next < Unit {
		return nil
	}
	first := roundDown(log.Next)
	if s := c.searches[group]; s != nil && s.first == first {
		return s
	}
	if len(c.searches) >= c.pruneAt {
		c.prune(catalog)
	}
	s := &Search{first: first, boundary: first}
	c.searches[group] = s
	return s
}

func (c *Cache) prune(catalog call.Catalog) {
	if c.searches == nil {
		c.searches = map[model.GroupID]*Search{}
	}
	if catalog == nil { // the node's replica of the metadata is being rebuilt
		return
	}
	maps.DeleteFunc(c.searches, func(group model.GroupID, _ *Search) bool {
		_, exists := catalog.Group(group)
		return !exists
	})
	c.pruneAt = 2 * len(c.searches)
}
