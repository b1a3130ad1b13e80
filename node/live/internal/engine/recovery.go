package engine

import "context"

// Recovery is the last recovery of a lost quorum that the node knows of.
type Recovery struct {
	Number     uint64          // as in model.RecoveryHeader; 0: none
	Superseded context.Context // ends when the node learns of another

	supersede context.CancelFunc
}

// Recovery does not wait for the shard.
func (e *Engine) Recovery() *Recovery { return e.loop.recovery.Load() }

func newRecovery(number uint64) *Recovery {
	r := &Recovery{Number: number}
	r.Superseded, r.supersede = context.WithCancel(context.Background())
	return r
}

// publishRecovery keeps the highest number, because the catalog is empty while its replica is rebuilt.
func (l *loop) publishRecovery() {
	shard := l.host.Shard()
	if shard == nil {
		return
	}
	if number := shard.Recovery().Version; number > l.recovery.Load().Number {
		l.recovery.Swap(newRecovery(number)).supersede()
	}
}
