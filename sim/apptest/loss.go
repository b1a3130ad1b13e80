package apptest

import (
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// loss is a kind of fault that loses requests or responses. It has no effect unless a client sends such a
// request, so each injection is logged only when it first loses one.
type loss struct {
	mu      sync.Mutex
	periods []*lossPeriod
}

// lossPeriod is a running injection of a loss.
type lossPeriod struct {
	logOnce func()
}

// active reports whether an injection is running.
func (l *loss) active() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.periods) > 0
}

// strike reports whether an injection is running, and logs it. If so, the caller must lose a request or response.
func (l *loss) strike() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, period := range l.periods {
		period.logOnce()
	}
	return len(l.periods) > 0
}

// lose switches a loss on, and returns the function that switches it off. name is its text in the log.
func (f injection) lose(l *loss, name string) (stop func()) {
	end := time.Now().Add(f.For)
	period := &lossPeriod{logOnce: sync.OnceFunc(func() {
		left := time.Until(end).Round(time.Millisecond)
		f.logFault(markFault, f.Target, left, "%s for %v", name, left)
	})}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.periods = append(l.periods, period)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.periods = slices.DeleteFunc(l.periods, func(other *lossPeriod) bool { return other == period })
	}
}

// holdLoss keeps a loss switched on for the fault's duration.
func (f injection) holdLoss(l *loss) {
	stop := f.lose(l, f.Kind)
	defer stop()
	sleep(f.healed, f.For)
}

// canLoseResponse reports whether the fault LostResponses applies to a request.
func canLoseResponse(request call.Client) bool {
	switch q := request.(type) {
	case *call.Publish, *call.PublishBatch, *call.Pull, *call.Ack, *call.Nack:
		return true
	case *call.JoinGroup, *call.SyncGroup, *call.GroupHeartbeat, *call.LeaveGroup, *call.CommitOffsets:
		return true
	case *call.ConsumerHeartbeat:
		return true
	case *call.LocatePartitions: // the start of a Kafka fetch
		return true
	case *call.GetGroup:
		return len(q.Topics) > 0 // a member reads its offsets
	}
	return false
}
