package callhistory

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func hasIDs(messages []batch.Message) bool {
	return slices.ContainsFunc(messages, func(m batch.Message) bool { return m.IsDeduplicated() })
}

// shortenIDWindow puts an update into the creations of its topic, which name the shortest window that it ever has.
func (r *Recorder) shortenIDWindow(topic string, window time.Duration) {
	for i := range r.History.Ops {
		if c := r.History.Ops[i].Create; c != nil && c.Topic == topic {
			c.IDWindow = min(cmp.Or(c.IDWindow, checker.Moment(model.DefaultIDWindow)), checker.Moment(window))
		}
	}
}

// publishSingly notes each message of a deduplicated batch as an operation, because their offsets need not be adjacent.
func (r *Recorder) publishSingly(client checker.ClientID, whole *checker.Publish, messages []batch.Message) Respond {
	ops := make([]int, len(messages))
	for i := range messages {
		p := *whole
		p.Messages = []checker.Published{r.published(&messages[i])}
		if p.Producer != 0 {
			p.Sequence += model.Sequence(i)
		}
		ops[i] = r.begin(client, checker.Op{Publish: &p})
	}
	return func(result call.ClientResult, err *model.Error) {
		for i, at := range ops {
			if op, ok := r.end(at, err); ok {
				res := result.(*call.PublishBatchResult)
				offset, isRepeat := batch.Locate(i, res.Base, res.Repeats)
				op.Publish.Offset = offset
				op.Publish.Duplicate = res.Duplicate || isRepeat
			}
		}
	}
}
