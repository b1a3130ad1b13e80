package sim

import (
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

func init() { handlers["tiers"] = (*scenario).tiers }

// tiers TOPIC prints the offsets of each partition in the object store and on disk.
func (s *scenario) tiers(c *command) {
	result, err := s.askNow(s.client(c, "operator"), &call.GetTopic{Name: c.arg("topic")}, 5*time.Second)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	topic := result.(*call.GetTopicResult)
	if topic.Tiering.Warning != "" {
		s.print("%s", topic.Tiering.Warning)
	} else {
		s.print("local retention %v", topic.Tiering.LocalRetention)
	}
	for _, p := range topic.Partitions {
		if p.Err != nil {
			s.print("%d %s", p.Partition, failure(p.Err))
		} else if t := p.Tier; t != nil {
			s.print("%d store [%d, %d) disk [%d, %d)%s", p.Partition, p.LogStart, t.TieredEnd, t.LocalStart,
				p.HighWatermark, strings.TrimSuffix(": "+t.Problem, ": "))
		}
	}
}
