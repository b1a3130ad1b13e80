package compaction

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// warnAfter is how long a job may fail before the status shows it. Shorter failures are common in elections.
	warnAfter = 10 * time.Second
	// growthShownFor is how long the status shows a deletion that followed a pass's growth.
	growthShownFor = 24 * time.Hour
)

// failure is the outcome of a job's latest attempts.
type failure struct {
	since model.Mono // 0: the last attempt succeeded
	cause string
}

func (f *failure) observe(now model.Mono, err *model.Error) {
	if err == nil {
		*f = failure{}
		return
	}
	f.since = cmp.Or(f.since, now)
	f.cause = err.Message
}

func (f *failure) lasts(now model.Mono) bool { return f.since != 0 && now.Sub(f.since) >= warnAfter }

// growth relates the latest pass that has committed a step to the size limit.
type growth struct {
	sourceBytes, chunkBytes uint64
	deletedBelow            model.Offset // by the size limit, since its first step; 0: nothing

	warning  string // of this pass or an earlier one
	warnedAt model.Mono
}

// countStep follows a step of the running pass.
func (c *Compactor) countStep(p *pass) {
	g := &c.growth
	if !p.committed {
		p.committed = true
		g.sourceBytes = p.sourceBytes
		g.chunkBytes = 0
		g.deletedBelow = 0
	}
	for i := range p.step.Chunks {
		g.chunkBytes += p.step.Chunks[i].Bytes
	}
	c.checkGrowth()
}

// DeletedBySize says that the topic's size limit deletes the chunks below an offset.
func (c *Compactor) DeletedBySize(below model.Offset) {
	c.growth.deletedBelow = below
	c.checkGrowth()
}

// checkGrowth warns about a deletion that looks like ordinary retention, but needed no new messages.
func (c *Compactor) checkGrowth() {
	g := &c.growth
	if g.deletedBelow == 0 || g.chunkBytes <= g.sourceBytes {
		return
	}
	isNew := !g.isShown(c.h.Now())
	g.warning = fmt.Sprintf("compaction has enlarged %d bytes of messages to %d, and the size limit has deleted "+
		"the keys below offset %d; raise the limit, or use the cleanup policy compact",
		g.sourceBytes, g.chunkBytes, g.deletedBelow)
	g.warnedAt = c.h.Now()
	if isNew {
		c.h.Note(fmt.Sprintf("group %d: %s", c.cfg.Group, g.warning))
	}
}

func (g *growth) isShown(now model.Mono) bool {
	return g.warning != "" && now.Sub(g.warnedAt) < growthShownFor
}

// Warnings lists the problems that do not stall a pass, and so are not in Status.
func (c *Compactor) Warnings() (warnings []string) {
	now := c.h.Now()
	if c.growth.isShown(now) {
		warnings = append(warnings, c.growth.warning)
	}
	if f := &c.deleting.failure; f.lasts(now) {
		warnings = append(warnings, "the space of replaced messages cannot be freed: "+f.cause)
	}
	if f := &c.evicting.failure; f.lasts(now) {
		warnings = append(warnings, "compacted messages cannot be evicted: "+f.cause)
	}
	return warnings
}
