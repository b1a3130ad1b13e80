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
	deliveries map[uint64][]int // by payload: how often each message with it was delivered
	rejected   map[uint64]bool
}

func (j *judge) newLetterSource(s *sub) letterSource {
	source := letterSource{sub: s, deliveries: map[uint64][]int{}, rejected: j.rejectedPayloads(s)}
	for i := range j.h.Ops {
		if op := &j.h.Ops[i]; op.Seek != nil && op.Seek.Subscription == s.name && op.maybe() {
			source.seeks++
		}
	}
	for _, sp := range s.parts {
		deliveries := map[model.Offset]map[uint64]bool{}
		for i := range sp.gifts {
			g := &sp.gifts[i]
			if deliveries[g.offset] == nil {
				deliveries[g.offset] = map[uint64]bool{}
			}
			deliveries[g.offset][cmp.Or(g.delivery, uint64(g.op)+1<<32)] = true
		}
		for i := range sp.log.list {
			if m := &sp.log.list[i]; deliveries[m.offset] != nil {
				source.deliveries[m.payload] = append(source.deliveries[m.payload], len(deliveries[m.offset]))
			}
		}
	}
	return source
}

// givenUp returns how many messages with a payload a subscription may have given up: they were rejected or had
// their attempts, each of which was seen or may have been lost on the way.
func (j *judge) givenUp(s letterSource, payload uint64) int {
	id, t := j.topic(s.topic)
	stored := int32(1)
	if m := j.lookup(id, payload); m != nil {
		stored = max(stored, m.allowedOriginals())
	}
	stored += t.republished(payload)
	if s.create.Redriven { // a copy cannot be the cause of its own letter
		stored = max(stored-1, 1)
	}
	needed := int(s.create.Attempts) - s.members.lost
	if s.rejected[payload] || needed <= 0 {
		return int(stored)
	}
	exhausted := 0
	for _, deliveries := range s.deliveries[payload] {
		if deliveries >= needed {
			exhausted++
		}
	}
	return min(exhausted, int(stored))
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

// judgeLetter checks the nth letter with a payload. A message can become a letter once, and again after each seek.
func (j *judge) judgeLetter(p *part, m *LogMessage, nth int, sources []letterSource) {
	allowed, most, limit := 0, 0, sources[0].create.Attempts
	for _, s := range sources {
		allowed += j.givenUp(s, m.Payload) * (1 + s.seeks)
		for _, deliveries := range s.deliveries[m.Payload] {
			if deliveries > most {
				most, limit = deliveries, s.create.Attempts
			}
		}
	}
	j.checked(DeadLetterEarly)
	if allowed == 0 {
		j.fail(DeadLetterEarly, nil, "%s: offset %d was dead-lettered after %d of %d allowed deliveries",
			p.name, m.Offset, most, limit)
	}
	j.checked(DeadLetterTwice)
	if nth > max(allowed, 1) {
		j.fail(DeadLetterTwice, nil, "%s: offset %d is copy %d of a dead letter, and the history explains %d",
			p.name, m.Offset, nth, allowed)
	}
}
