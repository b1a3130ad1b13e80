package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// deadLettersBetweenGaps lets compaction remove every other delivered message. Then all use up their attempts
// in quick succession, while the reads for the first dead letters are under way. Each message that is left
// must become a dead letter.
func (c *cluster) deadLettersBetweenGaps() {
	const count = 48
	c.options.Limits.SegmentAge = time.Second
	c.options.Harm.MixedSettings = 0 // every leader must close the segment
	c.start(1)
	c.admin(&call.CreateTopic{Name: "dead"})
	// With key ordering, one nack would end the leases that the others name.
	c.subscribeExactly("s", settings{Mode: model.ModeShared, MaxAttempts: 1, DeadLetterTopic: "dead"})
	messages := c.messages(count + 1)
	var want []string
	for i := range messages {
		messages[i].Key = []byte("replaced")
		if i%2 == 0 && i < count {
			messages[i].Key = fmt.Append(nil, "kept", i)
			want = append(want, string(messages[i].Payload))
		}
	}
	c.must(publishTo(0, messages[:count]...))
	m := c.member(sub)
	c.equal("deliveries", m.pull(), span(0, count))
	c.must(publishTo(0, messages[count]))
	c.admin(&call.WithOptions{Request: &call.UpdateTopic{Name: "t"},
		Options: call.Options{Cleanup: model.Cleanup{Policy: model.CleanupCompact}}})
	c.eventually("the messages are compacted", func() bool { return c.compactedEnd() > count })

	var nacks []*response
	for offset := count - 1; offset >= 0; offset-- {
		nacks = append(nacks, c.send(c.anyNode(), m.nack(span(offset, offset+1), call.AtOnce)))
		c.wait(c.rand.Between(0, 10*time.Millisecond))
	}
	for _, r := range nacks {
		c.require(c.await(r).err == nil, "a nack failed: %v", r.err)
	}
	c.equal("later deliveries", m.drain(), span(count, count+1))
	var got []string
	for _, letter := range c.read("dead") {
		got = append(got, string(letter.Payload))
	}
	slices.Sort(got)
	c.equal("dead letters", got, want)
}
