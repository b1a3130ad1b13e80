package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Kept is where the cursors were at one moment, by partition. What was acked
// ahead of them is not part of it: it comes again.
type Kept struct {
	name    string
	created model.Wall
	cursors []model.Offset
}

// KeepCommand keeps the cursors as they are when it is applied.
type KeepCommand struct {
	ID      model.SubscriptionID
	Name    string
	Created model.Wall
	Limit   uint32 // snapshots of a subscription at most
}

// ForgetCommand drops a snapshot.
type ForgetCommand struct {
	ID   model.SubscriptionID
	Name string
}

// RestoreCommand moves cursors to where a snapshot has them. Partitions that were
// not there then go to their start.
type RestoreCommand struct {
	ID   model.SubscriptionID
	Name string
	Only []model.Partition // empty: all
}

func (*KeepCommand) Kind() Kind    { return KindKeep }
func (*ForgetCommand) Kind() Kind  { return KindForget }
func (*RestoreCommand) Kind() Kind { return KindRestore }

// Code implements wire.Coder.
func (v *KeepCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.String(c, &v.Name)
	wire.Int(c, &v.Created)
	wire.Uint(c, &v.Limit)
}

// Code implements wire.Coder.
func (v *ForgetCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.String(c, &v.Name)
}

// Code implements wire.Coder.
func (v *RestoreCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.String(c, &v.Name)
	wire.Slice(c, &v.Only, func(c *wire.Codec, p *model.Partition) { wire.Uint(c, p) })
}

func codeKept(c *wire.Codec, k *Kept) {
	wire.String(c, &k.name)
	wire.Int(c, &k.created)
	wire.Slice(c, &k.cursors, func(c *wire.Codec, o *model.Offset) { wire.Uint(c, o) })
}

// checkKept says which invariant what is kept breaks.
func (s *Subscription) checkKept() error {
	for i := range s.kept {
		if i > 0 && s.kept[i-1].name >= s.kept[i].name {
			return fmt.Errorf("snapshot %q follows %q", s.kept[i].name, s.kept[i-1].name)
		}
		if len(s.kept[i].cursors) > len(s.partitions) {
			return fmt.Errorf("snapshot %q has %d partitions of %d", s.kept[i].name, len(s.kept[i].cursors), len(s.partitions))
		}
	}
	return nil
}

func (s *Subscription) keptAt(name string) (int, bool) {
	return slices.BinarySearchFunc(s.kept, name, func(k Kept, name string) int { return strings.Compare(k.name, name) })
}

// noSnapshot names those there are: there are few.
func (s *Subscription) noSnapshot(name string) *model.Error {
	names := make([]string, 0, len(s.kept))
	for i := range s.kept {
		names = append(names, s.kept[i].name)
	}
	if len(names) == 0 {
		return model.Errorf(model.NotFound, "%s has no snapshot %q; it has no snapshots", s.ref, name)
	}
	return model.Errorf(model.NotFound, "%s has no snapshot %q; there are %s", s.ref, name, strings.Join(names, ", "))
}

func (v *KeepCommand) apply(s *State) Outcome {
	sub := s.use(v.ID)
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	i, there := sub.keptAt(v.Name)
	switch {
	case there:
		return Outcome{Err: model.Errorf(model.AlreadyExists,
			"%s has a snapshot %q already; delete it first, or take another name", sub.ref, v.Name)}
	case len(sub.kept) >= int(v.Limit):
		return Outcome{Err: model.Errorf(model.ResourceExhausted,
			"%s has reached its limit of %d snapshots; delete one first", sub.ref, len(sub.kept))}
	}
	k := Kept{name: v.Name, created: v.Created}
	for p := range sub.partitions {
		k.cursors = append(k.cursors, sub.partitions[p].cursor)
	}
	sub.kept = slices.Insert(sub.kept, i, k)
	return Outcome{Kept: sub.kept[i].Shown()}
}

// keptOf finds a snapshot by its subscription and name.
func (s *State) keptOf(id model.SubscriptionID, name string) (*Subscription, int, *model.Error) {
	sub := s.use(id)
	if sub == nil {
		return nil, 0, Gone(id)
	}
	i, there := sub.keptAt(name)
	if !there {
		return nil, 0, sub.noSnapshot(name)
	}
	return sub, i, nil
}

func (v *ForgetCommand) apply(s *State) Outcome {
	sub, i, err := s.keptOf(v.ID, v.Name)
	if err != nil {
		return Outcome{Err: err}
	}
	out := Outcome{Kept: sub.kept[i].Shown()}
	sub.kept = slices.Delete(sub.kept, i, i+1)
	return out
}

func (v *RestoreCommand) apply(s *State) Outcome {
	sub, i, err := s.keptOf(v.ID, v.Name)
	if err != nil {
		return Outcome{Err: err}
	}
	seek := &SeekCommand{ID: v.ID}
	for p := range sub.partitions {
		if len(v.Only) > 0 && !slices.Contains(v.Only, model.Partition(p)) {
			continue
		}
		to := Place{Partition: model.Partition(p)}
		if p < len(sub.kept[i].cursors) {
			to.Offset = sub.kept[i].cursors[p]
		}
		seek.To = append(seek.To, to)
	}
	out := seek.apply(s)
	out.Moved = seek.To
	return out
}

// Shown returns the snapshot of cursors as a response has it.
func (k *Kept) Shown() call.CursorSnapshot {
	out := call.CursorSnapshot{Name: k.name, Created: k.created}
	for p, o := range k.cursors {
		out.Cursors = append(out.Cursors, call.PartitionOffset{Partition: model.Partition(p), Offset: o})
	}
	return out
}
