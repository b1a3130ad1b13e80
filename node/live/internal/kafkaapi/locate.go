package kafkaapi

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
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

// locate returns one result per position. A denied topic does not fail the others. Each partition is asked once,
// because every repetition would take one of its places for waiting requests, or read from its disk.
func (r *request) locate(c *call.LocatePartitions) []call.LocatedPosition {
	first := *c
	first.Positions = make([]call.Position, 0, len(c.Positions))
	index := make(map[call.Position]int, len(c.Positions)) // in first.Positions
	keyOf := func(p call.Position) call.Position {
		p.Locate = call.Locate{}
		return p
	}
	results := make([]call.LocatedPosition, len(c.Positions))
	for i, p := range c.Positions {
		switch at, seen := index[keyOf(p)]; {
		case !seen:
			index[keyOf(p)] = len(first.Positions)
			first.Positions = append(first.Positions, p)
		case p != first.Positions[at]:
			results[i].Err, first.Wait = errRepeated, 0 // like any error, it ends a poll
		}
	}
	found := r.locateDistinct(&first)
	for i, p := range c.Positions {
		if results[i].Err == nil {
			results[i] = found[index[keyOf(p)]]
		}
	}
	return results
}

func (r *request) locateDistinct(c *call.LocatePartitions) []call.LocatedPosition {
	if len(c.Positions) > maxPositions {
		return r.locateParts(c, slices.Collect(slices.Chunk(c.Positions, maxPositions)))
	}
	result, err := submit[*call.LocatePartitionsResult](r.ctx, r, c, c.Wait)
	if err == nil {
		return result.Positions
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
	return slices.Repeat([]call.LocatedPosition{{Err: err}}, len(c.Positions))
}

// locateParts makes a call without a wait for each part of c's positions.
func (r *request) locateParts(c *call.LocatePartitions, parts [][]call.Position) []call.LocatedPosition {
	results := make([][]call.LocatedPosition, len(parts))
	parallel(len(parts), func(i int) {
		results[i] = r.locateDistinct(&call.LocatePartitions{Positions: parts[i], Poll: c.Poll})
	})
	return slices.Concat(results...)
}
