package meta

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// producer is a name that was opened. Ids are given in the order of the list: each
// name has the one after that of the entry before it.
type producer struct {
	name string // empty: of so many names as epoch says only the ids are known
	// epoch is the last one given.
	epoch model.Epoch
	id    model.ProducerID // of the entry's last name; it follows from the list
}

// ids is how many ids an entry stands for.
func (p *producer) ids() model.ProducerID {
	if p.name == "" {
		return model.ProducerID(p.epoch)
	}
	return 1
}

func (s *state) lastProducer() model.ProducerID {
	if len(s.producers) == 0 {
		return 0
	}
	return s.producers[len(s.producers)-1].id
}

// Producer implements model.Catalog. Of an id whose name is forgotten any epoch may
// have been given.
func (s *state) Producer(id model.ProducerID) (model.Epoch, bool) {
	if issuer, serial, anonymous := id.Issuer(); anonymous {
		last, ok := s.Producer(issuer)
		return math.MaxUint64, ok && serial <= last
	}
	if id <= s.origin.LastProducer || id > s.lastProducer() {
		return 0, false
	}
	i, _ := slices.BinarySearchFunc(s.producers, id,
		func(p producer, id model.ProducerID) int { return cmp.Compare(p.id, id) })
	if s.producers[i].name == "" {
		return math.MaxUint64, true
	}
	return s.producers[i].epoch, true
}

// openProducer gives a name its id, and the next epoch.
func (s *state) openProducer(r *call.OpenProducer) (call.Response, *model.Error) {
	i, ok := s.index.producer[r.Name]
	if !ok {
		if len(s.producers) >= maxProducers {
			s.forgetProducers(maxProducers / 2)
		}
		i = len(s.producers)
		s.producers = append(s.producers, producer{name: r.Name, id: s.lastProducer() + 1})
		s.index.producer[r.Name] = i
	}
	p := &s.producers[i]
	p.epoch++
	return &call.ProducerOpened{ID: p.id, Epoch: p.epoch}, nil
}

// forgetProducers forgets so many of the names, the oldest first: of those that were opened
// but once, as names are that a process draws at random, and then of the others. Who
// uses their ids goes on; whoever opens such a name again gets a new id, and fences
// nobody.
func (s *state) forgetProducers(left int) {
	for _, all := range []bool{false, true} {
		for i := 0; i < len(s.producers) && left > 0; i++ {
			if p := &s.producers[i]; p.name != "" && (all || p.epoch == 1) {
				*p = producer{epoch: 1, id: p.id}
				left--
			}
		}
	}
	kept := s.producers[:0]
	for _, p := range s.producers {
		if n := len(kept); n > 0 && p.name == "" && kept[n-1].name == "" {
			kept[n-1].epoch, kept[n-1].id = kept[n-1].epoch+p.epoch, p.id
			continue
		}
		kept = append(kept, p)
	}
	clear(s.producers[len(kept):])
	s.producers = kept
	s.indexProducers()
}

// indexProducers finds ids and names of the list.
func (s *state) indexProducers() {
	s.index.producer = map[string]int{}
	last := model.ProducerID(0)
	for i := range s.producers {
		p := &s.producers[i]
		last += p.ids()
		p.id = last
		if p.name != "" {
			s.index.producer[p.name] = i
		}
	}
}

// checkProducers says which invariant the list breaks.
func (s *state) checkProducers() error {
	last := model.ProducerID(0)
	for i, p := range s.producers {
		if at, ok := s.index.producer[p.name]; p.id <= last || ok && at != i {
			return fmt.Errorf("producer %q has id %d after %d, or is duplicated", p.name, p.id, last)
		}
		last = p.id
	}
	return nil
}
