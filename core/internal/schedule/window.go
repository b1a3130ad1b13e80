package schedule

import (
	"cmp"
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// key is the order of release.
type key struct {
	due  model.Wall
	id   model.Offset
	size int // of the record; no part of the order
}

// never sorts after the key of every message.
var never = key{due: math.MaxInt64, id: math.MaxUint64}

func (k key) compare(o key) int { return cmp.Or(cmp.Compare(k.due, o.due), cmp.Compare(k.id, o.id)) }

func (k key) before(o key) bool { return k.due < o.due || (k.due == o.due && k.id < o.id) }

func (k *key) lower(to key) {
	if to.before(*k) {
		*k = to
	}
}

func (r *Record) key() key { return key{r.Due, r.ID, r.size()} }

// size estimates a record's memory, and also stands for its size in the log.
func (r *Record) size() int { return len(r.body) + 64 }

// window holds records in the order of release, each message once.
type window struct {
	records []Record
	bytes   int
}

func (w *window) search(end int, k key) (int, bool) {
	return slices.BinarySearchFunc(w.records[:end], k, func(r Record, k key) int { return r.key().compare(k) })
}

// add copies records into the window. It reorders its argument.
func (w *window) add(records []Record) {
	// A message's last copy sorts first, so it is the one that CompactFunc keeps.
	slices.SortFunc(records, func(a, b Record) int {
		return cmp.Or(a.key().compare(b.key()), cmp.Compare(b.Offset, a.Offset))
	})
	fresh := records[:0]
	for _, r := range slices.CompactFunc(records, func(a, b Record) bool { return a.ID == b.ID }) {
		if i, found := w.search(len(w.records), r.key()); found {
			w.records[i].Offset = max(w.records[i].Offset, r.Offset) // the last copy is trimmed last
			continue
		}
		r.body = slices.Clone(r.body) // an alias would keep the whole read in memory
		fresh = append(fresh, r)
		w.bytes += r.size()
	}
	end := len(w.records)
	w.records = append(w.records, fresh...)
	for n := len(fresh); n > 0; n-- { // merges from the back, moving each record once
		i, _ := w.search(end, fresh[n-1].key())
		copy(w.records[i+n:], w.records[i:end])
		w.records[i+n-1] = fresh[n-1]
		end = i
	}
}

func (w *window) removeFirst() {
	w.bytes -= w.records[0].size()
	w.records[0] = Record{} // frees the body
	w.records = w.records[1:]
	if len(w.records) == 0 {
		w.records = nil // frees the array
	}
}

// clip frees the array if evictions have left most of it unused.
func (w *window) clip() {
	if cap(w.records) > 4*len(w.records) {
		w.records = append([]Record(nil), w.records...)
	}
}

func (w *window) removeLast() Record {
	last := len(w.records) - 1
	r := w.records[last]
	w.records[last] = Record{} // frees the body
	w.records = w.records[:last]
	w.bytes -= r.size()
	return r
}
