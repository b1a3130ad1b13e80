package scenario

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/workload"
)

func (s *scenario) topic(c *command) {
	if s.plan != nil {
		s.planTopic(c)
		return
	}
	s.makeTopic(c, c.arg("name"))
}

func (s *scenario) makeTopic(c *command, name string) {
	t := config.TopicOptions{Name: name, Partitions: uint32(c.num("partitions", 1)),
		Replicas: uint32(c.num("replicas", 3))}
	s.demand(c, &call.Admin{Request: &call.CreateTopic{Name: name, Owner: "sim", Partitions: t.Partitions,
		Settings: model.TopicSettings{Replicas: t.Replicas, LocalRetentionTime: c.duration("local", 0)}}})
	s.Counts[name] = t.Partitions
	s.World.Opts.Topics = append(s.World.Opts.Topics, t)
	s.learnGroups(c, name)
	for p := range t.Partitions {
		s.waitLeader(s.groups[name+"/"+strconv.Itoa(int(p))], 10*time.Second)
	}
}

// planTopic TOPIC [partitions=1] [replicas=3] [retention=] [bytes=]
func (s *scenario) planTopic(c *command) {
	s.plan.Topics = append(s.plan.Topics, config.TopicOptions{Name: c.arg("name"),
		Partitions: uint32(c.num("partitions", 1)),
		Replicas:   uint32(c.num("replicas", 3)), RetentionTime: c.duration("retention", 0),
		RetentionBytes: c.num("bytes", 0)})
}

// update TOPIC [partitions=N] [retention=DURATION] [bytes=N] [local=DURATION] [message_bytes=N]
func (s *scenario) update(c *command) {
	name, parts := c.arg("topic"), uint32(c.num("partitions", 0))
	update := &call.UpdateTopic{Name: name, Partitions: parts, Settings: model.TopicSettings{
		RetentionTime: c.duration("retention", 0), RetentionBytes: c.num("bytes", 0),
		LocalRetentionTime: c.duration("local", 0), MaxMessageBytes: uint32(c.num("message_bytes", 0))}}
	s.tell(c, &call.Admin{Request: update, Force: true}) // a scenario stages its hazards on purpose
	for i := range s.World.Opts.Topics {
		if t := &s.World.Opts.Topics[i]; t.Name == name && parts > t.Partitions {
			t.Partitions = parts
			s.Counts[name] = parts
		}
	}
	s.learnGroups(c, name)
}

// delete TOPIC takes a topic and its subscriptions away, delete TOPIC/NAME one subscription.
func (s *scenario) deleteTopic(c *command) {
	name := c.arg("topic or topic/name")
	if strings.Contains(name, "/") {
		s.tell(c, &call.Admin{Request: &call.DeleteSubscription{Subscription: name}})
		return
	}
	s.tell(c, &call.Admin{Request: &call.DeleteTopic{Name: name, Force: true}})
	kept := s.World.Opts.Topics[:0]
	for _, t := range s.World.Opts.Topics {
		if t.Name != name {
			kept = append(kept, t)
		}
	}
	s.World.Opts.Topics = kept
}

// open NAME [fence=TOPIC] opens a producer and prints its epoch.
func (s *scenario) open(c *command) {
	name := c.arg("producer")
	q := &call.OpenProducerCall{Name: name}
	if topic := c.str("fence", ""); topic != "" {
		q.Fence, q.Topic = true, topic
	}
	p, err := s.openNow(c, q)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	s.print("epoch %d", p.epoch)
}

// publish TOPIC [key=] [payload=] [attributes=NAME:VALUE,…] [partition=] [producer= [epoch=] sequence=]
// [count=] [size=] [quiet=true] [at=n1] [timeout=2s] prints partition@offset, or why not. Without a
// payload it gets one of its own; a retry names the payload again. size pads it to that many bytes.
// [times=1] [every=0s] repeats the request, with a pause after each.
func (s *scenario) publish(c *command) {
	topic, pause := c.arg("topic"), c.duration("every", 0)
	cl := s.client(c, "c1")
	for range c.num("times", 1) {
		s.publishOnce(c, cl, topic)
		if pause > 0 {
			s.World.Run(pause, nil)
		}
	}
}

func (s *scenario) publishOnce(c *command, cl *workload.Client, topic string) {
	s.publishes++
	payload := c.str("payload", "m"+strconv.Itoa(s.publishes))
	q := &call.Publish{Topic: topic}
	key := c.str("key", "")
	attributes := attributesOf(c, c.str("attributes", ""))
	for i := range c.num("count", 1) {
		m := batch.Message{Payload: []byte(payload)}
		if i > 0 {
			m.Payload = fmt.Appendf(nil, "%s.%d", payload, i)
		}
		m.Payload = append(m.Payload, make([]byte, max(0, int(c.num("size", 0))-len(m.Payload)))...)
		if key != "" {
			m.Key = []byte(key)
		}
		m.Attributes = attributes
		q.Messages = append(q.Messages, m)
	}
	if c.has("partition") {
		q.HasPartition, q.Partition = true, model.Partition(c.num("partition", 0))
	}
	if name := c.str("producer", ""); name != "" {
		p := s.producers[name]
		if p == nil {
			var err *model.Error
			if p, err = s.openNow(c, &call.OpenProducerCall{Name: name}); err != nil {
				c.fail("opening producer %s: %v", name, err)
			}
		}
		q.Producer, q.Epoch = p.id, model.Epoch(c.num("epoch", uint64(p.epoch)))
		q.Sequence = model.Sequence(c.num("sequence", 0))
	}
	quiet := c.choice("quiet", "false", "true") == "true"
	result, err := s.askNow(cl, q, c.duration("timeout", 5*time.Second))
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	for _, r := range result.(*call.PublishResult).Results {
		switch {
		case quiet && r.Err == nil:
		case r.Err != nil:
			s.print("%s", failure(r.Err))
		case r.Duplicate:
			s.print("%d@%d duplicate", r.Partition, r.Offset)
		default:
			s.print("%d@%d", r.Partition, r.Offset)
		}
	}
}

// attributesOf reads NAME:VALUE,NAME:VALUE…
func attributesOf(c *command, list string) (out []batch.Attribute) {
	for word := range strings.SplitSeq(list, ",") {
		if name, value, ok := strings.Cut(word, ":"); ok {
			out = append(out, batch.Attribute{Name: name, Value: value})
		} else if word != "" {
			c.fail("attributes=%s is not a list of name:value", list)
		}
	}
	return out
}

// fetch TOPIC/P [from=0] [max=] [wait=] [at=n1] prints messages and the bounds.
func (s *scenario) fetch(c *command) {
	topic, p := splitPartition(c)
	q := &call.Fetch{Topic: topic, Partition: p, Offset: model.Offset(c.num("from", 0)),
		MaxMessages: uint32(c.num("max", 0)), Wait: c.duration("wait", 0)}
	result, err := s.askNow(s.client(c, "reader"), q, c.duration("timeout", 5*time.Second))
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	r := result.(*call.FetchResult)
	s.printMessages(p, r.Batches, q.Offset, r.Next, "")
	s.print("next %d of [%d, %d)", r.Next, r.LogStart, r.HighWatermark)
}

// splitPartition reads TOPIC/PARTITION.
func splitPartition(c *command) (string, model.Partition) {
	name := c.arg("topic/partition")
	topic, number, _ := strings.Cut(name, "/")
	p, err := strconv.ParseUint(number, 10, 32)
	if err != nil {
		c.fail("%q is not of the form topic/partition", name)
	}
	return topic, model.Partition(p)
}
