package dlq

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Waiting describes the letters that wait in a topic.
type Waiting struct {
	Count uint64
	// Oldest has the first waiting offset of each partition, or the end of its log.
	Oldest []call.CursorState
}

// FindWaiting passes to then the letters of a present or former dead-letter topic for which no subscription is
// responsible. Any other topic has none.
func FindWaiting(h RequestHost, catalog call.Catalog, t *model.Topic, then func(Waiting)) {
	if !t.WasDeadLetterTopic && catalog.CountDeadLetterSources(t.Name) == 0 {
		then(Waiting{})
		return
	}
	ends := make([]model.Offset, len(t.Partitions))
	for p := range ends {
		ends[p] = unwatchedEnd(catalog, t, model.Partition(p))
	}
	var found Waiting
	var findFrom func(p int)
	findFrom = func(p int) {
		if p == len(ends) {
			then(found)
			return
		}
		h.Call(t.Partitions[p], &call.ListOpen{To: ends[p], Retained: true, Limit: 1}, func(resp call.Response) {
			open := resp.(*call.OpenOffsets)
			oldest := call.CursorState{Partition: model.Partition(p), Cursor: open.End}
			// ListOpen takes an end of 0 for the end of the log.
			if ends[p] > 0 && len(open.Offsets) > 0 {
				found.Count += open.Count
				oldest.Cursor = open.Offsets[0]
			}
			found.Oldest = append(found.Oldest, oldest)
			findFrom(p + 1)
		})
	}
	findFrom(0)
}
