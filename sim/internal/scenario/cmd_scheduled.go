package scenario

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// resultOf makes a call, and prints its error if it fails.
func resultOf[R any](s *scenario, c *command, q call.Client) (*R, bool) {
	result, err := s.askNow(s.client(c, "c1"), q, c.duration("timeout", 5*time.Second))
	if err != nil {
		s.print("%s", failure(err))
		return nil, false
	}
	return any(result).(*R), true
}

// schedule TOPIC payload= [key=] [delay=0s] prints the message's ID.
func (s *scenario) schedule(c *command) {
	q := &call.Schedule{Topic: c.arg("topic"), Messages: []call.ScheduledMessage{{Delay: c.duration("delay", 0),
		Message: batch.Message{Key: []byte(c.str("key", "")), Payload: []byte(c.str("payload", ""))}}}}
	r, ok := resultOf[call.ScheduleResult](s, c, q)
	if !ok {
		return
	}
	s.print("%s", r.IDs[0])
	for _, n := range s.World.Nodes {
		if !n.Up || n.Host.Shard().Catalog() == nil {
			continue
		}
		if t, ok := n.Host.Shard().Catalog().Topic(model.StagingName(q.Topic)); ok {
			s.groups[t.Name+"/0"] = t.Partitions[0]
		}
	}
}

// scheduled TOPIC prints the first page of pending messages, and their number.
func (s *scenario) listScheduled(c *command) {
	if r, ok := resultOf[call.ListScheduledResult](s, c, &call.ListScheduled{Topic: c.arg("topic")}); ok {
		for _, m := range r.Messages {
			s.print("%s %s", m.ID, m.Payload)
		}
		for _, id := range r.LostIDs {
			s.print("%s is lost", id)
		}
		s.print("%d pending", r.Pending)
	}
}

// cancel TOPIC ID
func (s *scenario) cancelScheduled(c *command) {
	q := &call.CancelScheduled{Topic: c.arg("topic"), IDs: []string{c.arg("ID")}}
	if r, ok := resultOf[call.CancelScheduledResult](s, c, q); ok {
		s.print("%d canceled", len(r.Canceled))
	}
}

// redrive TOPIC/P [offset=] [to=] [explain=false]
func (s *scenario) redrive(c *command) {
	q := &call.Redrive{To: c.str("to", "")}
	c.choice("only_failed", "true") // it states the default
	if q.Topic, q.Partition = splitPartition(c); c.has("offset") {
		q.Only = new(model.Offset(c.num("offset", 0)))
	}
	explain := c.choice("explain", "false", "true") == "true"
	result, err := s.askNow(s.client(c, "c1"), q, c.duration("timeout", 5*time.Second))
	switch {
	case err == nil:
		r := result.(*call.RedriveResult)
		s.print("%d redriven, %d skipped", r.Redriven, len(r.Skipped))
	case explain:
		s.print("%s: %s", failure(err), err.Message)
	default:
		s.print("%s", failure(err))
	}
}
