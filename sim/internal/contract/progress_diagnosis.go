package contract

import (
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

const (
	judgeEvery = 4 * time.Second
	// progressStuckAfter is short enough for a run to outlast it twice.
	progressStuckAfter = 20 * time.Second
)

// judgeDiagnosis has the monitor compare the diagnosis with the true state, every few seconds.
func (r *progressRun) judgeDiagnosis() {
	if r.Loop.Now < r.judgedAt+judgeEvery || r.Loop.Now < r.failedOverAt {
		return
	}
	r.judgedAt = r.Loop.Now
	d := diagnosis.Of(r.subscription())
	verdict := progressVerdict{Alarm: d.Alarm, Cause: d.Cause, Text: d.Summary + " " + d.Advice,
		SuggestsSkip: strings.Contains(d.Advice, "subscription skip")}
	if d.MessageIsCause {
		verdict.Blamed = r.monitor.Message(d.Message.Partition, d.Message.Offset)
	}
	r.monitor.judge(verdict)
}

// favorLostMessages breaks the owner of some partitions for long enough that its dead letters must be an alarm.
func (p *progressPlan) favorLostMessages(s *random.Stream) {
	p.nodes = 1
	p.partitions = 4
	p.keys = max(p.keys, 100)
	p.settings.Mode = model.ModeOrdered
	p.settings.KeyOrdered = false
	p.settings.CircuitBreaker = model.Off
	p.settings.MaxAttempts = random.Pick[uint32](s, 1, 2)
	p.settings.DeadLetterTopic = "dead"
	p.job = time.Second
	p.failsFast = true
	p.workers = random.Pick(s, 2, 4)
	p.handlers = 1
	p.maxBatch = 0
	p.hasUnequal = false
	p.backlog = 0
	p.load = 150 / p.workers
	p.events = nil
	p.opening = &progressEvent{name: "a worker breaks for good", run: func(r *progressRun) {
		r.breakWorker()
		r.observe(time.Minute)
	}}
}

// favorHungHandler makes the only handler hang while the first messages of other partitions wait in its buffer.
func (p *progressPlan) favorHungHandler() {
	p.partitions = 4
	p.keys = max(p.keys, 100)
	p.settings.Mode = model.ModeOrdered
	p.settings.KeyOrdered = false
	p.settings.StuckAfter = progressStuckAfter
	p.job = 300 * time.Millisecond
	p.workers = 1
	p.handlers = 1
	p.maxBatch = 0
	p.hasUnequal = false
	p.backlog = 60
	p.opening = &progressEvent{name: "a worker stalls", run: (*progressRun).stallWorker}
}
