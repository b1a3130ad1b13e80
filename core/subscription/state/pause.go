package state

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Pause is an operator's pause. It ends only by an entry, which the leader proposes when its time is up.
type Pause struct {
	On           bool
	Since, Until model.Wall // by the age clock; until 0: it has no end
	By           string
}

func (p *Pause) code(c *wire.Codec) {
	if c.Bool(&p.On); p.On {
		wire.Int(c, &p.Since)
		wire.Int(c, &p.Until)
		wire.String(c, &p.By)
	}
}

// PauseCommand starts or ends a pause.
type PauseCommand struct {
	ID       model.SubscriptionID
	Resume   bool
	Duration time.Duration
	By       string
	// until, if set, limits a resume to the pause with this end. An operator may have replaced it meanwhile.
	Until model.Wall
}

func (*PauseCommand) Kind() Kind { return KindPause }

// Code implements wire.Coder.
func (v *PauseCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	c.Bool(&v.Resume)
	c.Duration(&v.Duration)
	wire.String(c, &v.By)
	wire.Int(c, &v.Until)
}

func (v *PauseCommand) apply(s *State) Outcome {
	sub := s.use(v.ID)
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	out := Outcome{WasPaused: sub.pause.On}
	if v.Resume {
		if v.Until == 0 || v.Until == sub.pause.Until {
			sub.pause = Pause{}
		}
		if out.WasPaused && !sub.pause.On {
			out.Changes = Changes{ID: v.ID, ResumedAt: s.clock.Aged}
		}
		return out
	}
	next := Pause{On: true, Since: s.clock.Aged, By: v.By}
	if sub.pause.On {
		next.Since = sub.pause.Since
	}
	if v.Duration > 0 {
		next.Until = s.clock.Aged + model.Wall(v.Duration)
	}
	sub.pause = next
	return out
}
