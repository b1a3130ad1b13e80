package world

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/callhistory"
	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// The code in history*.go records client requests and responses for the checker.

// Recorder records calls with package callhistory, under the clocks and options of a World.
type Recorder struct {
	replicas map[string]uint32 // by topic

	World   *World
	History checker.History
	Open    int // calls not yet answered
	// Redrives are for a check whose options do not announce them.
	Redrives callhistory.Redrives

	external callhistory.Decoder // see NewExternal
}

// Invoke records a call, and returns the function that records its outcome. See [callhistory.Recorder.Invoke].
func (r *Recorder) Invoke(client checker.ClientID, c call.Client, partitions uint32) Answer {
	r.Redrives.Note(c)
	calls := &callhistory.Recorder{History: &r.History, Cluster: simulatedCluster{r}}
	return calls.Invoke(client, c, partitions)
}

// Delivered lists the messages of [from, to) in the simulator's batches.
func Delivered(vs []batch.View, p model.Partition, from, to model.Offset, attempt uint32) []checker.Message {
	return callhistory.Delivered(decodeSimulated, vs, p, from, to, attempt)
}

// MessageID returns the name of a message in the history.
func MessageID(m *batch.Message) uint64 { return callhistory.MessageID(m) }

// CallTarget returns the checker's name for a start position.
func CallTarget(k model.StartKind) checker.Target { return callhistory.Target(k) }

// simulatedCluster implements callhistory.Cluster.
type simulatedCluster struct{ *Recorder }

func (c simulatedCluster) Now() checker.Moment { return checker.Moment(c.World.Elapsed()) }

func (c simulatedCluster) Decode(v batch.View) ([]batch.Message, error) { return c.decode(v) }

func (simulatedCluster) Tag(m *batch.Message) string { return config.TagOf(m) }

func (c simulatedCluster) KeyHash(topic string) (model.KeyHash, bool) {
	hash, isKnown := c.World.KeyHashes[topic]
	return hash, isKnown && c.World.Opts.Operator.Partitions == 0
}

func (c simulatedCluster) RetentionIsFixed() bool { return c.World.Opts.Operator.Retention == 0 }

func (c simulatedCluster) Compacts(topic string) bool { return c.World.Opts.Compacts(topic) }

func (c simulatedCluster) MinRetention(topic *call.CreateTopic) checker.Moment {
	c.noteReplicas(topic.Name, topic.Settings.Replicas) // ExcuseUndetectableSteps may have to withdraw this bound
	return c.World.Kept(&topic.Settings)
}

func (c simulatedCluster) MinDelay(requested time.Duration) checker.Moment {
	return c.World.guaranteedDelay(requested)
}

func (c simulatedCluster) Subscription(s *model.SubscriptionSettings) callhistory.Guarantees {
	lease := min(cmp.Or(s.AckDeadline, model.DefaultAckDeadline), cmp.Or(s.SessionTimeout, model.DefaultSessionTimeout))
	g := callhistory.Guarantees{
		MinLease:            checker.Moment(lease) * 9 / 10, // clocks differ by less than a tenth
		Tag:                 config.TagWanted(s.Filter),
		IsolatesLastAttempt: true,
		Redriven:            s.DeadLetterTopic != "" && c.World.Opts.Load.Redrive > 0,
	}
	if s.ExpireWhenUnusedIn > 0 {
		g.MinUnused = c.World.AtLeast(s.ExpireWhenUnusedIn, uint32(c.World.Founded))
	}
	return g
}
