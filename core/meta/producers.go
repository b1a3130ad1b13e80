package meta

import (
	"cmp"
	"math"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The catalog never refuses a producer name, so at its limit it forgets others. The ID of a forgotten name stays
// valid. Whoever opens the name again gets a new ID, and fences nobody.
//
// From cluster version 7, each new name replaces the least recently used random name, or the least recently used
// chosen one if there is no random one. Gateways renew the names of producers that publish.

// nameKind tells who made a name up.
type nameKind int

const (
	randomName nameKind = iota // a client before 0.7.0, or a later one at an older node; nobody else opens it
	chosenName
	nameKinds
)

// kindOfName recognizes "go-" or "js-" and 16 hexadecimal digits. Apply depends on it.
func kindOfName(name string) nameKind {
	const prefixBytes, digits = 3, 16
	name, _, _ = strings.Cut(name, ownerSeparator)
	hasPrefix := strings.HasPrefix(name, "go-") || strings.HasPrefix(name, "js-")
	if !hasPrefix || len(name) != prefixBytes+digits {
		return chosenName
	}
	for _, c := range []byte(name[prefixBytes:]) {
		if !isHexDigit[c] {
			return chosenName
		}
	}
	return randomName
}

var isHexDigit = func() (table [256]bool) {
	for _, c := range "0123456789abcdef" {
		table[c] = true
	}
	return table
}()

// renewalsPerLimit is how often a name in use is renewed while as many names are added as the catalog holds.
const renewalsPerLimit = 10

// nameLimits is the part of the state about names that is not replicated.
type nameLimits struct {
	most      int               // 0: maxProducers
	forgotten [nameKinds]uint64 // by this machine
}

// LimitProducerNames lowers the number of names, so that a test can reach it. Apply reads the limit, so it must be
// the same for all replicas and never change. 0 is the default.
func (m *Machine) LimitProducerNames(most int) { m.state.names.most = most }

func (s *state) maxNames() int { return cmp.Or(s.names.most, maxProducers) }

func (s *state) lastProducer() model.ProducerID { return s.producers.lastID() }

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
	if p, ok := s.producers.named(id); ok {
		return p.epoch, true
	}
	return math.MaxUint64, true
}

// openProducer gives a name its id, and the next epoch.
func (s *state) openProducer(r *call.OpenProducer) (call.Response, *model.Error) {
	next := s.lastProducer() + 1
	epochs := model.Epoch(1)
	if r.ReserveEpochs {
		epochs = model.ReservedEpochs
	}
	p, known := s.producers.find(r.Name)
	if !known {
		s.makeRoomForName()
		s.producers.push(producer{name: r.Name, epoch: epochs, id: next, used: next})
		return &call.ProducerOpened{ID: next, Epoch: 1}, nil
	}
	first := p.epoch + 1
	p.epoch += epochs
	if s.recordsUseOfNames() {
		p.used = next
	}
	s.producers.update(p)
	return &call.ProducerOpened{ID: p.id, Epoch: first}, nil
}

func (s *state) makeRoomForName() {
	l := &s.producers
	if !s.recordsUseOfNames() {
		if l.entries >= s.maxNames() {
			s.forgetProducers(s.maxNames() / 2)
		}
		return
	}
	if l.nameCount() < s.maxNames() {
		return
	}
	kind := randomName
	if l.names[randomName] == 0 {
		kind = chosenName
	}
	l.remove(l.leastRecent(kind))
	s.names.forgotten[kind]++
}

// ProducerToRenew returns the named producer behind an ID, and whether a publish should renew its name.
func (s *state) ProducerToRenew(id model.ProducerID) (model.ProducerID, bool) {
	if issuer, _, anonymous := id.Issuer(); anonymous {
		id = issuer // its name says who owns the anonymous ID
	}
	p, ok := s.producers.named(id)
	if !ok {
		return 0, false
	}
	addedSince := s.lastProducer() + 1 - p.used
	return id, addedSince > model.ProducerID(s.maxNames()/renewalsPerLimit)
}

func (s *state) renewProducer(r *call.RenewProducer) {
	if p, ok := s.producers.named(r.ID); ok {
		p.used = s.lastProducer() + 1
		s.producers.update(p)
	}
}

// skipProducers makes the IDs and epochs that lost entries may have issued count as issued.
func (s *state) skipProducers() {
	var skipped producerList
	for p := range s.producers.all() {
		if p.name != "" {
			p.epoch += lostProducerEpochs
		}
		skipped.push(p)
	}
	skipped.skip(lostProducers)
	s.producers = skipped
}

// withoutNames returns a list of the IDs up to last.
func withoutNames(last model.ProducerID) (l producerList) {
	l.skip(last)
	return l
}

// NameCounts describes the producer names of a catalog.
type NameCounts struct {
	Random, Chosen                   int
	RandomForgotten, ChosenForgotten uint64 // since the node started
	// RoomUsed reaches 1 when a new name makes the catalog forget a chosen one.
	RoomUsed float64
}

// ProducerNames counts the names.
func (m *Machine) ProducerNames() NameCounts {
	s := m.state
	return NameCounts{
		Random:          s.producers.names[randomName],
		Chosen:          s.producers.names[chosenName],
		RandomForgotten: s.names.forgotten[randomName],
		ChosenForgotten: s.names.forgotten[chosenName],
		RoomUsed:        float64(s.producers.names[chosenName]) / float64(s.maxNames()),
	}
}
