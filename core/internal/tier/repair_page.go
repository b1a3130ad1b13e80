package tier

import (
	"errors"
	"maps"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// pageRetryIntervals is the pause after a page could not be derived. An attempt reads all objects of the page.
const pageRetryIntervals = 60

var errPageDiffers = errors.New("the objects that it lists give another page")

// recreatePage derives a lost page from the objects that it lists, and writes it under the same key.
// The hash in the key proves that the content is the same.
func (s *Service) recreatePage(g model.GroupID, page Ref, done func(error)) {
	if page.Cluster != s.Cluster {
		done(errors.New("another cluster wrote it"))
		return
	}
	now := s.Now()
	maps.DeleteFunc(s.pageRetryAt, func(_ string, at model.Mono) bool { return at <= now })
	key := page.Key(g)
	if _, paused := s.pageRetryAt[key]; paused {
		done(errPageDiffers)
		return
	}
	write := func(refs []Ref, err error) {
		if err != nil {
			done(err)
			return
		}
		data, ok := encodePageWithHash(refs, page.Hash)
		if !ok {
			s.pageRetryAt[key] = s.Now().Add(pageRetryIntervals * s.Interval)
			done(errPageDiffers)
			return
		}
		s.Put(key, data, done)
	}
	if page.Level == 1 {
		s.deriveObjectRefs(g, page, write)
		return
	}
	s.derivePageRefs(g, page, nil, keyBefore(page.Cluster, g, page.Base), write)
}

// encodePageWithHash looks for the salt with which a page of refs has the given hash.
func encodePageWithHash(refs []Ref, hash uint64) (data []byte, ok bool) {
	for salt := range uint32(maxSalt + 1) {
		data = wire.Encode(&index{salt: salt, refs: refs})
		if xxhash.Sum64(data) == hash {
			return data, true
		}
	}
	return nil, false
}

// keyBefore returns a key that sorts right before those of the objects and pages that start at an offset.
func keyBefore(cluster uint64, g model.GroupID, base model.Offset) string {
	return DataPrefix(cluster, g) + Name(uint64(base), 0, 0)
}

// deriveObjectRefs reads the Refs of the data objects within a page's offsets.
func (s *Service) deriveObjectRefs(g model.GroupID, page Ref, done func([]Ref, error)) {
	b := s.NewRebuild(page.Cluster, g)
	b.after = keyBefore(page.Cluster, g, page.Base)
	b.end = page.End
	b.Run(func(err error) {
		// Objects do not record ages. The age clock keeps its distance from the append times,
		// unless the leader's wall clock was distrusted in between.
		distance := page.LastTime - page.LastAged
		refs := b.Log().Refs
		for i := range refs {
			refs[i].LastAged = refs[i].LastTime - distance
		}
		done(refs, err)
	})
}

// derivePageRefs appends the Refs of the pages that a page of pages lists, from the keys after the given one.
func (s *Service) derivePageRefs(g model.GroupID, page Ref, refs []Ref, after string, done func([]Ref, error)) {
	next := page.Base
	if len(refs) > 0 {
		next = refs[len(refs)-1].End
	}
	if next >= page.End {
		done(refs, nil)
		return
	}
	s.List(DataPrefix(page.Cluster, g), after, surveyListLimit, func(listed []model.ObjectInfo, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		for _, o := range listed {
			base, _, hash, ok := ParseName(o.Key)
			if !ok || model.Offset(base) != next || !strings.HasSuffix(o.Key, pageSuffix) {
				continue
			}
			s.Get(o.Key, o.Size, hash, func(data []byte, err error) {
				if err != nil && !errors.Is(err, ErrLost) {
					done(nil, err)
					return
				}
				var x index
				intact := err == nil && wire.Decode(data, &x) == nil && len(x.refs) > 0
				if !intact || x.refs[0].Level+2 != page.Level {
					s.derivePageRefs(g, page, refs, o.Key, done)
					return
				}
				child := pageRef(page.Cluster, x.refs, data)
				s.derivePageRefs(g, page, append(refs, child), keyBefore(page.Cluster, g, child.End), done)
			})
			return
		}
		done(refs, nil)
	})
}
