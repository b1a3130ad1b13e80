package state

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// ImportCommand sets restored cursors. It raises the generation, so a repetition has no effect.
type ImportCommand struct{ call.SavedCursors }

func (*ImportCommand) Kind() Kind { return KindImport }

func (v *ImportCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	if sub.generation != model.FirstGeneration(v.ID) {
		return Outcome{Generation: sub.generation}
	}
	return v.load(s, sub)
}

func (v *ImportCommand) load(s *State, sub *Subscription) Outcome {
	seek := &SeekCommand{ID: v.ID}
	for p, o := range v.Cursors {
		seek.To = append(seek.To, Place{model.Partition(p), o})
	}
	out := seek.apply(s)
	for _, r := range v.Acked {
		if sub.InRange(r.Partition) == nil && r.From > sub.partitions[r.Partition].cursor {
			sub.partitions[r.Partition].acked.Add(Interval{r.From, r.To})
		}
	}
	for _, k := range v.Snapshots {
		if i, _ := sub.keptAt(k.Name); i == len(sub.kept) && len(k.Cursors) <= len(sub.partitions) {
			sub.kept = append(sub.kept, Kept{name: k.Name, created: k.Created, cursors: k.Cursors})
		}
	}
	return out
}
