package contract

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// compactAtSizeLimit restarts nodes right after compaction steps of a topic with the policy compact,delete, when
// the replaced segments and objects are not trimmed yet. The world checks that retention deletes nothing early,
// and the contract that it still limits the size.
func (c *cluster) compactAtSizeLimit() {
	const segment, limit = 1 << 10, 6 << 10
	c.options.Limits.SegmentBytes = segment
	c.options.Harm.MixedSettings = 0 // the last check needs the size of a segment
	c.options.Limits.CompactionKeys = random.Pick(c.rand, 4, 0)
	topic := model.TopicSettings{RetentionBytes: limit}
	c.options.Objects.Latency = 0
	if c.rand.IntN(4) > 0 {
		c.options.Objects.Latency = 10 * time.Millisecond
		topic.LocalRetentionTime = time.Second
	}
	c.start(1)
	c.admin(&call.WithOptions{Request: &call.UpdateTopic{Name: "t", Settings: topic},
		Options: call.Options{Cleanup: model.Cleanup{Policy: model.CleanupCompactDelete, MinLag: 6 * time.Second}}})
	c.settle()
	for range 2 {
		keys := random.Pick(c.rand, 3, 8, 1000)
		for range 16 {
			m := c.messages(1)[0]
			m.Key = fmt.Append(nil, "k", c.rand.IntN(keys))
			m.Payload = append(m.Payload, make([]byte, 400)...)
			c.must(publishTo(0, m))
		}
		before := c.compactedEnd()
		c.Run(20*time.Second, func() bool { return c.compactedEnd() > before })
		c.restart(c.Nodes...)
	}
	// Only whole segments and chunks are deleted.
	c.eventually("retention limits the size", func() bool {
		log := c.log("t")
		return log != nil && log.Bytes() < limit+2*segment
	})
}

// compactedEnd returns the end of the compacted messages of "t", or 0 while it has no leader.
func (c *cluster) compactedEnd() model.Offset {
	if log := c.log("t"); log != nil && log.CompactionStatus() != nil {
		return log.CompactionStatus().End
	}
	return 0
}
