package breaker

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// An open breaker sends two kinds of probes. Scheduled ones take a failed message at growing intervals, to notice the
// end of an outage. That message may be bad, so quick probes look for a good one: they take the untried messages, and
// then the other failed ones. A *round* probes each failed message once, and the next scheduled probe starts another.

const (
	// quickInterval is the least time between any probe and a quick one.
	quickInterval = 225 * time.Millisecond
	// firstScheduledInterval is where the Schedule starts.
	firstScheduledInterval = time.Second
	// maxProbes bounds the remembered probes. The ack of an older one does not close the breaker.
	maxProbes = 128

	// These are the most that a member waits for its probe, so that members take turns.
	quickTurn     = 25 * time.Millisecond
	scheduledTurn = time.Second
)

// Probe is a message that was delivered while the breaker was open.
type Probe struct {
	call.PartitionOffset
	Failures uint32 // of the message before this delivery
	IsQuick  bool   // ProbeSent sets it
	ended    bool   // its lease has, but a late ack still shows a success
}

// prober is the probes of one opening.
type prober struct {
	recent []Probe // the oldest first
	sent   uint64  // in all openings; probes are numbered from 1
	lastAt model.Mono

	schedule Schedule
	quickAt  model.Mono // of the last quick probe; 0: there was none
	// quickFrom leaves consumers a second to finish the messages that they had received before the opening.
	quickFrom model.Mono
	untried   uint64

	round      uint64 // the number of its first probe; 0: none has begun
	roundLeft  uint64 // its remaining probes
	isRepeated bool   // it is not the first round
	// firstTryAt is the time of the latest quick probe of an untried message or in the first round; 0: there was none.
	firstTryAt model.Mono
}

func (p *prober) restart(now model.Mono) {
	p.schedule = Schedule{}
	p.schedule.Postpone(now, firstScheduledInterval)
	p.lastAt = now
	p.quickFrom = p.schedule.Next
}

// isRunning reports whether the probe with a number has not ended. The number 0 stands for none.
func (p *prober) isRunning(number uint64) bool {
	isRecent := number != 0 && number <= p.sent && p.sent-number < uint64(len(p.recent))
	return isRecent && !p.recent[len(p.recent)-1-int(p.sent-number)].ended
}

// isSearching reports whether probes have lately found a message that had not been one.
func (p *prober) isSearching(now model.Mono) bool {
	return p.firstTryAt != 0 && now < p.firstTryAt.Add(MaxProbeInterval)
}

// countRetry takes the probe of a failed message. failed is as in Backlog.
func (p *prober) countRetry(failed uint64) {
	if p.roundLeft == 0 {
		p.isRepeated = p.round != 0
		p.round = p.sent + 1
		p.roundLeft = max(failed, 1)
	}
	p.roundLeft--
}

// probeTimes returns when a member may get each kind of probe. Recent receivers wait longer, because a single broken
// member must not get every probe.
func (g *Gate) probeTimes(lastProbe uint64) (quickAt, scheduledAt model.Mono) {
	p := &g.probes
	quickAt, scheduledAt = max(p.lastAt.Add(quickInterval), p.quickFrom), p.schedule.Next
	// A slow handler must not pile up probes. The others go on, because this one can lie in a long buffer.
	if p.isRunning(lastProbe) || g.quick >= maxQuick {
		quickAt = max(quickAt, p.quickAt.Add(MaxProbeInterval))
	}
	if lastProbe == 0 || lastProbe > p.sent {
		return quickAt, scheduledAt
	}
	since := time.Duration(p.sent - lastProbe + 1)
	return quickAt.Add(quickTurn / since), scheduledAt.Add(scheduledTurn / since)
}

func (g *Gate) probeAllowance(now model.Mono, lastProbe uint64) (a Allowance) {
	quickAt, scheduledAt := g.probeTimes(lastProbe)
	isQuickDue, isScheduledDue := now >= quickAt, now >= scheduledAt
	if isQuickDue || isScheduledDue {
		a.Messages = 1
	}
	a.Untried = isQuickDue
	a.Failed = isScheduledDue || (isQuickDue && g.probes.roundLeft > 0)
	// With a slow handler both kinds are always due, and take turns.
	a.FailedFirst = isScheduledDue && g.probes.quickAt == g.probes.lastAt
	return a
}

// NextProbe returns the time of the next probe of a failed message.
func (g *Gate) NextProbe() model.Mono {
	quickAt, scheduledAt := g.probeTimes(0)
	if g.probes.roundLeft == 0 {
		return scheduledAt
	}
	return min(quickAt, scheduledAt)
}

// Round identifies the round to which the next probe of a failed message belongs. It is never 0.
func (g *Gate) Round() uint64 {
	if g.probes.roundLeft == 0 {
		return g.probes.sent + 1
	}
	return g.probes.round
}

// ProbeSent notes a probe and returns its number. failed is as in Backlog.
func (g *Gate) ProbeSent(now model.Mono, probe Probe, failed uint64) uint64 {
	p := &g.probes
	isUntried := probe.Failures == 0
	probe.IsQuick = isUntried || now < p.schedule.Next
	if isUntried {
		p.untried++
		g.quick++
	} else {
		p.countRetry(failed)
	}
	if probe.IsQuick {
		p.quickAt = now
	} else {
		p.schedule.Postpone(now, firstScheduledInterval)
	}
	if probe.IsQuick && (isUntried || !p.isRepeated) {
		p.firstTryAt = now
	}
	if len(p.recent) == maxProbes {
		p.recent = p.recent[1:]
	}
	p.recent = append(p.recent, probe)
	p.lastAt = now
	p.sent++
	return p.sent
}

// ProbeCounts returns two counters, which rise with each probe of an untried and of a failed message.
func (g *Gate) ProbeCounts() (untried, failed uint64) {
	return g.probes.untried, g.probes.sent - g.probes.untried
}

// Acked takes an ack, which covers the messages for which covers is true.
func (g *Gate) Acked(covers func(call.PartitionOffset) bool) {
	for _, p := range g.probes.recent {
		g.succeeded = g.succeeded || covers(p.PartitionOffset)
	}
}

// EndProbes calls hasEnded for each probe until that has returned true.
func (g *Gate) EndProbes(hasEnded func(Probe) bool) {
	for i := range g.probes.recent {
		if p := &g.probes.recent[i]; !p.ended {
			p.ended = hasEnded(*p)
		}
	}
}

// ForgetProbes follows a seek, after which an ack of the same offset belongs to another delivery.
func (g *Gate) ForgetProbes() { g.probes.recent = nil }
