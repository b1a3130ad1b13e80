package kafkaapi

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxPositions bounds the partitions of one call, which the gateway starts in a single step.
const maxPositions = model.MaxPartitions

// errRepeated is the result of a position whose partition the request has named before, with another offset or time.
var errRepeated = model.Invalid("partition", "is repeated")

func (r *request) readCode(err *model.Error) int16 { return r.code(readCode(err)) }

func readCode(err *model.Error) kafka.Code {
	if err == errRepeated {
		return kafka.InvalidRequest
	}
	return kafka.ReadCode(err)
}

// locate returns one result per position, whose Known must be zero. Each partition is asked once,
// because every repetition would take one of its places for waiting requests, or read from its disk.
func (r *request) locate(c *call.LocatePartitions) []call.LocatedPosition {
	type partition struct {
		topic  string
		id     model.TopicID
		number model.Partition
	}
	firsts := make(map[partition]int, len(c.Positions))
	first := make([]int, len(c.Positions)) // by position: the first one of its partition
	for i := range c.Positions {
		p := &c.Positions[i]
		key := partition{p.Topic, p.TopicID, p.Partition}
		at, seen := firsts[key]
		if !seen {
			at, firsts[key] = i, i
		}
		first[i] = at
	}
	if len(firsts) == len(c.Positions) {
		return r.locateDistinct(c)
	}

	distinct := &call.LocatePartitions{Poll: c.Poll, Wait: c.Wait}
	index := make([]int, len(c.Positions)) // by position: in distinct.Positions
	results := make([]call.LocatedPosition, len(c.Positions))
	for i, p := range c.Positions {
		switch {
		case first[i] == i:
			index[i], distinct.Positions = len(distinct.Positions), append(distinct.Positions, p)
		case p != c.Positions[first[i]]:
			results[i].Err, distinct.Wait = errRepeated, 0 // like any error, it ends a poll
		}
	}
	found := r.locateDistinct(distinct)
	for i := range results {
		if results[i].Err == nil {
			results[i] = found[index[first[i]]]
		}
		results[i].Index = i
	}
	return results
}

// locateDistinct is locate for distinct positions, which may have Known. A denied topic does not fail the others.
func (r *request) locateDistinct(c *call.LocatePartitions) []call.LocatedPosition {
	if len(c.Positions) > maxPositions {
		return r.locateParts(c, slices.Collect(slices.Chunk(c.Positions, maxPositions)))
	}
	result, err := submit[*call.LocatePartitionsResult](r.ctx, r, c, c.Wait)
	if err == nil {
		return result.Positions
	}
	if err.Code == model.PermissionDenied && c.Poll {
		if results := r.locateAllowed(c, err); results != nil {
			return results
		}
	}
	var topics [][]call.Position
	for rest := c.Positions; len(rest) > 0 && err.Code == model.PermissionDenied; {
		n := 1
		for n < len(rest) && rest[n].Topic == rest[0].Topic {
			n++
		}
		topics, rest = append(topics, rest[:n]), rest[n:]
	}
	if len(topics) > 1 {
		return r.locateParts(c, topics)
	}
	results := make([]call.LocatedPosition, len(c.Positions))
	for i := range results {
		results[i] = call.LocatedPosition{Err: err, Index: i}
	}
	return results
}

// locateAllowed continues a poll that was denied. It fails the denied positions itself, because a short request
// can continue a fetch session with thousands of them. It returns nil if this node's rules explain no denial.
func (r *request) locateAllowed(c *call.LocatePartitions, denial *model.Error) []call.LocatedPosition {
	rules, stale := r.server.node.Guard.RulesFor(r.ctx, func(rules auth.Rules) bool {
		return !slices.ContainsFunc(c.Positions, func(p call.Position) bool { return !rules.Allow(auth.Consume, p.Topic) })
	})
	var results []call.LocatedPosition
	allowed := &call.LocatePartitions{Poll: true} // like any error, a denial ends the wait
	var indexes []int
	for i, p := range c.Positions {
		if rules.Allow(auth.Consume, p.Topic) {
			allowed.Positions = append(allowed.Positions, p)
			indexes = append(indexes, i)
		} else {
			results = append(results, call.LocatedPosition{Err: cmp.Or(stale, denial), Index: i})
		}
	}
	if len(results) == 0 || len(indexes) == 0 {
		return results
	}
	for _, found := range r.locateDistinct(allowed) {
		found.Index = indexes[found.Index]
		results = append(results, found)
	}
	slices.SortFunc(results, func(a, b call.LocatedPosition) int { return a.Index - b.Index })
	return results
}

// locateParts makes a call without a wait for each part of c's positions.
func (r *request) locateParts(c *call.LocatePartitions, parts [][]call.Position) []call.LocatedPosition {
	results := make([][]call.LocatedPosition, len(parts))
	parallel(len(parts), func(i int) {
		results[i] = r.locateDistinct(&call.LocatePartitions{Positions: parts[i], Poll: c.Poll})
	})
	first := 0
	for i, part := range results {
		for j := range part {
			part[j].Index += first
		}
		first += len(parts[i])
	}
	return slices.Concat(results...)
}
