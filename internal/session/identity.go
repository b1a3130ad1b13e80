package session

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// identity is what a partition knows a producer by. Each partition counts sequences from 0 under each identity.
//
// A producer raises its own epoch: an anonymous one without end, and a named one within the epochs that it has
// reserved. Those are all lower than a later opening's, so a replaced producer stays fenced.
//
// A named producer without a reserved epoch opens its name again, and gets another ID if the cluster has forgotten
// the name. Each partition then finishes the batches that it has sent, and moves to the new ID.
type identity struct {
	id    model.ProducerID
	epoch model.Epoch
}

func (i identity) isAnonymous() bool {
	_, _, anonymous := i.id.Issuer()
	return anonymous
}

func (p *Producer) openRequest() *call.OpenProducerCall {
	// A name is kept once it is open, because only a newer epoch of the same ID bars late attempts of the older one.
	hasName := p.id != 0 && !p.isAnonymous()
	return &call.OpenProducerCall{Name: p.cfg.Name, Anonymous: p.cfg.Anonymous && !hasName,
		ReserveEpochs: !p.cfg.Anonymous}
}

// openingsBetween counts the openings of a name that have taken the epochs in [from, to).
func openingsBetween(from, to model.Epoch) uint64 {
	epochs := uint64(to-from) % model.RecoveryEpochs
	return epochs/model.ReservedEpochs + epochs%model.ReservedEpochs
}

// takeIdentity takes the response to OpenProducer. It returns false if more epochs went by than this producer
// asked for: another process has opened the name, and this one was replaced.
func (p *Producer) takeIdentity(r *call.OpenProducerCallResult) bool {
	if r.ID == p.id {
		if r.Epoch <= p.epoch || openingsBetween(p.first, r.Epoch) >= p.opens {
			return false
		}
	} else {
		p.opens -= p.answered // those raised the old ID's epoch
		mayHaveRival := p.id != 0 && !p.cfg.Anonymous
		if mayHaveRival && openingsBetween(1, r.Epoch) >= p.opens {
			return false
		}
		p.first, p.answered = r.Epoch, 0
	}
	p.answered++
	p.identity = identity{r.ID, r.Epoch}
	p.last = r.LastEpoch
	return true
}

// newerIdentity reports whether the producer has an identity that a partition has not used, and otherwise
// asks for one.
func (p *Producer) newerIdentity(q *partition) bool {
	hasSpareEpoch := p.isAnonymous() || p.epoch < p.last
	switch {
	case q.identity != p.identity:
	case hasSpareEpoch && !p.more:
		p.epoch++
	default:
		p.more = true
		return false
	}
	return true
}

// isUnknownID reports whether the cluster has never issued the producer's ID, as after a restore from a backup.
func isUnknownID(err *model.Error) bool {
	return err.Code == model.InvalidArgument && err.Field == "producer.id"
}
