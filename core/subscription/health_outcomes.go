package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	outcomeIntervals = int64(call.OutcomeWindow / sampleInterval)
	// earlierFrom is the age, in intervals, from which they are call.Outcomes.Earlier. The newest one is incomplete.
	earlierFrom = int64(call.AlarmAfter/sampleInterval) + 1
)

// healthOutcomes counts how the deliveries of a subscription or a member have ended. Only time removes a count.
// The zero value is ready for use.
type healthOutcomes struct {
	intervals *[outcomeIntervals]outcomeInterval // nil until the first outcome
}

type outcomeInterval struct {
	number int64
	counts call.OutcomeCounts
}

func intervalOf(now model.Mono) int64 { return int64(now) / int64(sampleInterval) }

// Add counts outcomes that have just happened.
func (o *healthOutcomes) Add(now model.Mono, counts call.OutcomeCounts) {
	if o.intervals == nil {
		o.intervals = new([outcomeIntervals]outcomeInterval)
	}
	number := intervalOf(now)
	current := &o.intervals[uint64(number)%uint64(outcomeIntervals)]
	if current.number != number {
		*current = outcomeInterval{number: number}
	}
	addCounts(&current.counts, counts)
}

// Describe returns the counts of the last call.OutcomeWindow.
func (o *healthOutcomes) Describe(now model.Mono) (out call.Outcomes) {
	if o.intervals == nil {
		return out
	}
	for _, interval := range o.intervals {
		age := intervalOf(now) - interval.number
		if age >= outcomeIntervals {
			continue
		}
		addCounts(&out.All, interval.counts)
		if age < int64(samples) {
			addCounts(&out.Latest, interval.counts)
		} else if age >= earlierFrom && age < earlierFrom+int64(samples) {
			addCounts(&out.Earlier, interval.counts)
		}
	}
	return out
}

func addCounts(to *call.OutcomeCounts, counts call.OutcomeCounts) {
	to.Succeeded += counts.Succeeded
	to.Failed += counts.Failed
	to.GivenUp += counts.GivenUp
}
