package sim

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func init() { handlers["update"] = (*scenario).update }

// update TOPIC [partitions=N] [retention=DURATION] [bytes=N] [local=DURATION]
func (s *scenario) update(c *command) {
	name, parts := c.arg("topic"), uint32(c.num("partitions", 0))
	s.tell(c, &call.Admin{Request: &call.UpdateTopic{Name: name, Partitions: parts, Settings: model.TopicSettings{
		RetentionTime: c.duration("retention", 0), RetentionBytes: c.num("bytes", 0),
		LocalRetentionTime: c.duration("local", 0)}}})
	for i := range s.w.opts.Topics {
		if t := &s.w.opts.Topics[i]; t.Name == name && parts > t.Partitions {
			t.Partitions = parts
			s.counts[name] = parts
		}
	}
	s.learnGroups(c, name)
}
