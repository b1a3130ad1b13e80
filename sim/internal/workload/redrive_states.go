package workload

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

const letterWaits = "a dead letter waits until its copy is stored"

// letterState is what a GetRedrive has said about one position.
type letterState struct {
	call.PartitionOffset
	state call.LetterState
}

// letterSighting is one response that an operator got during the faults.
type letterSighting struct {
	source   int // an index of Options.Work
	redriven map[call.PartitionOffset]bool
	ends     map[model.GroupID]model.Offset // of all logs, when the response arrived
}

// recordsStates reports whether the cluster has told redriven from dismissed letters since its founding.
func (l *redriveLoad) recordsStates() bool { return l.run.World.Founded >= int(compat.V8) }

// readStates notes which letters of a partition count as redriven now.
func (l *redriveLoad) readStates(c *Client, source int, p model.Partition) {
	q := &call.GetRedrive{Topic: graveyard(source)}
	for offset := range model.Offset(positionsPerRequest) {
		q.Positions = append(q.Positions, call.PartitionOffset{Partition: p, Offset: offset})
	}
	c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
		if err != nil {
			return
		}
		seen := letterSighting{source: source, redriven: map[call.PartitionOffset]bool{},
			ends: l.run.World.Invariants.LogEnds()}
		for i, state := range result.(*call.GetRedriveResult).States {
			seen.redriven[q.Positions[i]] = state == call.LetterRedriven
		}
		l.sightings = append(l.sightings, seen)
	})
}

// checkState requires a cause for each letter of the final logs that does not wait.
func (l *redriveLoad) checkState(topic string, letter letterState) {
	lacksCause := letter.state == call.LetterHandled && l.recordsStates()
	lacksDismissal := letter.state == call.LetterDismissed && !l.dismissed[topic]
	if lacksCause || lacksDismissal {
		l.run.World.Violate(letterWaits, "letter %+v of %s does not wait, but was neither redriven nor dismissed",
			letter, topic)
	}
}

// checkSightings requires that a letter's copy was in its log by the time that the letter counted as redriven.
func (l *redriveLoad) checkSightings(source int) {
	for _, seen := range l.sightings {
		if seen.source != source {
			continue
		}
		copies := l.copiesBefore(source, seen.ends)
		for _, log := range l.run.finalLogs(graveyard(source)) {
			for _, m := range log.Messages {
				if !seen.redriven[call.PartitionOffset{Partition: log.Partition, Offset: m.Offset}] {
					continue
				}
				copies[m.Payload]--
				if copies[m.Payload] < 0 {
					l.run.World.Violate(letterWaits, "letter %d@%d of %s counted as redriven before its copy was stored",
						log.Partition, m.Offset, log.Topic)
				}
			}
		}
	}
}

// copiesBefore counts, by payload, the copies of a subscription's letters that the logs held when they had these ends.
func (l *redriveLoad) copiesBefore(source int, ends map[model.GroupID]model.Offset) map[uint64]int {
	copies := map[uint64]int{}
	for _, log := range l.run.finalLogs(l.run.World.Opts.Topics[0].Name) {
		for _, m := range log.Messages {
			isCopy := l.isCopy(m.Producer) && l.producers[m.Producer] == source
			if isCopy && m.Offset < ends[l.targets[log.Partition]] {
				copies[m.Payload]++
			}
		}
	}
	return copies
}
