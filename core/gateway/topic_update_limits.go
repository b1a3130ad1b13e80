package gateway

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file refuses a lower retention limit that would delete unacknowledged messages or waiting dead letters at once.

// retentionLimits have the highest value of their type for no limit.
type retentionLimits struct {
	age   time.Duration
	bytes uint64
}

var noRetentionLimits = retentionLimits{model.RetentionForever, math.MaxUint64}

func retentionLimitsOf(t *model.Topic) retentionLimits {
	if t.Cleanup.Policy == model.CleanupCompact {
		return noRetentionLimits
	}
	return retentionLimits{t.Retention(), cmp.Or(t.Settings.RetentionBytes, math.MaxUint64)}
}

// loweredLimits returns the limits that the update lowers, and no limit for the others.
func (u *topicUpdate) loweredLimits(cleanup model.Cleanup) retentionLimits {
	asked, lowered := u.asked.Settings, noRetentionLimits
	if asked.RetentionTime != 0 && asked.RetentionTime < time.Second {
		return lowered // the catalog refuses it
	}
	next := *u.topic
	next.Cleanup = cleanup
	next.Settings.RetentionTime = cmp.Or(asked.RetentionTime, next.Settings.RetentionTime)
	next.Settings.RetentionBytes = cmp.Or(asked.RetentionBytes, next.Settings.RetentionBytes)
	before, after := retentionLimitsOf(u.topic), retentionLimitsOf(&next)
	if after.age < before.age {
		lowered.age = after.age
	}
	if after.bytes < before.bytes {
		lowered.bytes = after.bytes
	}
	return lowered
}

// hasExpired reports whether the located message is older than keep, or may be.
func (u *topicUpdate) hasExpired(l *call.Located, keep time.Duration) bool {
	now, knowsTime := u.g.h.DelayStart()
	canExpire := l.OldestTime != 0 && keep != model.RetentionForever
	return canExpire && (!knowsTime || time.Duration(now-l.OldestTime) >= keep)
}

// limitCheck compares the slowest reader of each partition with the lowered limits.
type limitCheck struct {
	*topicUpdate
	limits  retentionLimits
	readers []topicReader
	logs    []*call.Located
	then    func()
}

// checkFrom checks the partitions from p on.
func (c *limitCheck) checkFrom(p int) {
	if p == len(c.logs) || len(c.readers) == 0 {
		c.then()
		return
	}
	log := c.logs[p]
	reader, cursor := c.slowest(model.Partition(p))
	hasBacklog := log.Gaps.Count(max(cursor, log.LogStart), log.HighWatermark) > 0
	switch {
	case hasBacklog && log.Bytes > c.limits.bytes:
		// A partition does not report the size of a backlog, so any counts.
		messages, remedy := reader.backlog()
		c.refuse(fmt.Sprintf("has %s in partition %d, which exceeds the new size limit. That can delete them. %s",
			messages, p, remedy), fmt.Sprintf("--retention-bytes %d", c.limits.bytes))
	case hasBacklog && c.hasExpired(log, c.limits.age):
		c.checkAge(p, reader, cursor)
	default:
		c.checkFrom(p + 1)
	}
}

func (c *limitCheck) checkAge(p int, reader topicReader, cursor model.Offset) {
	finder := gapFinder{c.g, c.rq, c.topic.Partitions[p], c.rq.deadline}
	finder.locateCursor(cursor, func(oldest *call.Located, err *model.Error) {
		switch {
		case err != nil:
			c.g.reply(c.rq, nil, err)
		case c.hasExpired(oldest, c.limits.age):
			messages, remedy := reader.backlog()
			c.refuse(fmt.Sprintf("has %s that the new retention would delete at once. %s", messages, remedy),
				fmt.Sprintf("--retention %v", c.limits.age))
		default:
			c.checkFrom(p + 1)
		}
	})
}

// slowest returns the reader with the lowest cursor in a partition. A missing cursor counts as 0.
func (c *limitCheck) slowest(p model.Partition) (slowest topicReader, lowest model.Offset) {
	for i, r := range c.readers {
		var cursor model.Offset
		for _, state := range r.cursors {
			if state.Partition == p {
				cursor = state.Cursor
			}
		}
		if i == 0 || cursor < lowest {
			slowest = r
			lowest = cursor
		}
	}
	return slowest, lowest
}
