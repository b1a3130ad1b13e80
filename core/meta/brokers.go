package meta

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Brokers implements model.Catalog.
func (s *state) Brokers() []model.Broker { return s.brokers }

func (s *state) registerBroker(r *call.RegisterBroker) *model.Error {
	if _, ok := s.node(r.Node); !ok {
		return nodeNotFound(r.Node)
	}
	s.brokers = slices.Clone(s.brokers)
	s.diff.Brokers = true
	if i := slices.IndexFunc(s.brokers, func(b model.Broker) bool { return b.Node == r.Node }); i >= 0 {
		s.brokers[i].Address = r.Address
	} else if r.Address != "" {
		s.lastBroker++
		s.brokers = append(s.brokers, model.Broker{ID: s.lastBroker, Node: r.Node, Address: r.Address})
	}
	return nil
}

// dropBrokers forgets the brokers of removed nodes.
func (s *state) dropBrokers() {
	before := len(s.brokers)
	s.brokers = slices.DeleteFunc(slices.Clone(s.brokers), func(b model.Broker) bool {
		_, ok := s.node(b.Node)
		return !ok
	})
	s.diff.Brokers = s.diff.Brokers || len(s.brokers) != before
}

func (s *state) codeBrokers(c *wire.Codec) {
	wire.Int(c, &s.lastBroker)
	wire.Slice(c, &s.brokers, func(c *wire.Codec, b *model.Broker) {
		wire.Int(c, &b.ID)
		wire.String(c, &b.Node)
		wire.String(c, &b.Address)
	})
}
