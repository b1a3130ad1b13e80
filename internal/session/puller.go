package session

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// arrivalTime is how long a pull is given to reach the coordinator before it is
// given up for a leave: one that arrives after the leave joins again, and holds
// partitions until its session ends.
const arrivalTime = 300 * time.Millisecond

// maxPace is the longest pause between pulls that bring nothing and do not wait.
const maxPace = 250 * time.Millisecond

// puller numbers, sizes and paces the pulls. It knows nothing of the messages that they bring.
type puller struct {
	cfg      *ConsumerConfig
	sequence pullSequence

	request task       // the current pull
	sentAt  model.Mono // of its latest attempt
	// firstSentAt is that of its first attempt, whose messages a later one can bring.
	firstSentAt model.Mono
	overlap     overlap
	size        pullSize
	timeout     pullTimeout

	responses uint64 // that were taken in
	lastBytes int    // of the messages of the last response
	empties   int    // pulls in a row that brought nothing and did not wait
	// mustRepeat says that the last pull was not accepted. It may have leased messages that only its repetition shows.
	mustRepeat bool

	cancelAt model.Mono // when a consumer that leaves gives up the open pulls; Never: it has, or there are none
	cancels  []uint64   // see Consumer.Cancels
}

func newPuller(cfg *ConsumerConfig) puller {
	return puller{cfg: cfg, sequence: pullSequence{next: 1}, size: newPullSize(cfg.MaxBytes), cancelAt: model.Never}
}

// begin returns the pull that becomes the current one, and its timeout. room is the number of messages that the
// consumer can take.
func (p *puller) begin(now model.Mono, id uint64, room int) (*call.Pull, time.Duration) {
	if p.sequence.restart {
		p.sequence.restart = false
		p.sequence.next = 1
		p.overlap.size = 0
	}
	p.overlap.credit = max(p.credit(room), 1)
	p.request.id = id
	p.sequence.last++
	p.sequence.current = p.sequence.last
	p.sentAt = now
	if p.request.failures == 0 {
		p.firstSentAt = now
	}
	return p.newPull(p.sequence.next, p.overlap.credit), p.timeout.begin(now, p.cfg.Wait, p.cfg.TryTimeout)
}

func (p *puller) newPull(sequence uint64, messages int) *call.Pull {
	return &call.Pull{Subscription: p.cfg.Subscription, Static: p.cfg.Static, PullSequence: sequence,
		MaxMessages: uint32(messages), MaxBytes: uint32(p.size.limit), Wait: p.cfg.Wait, Started: p.cfg.Started}
}

// end precedes the handling of the current pull's outcome. r is nil after an error.
func (p *puller) end(now model.Mono, r *decodedPull, err *model.Error) {
	p.adaptToLink(now, r, err)
	p.overlap.size = 0
	p.mustRepeat = true
}

// accepted makes the next pull confirm a response. isEmpty says that it brought no new message.
func (p *puller) accepted(now model.Mono, b *backoff, r *decodedPull, isEmpty bool) {
	p.request.succeeded()
	p.mustRepeat = false
	p.responses++
	p.sequence.next++
	p.noteBacklog(now, r)
	p.pace(now, b, isEmpty)
}

// pace keeps a consumer from asking in a tight loop when the broker does not wait.
func (p *puller) pace(now model.Mono, b *backoff, empty bool) {
	if !empty || (p.cfg.Wait > 0 && now.Sub(p.sentAt) >= p.cfg.Wait/2) {
		p.empties = 0
		return
	}
	p.empties++
	p.request.at = now.Add(min(b.after(p.empties, nil), maxPace))
}

// endPause ends the pause of pace, but not the backoff after a failure.
func (p *puller) endPause(now model.Mono) {
	if p.request.failures == 0 {
		p.request.at = min(p.request.at, now)
	}
}

func (p *puller) isOpen() bool { return p.request.id != 0 || len(p.overlap.ahead) > 0 }

// awaitsRetry reports whether the last pull has failed and is not yet sent again.
func (p *puller) awaitsRetry() bool { return p.request.failures > 0 && p.request.id == 0 }

// expectedBytes is the room that the responses to the open pulls and to one more need.
func (p *puller) expectedBytes() int {
	pulls := 1 + len(p.overlap.ahead)
	if p.request.id != 0 {
		pulls++
	}
	// Compressed batches and single large messages exceed MaxBytes, so the last response is the better estimate.
	// After a very large response, the upper bound allows one pull at a time, even while a slow message is held.
	return pulls * min(max(int(p.cfg.MaxBytes), p.lastBytes), p.cfg.MaxBufferedBytes/2+1)
}

// cancelSoon gives up the open pulls once they have had time to arrive.
func (p *puller) cancelSoon(now model.Mono) {
	if p.isOpen() {
		p.cancelAt = max(now, max(p.sentAt, p.overlap.lastSent).Add(arrivalTime))
	}
}

func (p *puller) cancelIfDue(now model.Mono) {
	if p.cancelAt > now {
		return
	}
	p.cancelAt = model.Never
	if p.request.id != 0 {
		p.cancels = append(p.cancels, p.request.id)
	}
	for _, a := range p.overlap.ahead {
		if !a.done {
			p.cancels = append(p.cancels, a.id)
		}
	}
}
