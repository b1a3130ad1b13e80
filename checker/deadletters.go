package checker

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/model"
)

// deadLetters counts the messages of a subscription's dead-letter topic by payload; nil: not known.
func (j *judge) deadLetters(s *sub) map[uint64]int {
	if s.create.DeadLetters == "" {
		return nil
	}
	id, t := j.topic(s.create.DeadLetters)
	dead := map[uint64]int{}
	for number := range model.Partition(max(t.certain, t.most, 1)) {
		p := j.partIndex[partKey{id, number}]
		if p == nil || p.final == nil {
			return nil
		}
		for i := range p.final.Messages {
			dead[p.final.Messages[i].Payload]++
		}
	}
	return dead
}

// letterSource is what one subscription can have written to its dead-letter topic.
type letterSource struct {
	*sub
	seeks      int
	deliveries map[uint64]map[uint64]bool // by payload
	rejected   map[uint64]bool
}

func (j *judge) newLetterSource(s *sub) letterSource {
	source := letterSource{sub: s, deliveries: map[uint64]map[uint64]bool{}, rejected: j.rejectedPayloads(s)}
	for i := range j.h.Ops {
		if op := &j.h.Ops[i]; op.Seek != nil && op.Seek.Subscription == s.name && op.maybe() {
			source.seeks++
		}
	}
	for _, sp := range s.parts {
		for i := range sp.gifts {
			g := &sp.gifts[i]
			if source.deliveries[g.payload] == nil {
				source.deliveries[g.payload] = map[uint64]bool{}
			}
			source.deliveries[g.payload][cmp.Or(g.delivery, uint64(g.op)+1<<32)] = true
		}
	}
	return source
}

// mayHaveGivenUp reports whether a message was rejected or had its attempts, each of which was seen or may have
// been lost on the way.
func (s letterSource) mayHaveGivenUp(payload uint64) bool {
	return s.rejected[payload] || len(s.deliveries[payload])+s.members.lost >= int(s.create.Attempts)
}

// allowedLetters returns how many letters a subscription may write for a payload: one for each time that its topic
// may hold it, and as many again after each seek.
func (j *judge) allowedLetters(s letterSource, payload uint64) int {
	id, t := j.topic(s.topic)
	copies := int32(1)
	if m := j.lookup(id, payload); m != nil {
		copies = max(copies, m.allowedOriginals())
	}
	copies += t.republished(payload)
	if s.create.Redriven { // a copy cannot be the cause of its own letter
		copies--
	}
	return int(copies) * (1 + s.seeks)
}

// judgeDeadLetters checks that the subscriptions which share a dead-letter topic together explain its messages.
func (j *judge) judgeDeadLetters() {
	sources, letters := map[int32][]letterSource{}, map[payloadKey]int{}
	for _, s := range j.subs {
		if s.create != nil && s.create.DeadLetters != "" {
			id := j.intern(s.create.DeadLetters)
			sources[id] = append(sources[id], j.newLetterSource(s))
		}
	}
	for _, p := range j.parts {
		if p.final == nil || len(sources[p.topicID]) == 0 {
			continue
		}
		for i := range p.final.Messages {
			m := &p.final.Messages[i]
			key := payloadKey{p.topicID, m.Payload}
			letters[key]++
			j.judgeLetter(p, m, letters[key], sources[p.topicID])
		}
	}
}

// judgeLetter checks the nth letter with a payload.
func (j *judge) judgeLetter(p *part, m *LogMessage, nth int, sources []letterSource) {
	allowed, isGivenUp, closest := 0, false, sources[0]
	for _, s := range sources {
		if len(s.deliveries[m.Payload]) > len(closest.deliveries[m.Payload]) {
			closest = s
		}
		if s.mayHaveGivenUp(m.Payload) {
			isGivenUp = true
			allowed += j.allowedLetters(s, m.Payload)
		}
	}
	j.checked(DeadLetterEarly)
	if !isGivenUp {
		j.fail(DeadLetterEarly, nil, "%s: offset %d was dead-lettered after %d of %d allowed deliveries",
			p.name, m.Offset, len(closest.deliveries[m.Payload]), closest.create.Attempts)
		allowed = j.allowedLetters(closest, m.Payload)
	}
	j.checked(DeadLetterTwice)
	if nth > allowed {
		j.fail(DeadLetterTwice, nil, "%s: offset %d is copy %d of a dead letter, and at most %d can be explained",
			p.name, m.Offset, nth, allowed)
	}
}
