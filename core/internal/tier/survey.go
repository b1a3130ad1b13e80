package tier

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const (
	surveyListLimit = 1000
	// maxConfirmations is how many objects a survey finds lost by reading before it trusts the listing.
	maxConfirmations = 16
	indexLengthBytes = 4
)

// readIndex downloads and verifies the index of a data object or page, bypassing the cache.
func (s *Service) readIndex(g model.GroupID, r Ref, done func(*index, error)) {
	s.get(r.Key(g), []block{r.indexBlock()}, func(data []byte, err error) {
		x := &index{}
		if err == nil && (wire.Decode(data, x) != nil || !x.describes(&r)) {
			err = fmt.Errorf("object %s %w: its index is invalid", r.Key(g), ErrLost)
		}
		done(x, err)
	})
}

// ReadPage downloads the Refs that a page lists.
func (s *Service) ReadPage(g model.GroupID, page Ref, done func([]Ref, error)) {
	s.readIndex(g, page, func(x *index, err error) { done(x.refs, err) })
}

// CheckFirst reads the index of the first data object that each cluster has in a log. A cluster's objects are deleted
// oldest first, so an error that wraps ErrLost reveals that a history which was undone has deleted some of them.
// The objects that a restore has inherited can stay while later ones are deleted.
func (s *Service) CheckFirst(g model.GroupID, log Log, done func(error)) {
	checked := map[uint64]bool{}
	var check func(refs []Ref)
	check = func(refs []Ref) {
		// A page lists no object of a later cluster than the one that wrote it.
		i := slices.IndexFunc(refs, func(r Ref) bool { return r.End > log.Start && !checked[r.Cluster] })
		if i < 0 {
			done(nil)
			return
		}
		s.readIndex(g, refs[i], func(x *index, err error) {
			if err != nil {
				done(err)
				return
			}
			if refs[i].Level == 0 {
				checked[refs[i].Cluster] = true
			}
			check(slices.Concat(x.refs, refs[i+1:]))
		})
	}
	check(log.Refs)
}

// Survey finds the objects of a log that are missing or truncated. It reads pages and listings, but no messages.
type Survey struct {
	Clusters []uint64 // that wrote the log's objects
	Lost     int      // objects and pages
	FirstKey string   // of those
	From, To model.Offset

	s       *Service
	group   model.GroupID
	start   model.Offset
	end     model.Offset // objects that start here or later are not checked
	reads   int          // how many more data objects are checked by their index instead of a listing
	budget  int          // how many more data objects are checked at all
	pending []Ref
	prefix  string             // of listed
	listed  []model.ObjectInfo // the objects after the last one checked
	last    bool               // no listing follows

	confirmed []Ref // the first of the lost ones
}

// NewSurvey prepares a survey of a log.
func (s *Service) NewSurvey(g model.GroupID, log Log) *Survey {
	return &Survey{s: s, group: g, start: log.Start, end: math.MaxUint64, budget: math.MaxInt, pending: log.Refs}
}

// Run completes the survey. After an error, another call continues where it stopped.
func (v *Survey) Run(done func(error)) {
	for ; len(v.pending) > 0; v.pending = v.pending[1:] {
		r := v.pending[0]
		if r.End <= v.start || r.Base >= v.end {
			continue
		}
		if v.budget == 0 {
			break
		}
		if !slices.Contains(v.Clusters, r.Cluster) {
			v.Clusters = append(v.Clusters, r.Cluster)
		}
		if r.Level > 0 {
			v.read(r, done)
			return
		}
		if v.reads > 0 {
			v.reads--
			v.read(r, done)
			return
		}
		key := r.Key(v.group)
		i, found := slices.BinarySearchFunc(v.listed, key,
			func(o model.ObjectInfo, key string) int { return strings.Compare(o.Key, key) })
		switch {
		case v.prefix != DataPrefix(r.Cluster, v.group) || i == len(v.listed) && !v.last:
			v.list(r, done)
			return
		case found && v.listed[i].Size >= int64(r.Bytes)+int64(r.IndexBytes):
		case v.Lost < maxConfirmations: // the listing may be stale
			v.read(r, done)
			return
		default:
			v.lose(r)
		}
		v.budget--
	}
	done(nil)
}

// list fetches the listing that starts with an object.
func (v *Survey) list(r Ref, done func(error)) {
	prefix, key := DataPrefix(r.Cluster, v.group), r.Key(v.group)
	v.s.List(prefix, key[:len(key)-1], surveyListLimit, func(listed []model.ObjectInfo, err error) {
		if err != nil {
			done(err)
			return
		}
		v.prefix, v.listed, v.last = prefix, listed, len(listed) < surveyListLimit
		v.Run(done)
	})
}

// read checks the next Ref by its index, and replaces a page by its entries.
func (v *Survey) read(r Ref, done func(error)) {
	v.s.readIndex(v.group, r, func(x *index, err error) {
		switch {
		case errors.Is(err, ErrLost):
			v.lose(r)
			v.pending = v.pending[1:]
		case err != nil:
			done(err)
			return
		default:
			v.pending = append(x.refs, v.pending[1:]...)
		}
		v.Run(done)
	})
}

func (v *Survey) lose(r Ref) {
	if v.Lost++; v.Lost == 1 {
		v.FirstKey, v.From = r.Key(v.group), max(r.Base, v.start)
	}
	v.To = r.End
	if v.Lost <= maxConfirmations {
		v.confirmed = append(v.confirmed, r)
	}
}
