package sim

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func init() { handlers["topic"] = (*scenario).topic }

func (s *scenario) topic(c *command) {
	if s.plan != nil {
		s.planTopic(c)
		return
	}
	s.makeTopic(c, c.arg("name"))
}

func (s *scenario) makeTopic(c *command, name string) {
	t := TopicOptions{Name: name, Partitions: uint32(c.num("partitions", 1)), Replicas: uint32(c.num("replicas", 3))}
	s.demand(c, &call.Admin{Request: &call.CreateTopic{Name: name, Owner: "sim", Partitions: t.Partitions,
		Settings: model.TopicSettings{Replicas: t.Replicas, LocalRetentionTime: c.duration("local", 0)}}})
	s.counts[name] = t.Partitions
	s.w.opts.Topics = append(s.w.opts.Topics, t)
	s.learnGroups(c, name)
	for p := range t.Partitions {
		s.waitLeader(s.groups[name+"/"+itoa(int(p))], 10*time.Second)
	}
}

// planTopic TOPIC [partitions=1] [replicas=3] [retention=] [bytes=]
func (s *scenario) planTopic(c *command) {
	s.plan.Topics = append(s.plan.Topics, TopicOptions{Name: c.arg("name"), Partitions: uint32(c.num("partitions", 1)),
		Replicas: uint32(c.num("replicas", 3)), RetentionTime: c.duration("retention", 0),
		RetentionBytes: c.num("bytes", 0)})
}
