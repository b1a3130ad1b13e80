package partition

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/filter"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// filterExpansion is how many times its byte limit a filtered read may decompress,
	// up to maxReadBytes. The first batch always fits.
	filterExpansion = 4
	// maxFilteredRanges bounds ReadResult.Filtered. The read ends before the next range.
	maxFilteredRanges = 4096
	// maxWholeScanBytes is the expanded size up to which a batch is filtered to its end, however few messages
	// the reader wants.
	maxWholeScanBytes = 64 << 10
)

// postpone reports whether the read has to wait because the step has used its budget or
// too much data waits for filtering. The read then starts over in a later step.
func (m *Machine) postpone(h group.Host, r *reader) bool {
	if !h.Exhausted() && (r.filter == nil || !h.Backlogged(work.Flow{Topic: m.cfg.Topic})) {
		return false
	}
	m.submit(h, r, &work.Job{Done: func() { m.judge(h, r) }})
	return true
}

func (m *Machine) submit(h group.Host, r *reader, j *work.Job) {
	j.Flow, j.Canceled = work.Flow{Topic: m.cfg.Topic}, func() bool { return m.readers[r.ref] != r }
	h.Submit(j)
}

// sift answers a read with what its filter wants. The filter runs outside the step.
func (m *Machine) sift(h group.Host, r *reader, res *call.ReadResult) {
	if m.postpone(h, r) {
		return
	}
	var views []batch.View
	size, limit := 0, min(filterExpansion*r.maxBytes, maxReadBytes)
	for run := res.Run; len(run) > 0; {
		v, err := batch.ParseHeader(run)
		if err != nil || size > 0 && size+v.ExpandedSize() > limit {
			break
		}
		views, size, run = append(views, v), size+v.ExpandedSize(), run[len(v):]
	}
	f, from, unpack := r.filter, r.offset, m.cfg.Unpack
	matches := r.matches
	m.submit(h, r, &work.Job{Bytes: size, Held: len(res.Run),
		Run:  func() { applyFilter(res, views, from, f, matches, unpack) },
		Done: func() { m.finish(h, r, res, nil) },
	})
}

// applyFilter sets Run, Filtered and Next. Batches stay whole; those without a wanted
// message are dropped. A batch that cannot be decoded is wanted, so that nothing is left
// out by mistake. matches is call.Read.Matches.
func applyFilter(res *call.ReadResult, views []batch.View, from model.Offset, f *filter.Filter, matches int,
	unpack batch.Unpack) {
	var kept []batch.View
	keptBytes, scanned, found := 0, 0, 0
	res.Next, res.Filtered = from, nil
	for _, v := range views {
		if v.Base() > res.Next { // a gap of a compacted log
			res.Filtered = leaveOut(res.Filtered, res.Next)
			res.Filtered[len(res.Filtered)-1].To, res.Next = v.Base(), v.Base()
		}
		wanted := false
		err := v.ScanAttributes(unpack, int(res.Next-v.Base()), func(i int, attributes []batch.Attribute) bool {
			if scanned >= maxReadBytes || len(res.Filtered) >= maxFilteredRanges {
				return false
			}
			// Otherwise every small pull would filter the whole rest of the batch.
			hasEnough := matches > 0 && found >= matches
			if hasEnough && v.ExpandedSize() > maxWholeScanBytes {
				return false
			}
			if f.Match(attributes) {
				wanted = true
				found++
			} else {
				res.Filtered = leaveOut(res.Filtered, res.Next)
			}
			_, size := v.Entry(i)
			scanned += int(size)
			res.Next++
			return true
		})
		if err != nil {
			wanted, res.Next = true, v.Next()
		}
		if wanted {
			kept, keptBytes = append(kept, v), keptBytes+len(v)
		}
		if res.Next < v.Next() {
			break
		}
	}
	if keptBytes < len(res.Run) {
		res.Run = make([]byte, 0, keptBytes)
		for _, v := range kept {
			res.Run = append(res.Run, v...)
		}
	}
}

// leaveOut adds an offset above all that are there.
func leaveOut(to []call.Range, o model.Offset) []call.Range {
	if n := len(to); n > 0 && to[n-1].To == o {
		to[n-1].To++
		return to
	}
	return append(to, call.Range{From: o, To: o + 1})
}
