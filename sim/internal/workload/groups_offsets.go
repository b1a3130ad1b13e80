package workload

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// offsetChecker treats each partition's committed offset as a register. The metadata of every commit is
// unique, so that a read names the commit that it saw.
type offsetChecker struct {
	ops           [][]*offsetOp        // by partition
	commits       map[string]*offsetOp // by metadata
	count         int
	openDeletions int                    // without a known outcome
	final         *call.GroupDescription // of the group at rest; nil: it never was
}

// maxOpenDeletions bounds the search, which doubles with each deletion that may apply at any time.
const maxOpenDeletions = 3

// offsetOp is a read, a commit or a deletion. The last two set the register to Metadata.
type offsetOp struct {
	call.GroupOffset
	read, deletesGroup bool
	generation         int32 // that the group had when it took effect; -1: any
	sender             call.GroupMemberRef
	refused, applied   bool
	sent, done         time.Duration // done is unanswered until it is known to have taken effect
}

const unanswered = math.MaxInt64

// described returns what a Kafka client makes of a GetGroup, or nil if the client must ask again.
func described(result call.ClientResult, err *model.Error) *call.GroupDescription {
	switch {
	case err == nil:
		return result.(*call.GroupDescription)
	case kafka.GroupCode(err) == kafka.GroupIDNotFound:
		return &call.GroupDescription{}
	}
	return nil
}

func offsetOf(found *call.GroupDescription, p model.Partition) call.GroupOffset {
	if i := slices.IndexFunc(found.Offsets, func(o call.GroupOffset) bool { return o.Partition == p }); i >= 0 {
		return found.Offsets[i]
	}
	return call.GroupOffset{Partition: p, Offset: call.NoOffset}
}

func (k *offsetChecker) add(op offsetOp) *offsetOp {
	for len(k.ops) <= int(op.Partition) {
		k.ops = append(k.ops, nil)
	}
	k.ops[op.Partition] = append(k.ops[op.Partition], &op)
	return &op
}

// invoke records a call, and gives a commit its metadata.
func (k *offsetChecker) invoke(g *groupLoad, q call.Client) world.Answer {
	w, writes, deletions := g.run.World, []*offsetOp(nil), 0
	op := offsetOp{generation: -1, sent: w.Loop.Now, done: unanswered}
	partitions := model.Partition(max(maxPartitions, g.run.partitions(g.topic)))
	switch q := q.(type) {
	case *call.GetGroup:
		return func(result call.ClientResult, err *model.Error) {
			if found := described(result, err); found != nil {
				for p := range partitions {
					k.recordRead(w, offsetOp{GroupOffset: offsetOf(found, p), read: true, generation: found.Generation,
						sent: op.sent, done: w.Loop.Now})
				}
			}
		}
	case *call.DeleteGroup:
		for op.deletesGroup, deletions = true, 1; op.Partition < partitions; op.Partition++ {
			writes = append(writes, k.add(op))
		}
	case *call.CommitOffsets:
		for i := range q.Offsets {
			o := &q.Offsets[i]
			if k.count++; q.Delete {
				deletions = 1
			} else {
				o.Metadata = strconv.Itoa(k.count)
			}
			if !q.Delete {
				o.Epoch = call.CommittedEpoch(k.count % 4)
			}
			op.GroupOffset, op.sender = *o, q.GroupMemberRef
			if !g.mayConvert() {
				op.generation = q.Generation
			}
			writes = append(writes, k.add(op))
			k.commits[o.Metadata] = writes[i]
		}
	}
	k.openDeletions += deletions
	return func(result call.ClientResult, err *model.Error) {
		if undecided(err) {
			return
		}
		k.openDeletions -= deletions
		committed, _ := result.(*call.OffsetsCommitted)
		for i, op := range writes {
			op.done, op.refused = min(op.done, w.Loop.Now), err != nil || committed != nil && committed.Errs[i] != nil
		}
	}
}

func (k *offsetChecker) recordRead(w *world.World, read offsetOp) {
	if k.add(read); read.Offset == call.NoOffset && read.Metadata == "" {
		return
	}
	commit := k.commits[read.Metadata]
	if read.Metadata == "" || commit == nil || commit.Partition != read.Partition || commit.Offset != read.Offset {
		w.Violate(groupLinearizable, "%+v was never committed", read.GroupOffset)
		return
	}
	if commit.Epoch != read.Epoch {
		w.Violate(groupLinearizable, "%+v was committed with the epoch %d", read.GroupOffset, commit.Epoch)
	}
	commit.done = min(commit.done, read.done)
}

// watchCommits checks commits against the replicas' state. Clients notice a commit that is applied twice,
// or just after its generation has ended, only if they read between two close entries.
func (g *groupLoad) watchCommits() {
	w, applied, before := g.run.World, uint64(0), &call.GroupDescription{}
	coordinator := call.GroupCoordinator(g.ref.Group, w.Opts.Coordinators)
	w.OnCoordinator = func(view *replica.View, m *consumergroup.Machine) {
		if view.Group != coordinator || view.Applied <= applied || g.finished {
			return
		}
		now := described(m.Describe(&call.GetGroup{GroupRef: g.ref, Members: true, Offsets: true}))
		for _, o := range now.Offsets {
			commit := g.offsets.commits[o.Metadata]
			if commit == nil || offsetOf(before, o.Partition) == o {
				continue
			}
			if commit.applied {
				w.Violate(groupLinearizable, "the commit of %+v was applied twice", o)
			}
			commit.applied = true
			generation := commit.sender.Generation
			if before.Type == call.GroupConsumer {
				g.owners.checkCommit(commit, before, now)
			} else if generation >= 0 && generation < before.Generation {
				w.Violate(groupFencesCommit, "a commit of generation %d was applied in generation %d",
					generation, before.Generation)
			}
		}
		g.membership.checkAwaitedAssignment(before, now)
		g.owners.observe(now)
		applied, before = view.Applied, now
	}
}

type offsetRegister struct {
	metadata   string
	generation int32
}

func stepOffset(state, input, _ any) (bool, any) {
	s, op := state.(offsetRegister), input.(*offsetOp)
	if op.deletesGroup {
		return true, offsetRegister{}
	}
	legal := (op.generation < 0 || op.generation >= s.generation) && (!op.read || op.Metadata == s.metadata)
	return legal, offsetRegister{op.Metadata, max(s.generation, op.generation)}
}

// check searches each partition's history for an order, and reports the operation that first rules out all.
func (k *offsetChecker) check(w *world.World) {
	register := porcupine.Model{Init: func() any { return offsetRegister{} }, Step: stepOffset}
	for p, ops := range k.ops {
		linearizable := func(until time.Duration) bool {
			var history []porcupine.Operation
			for _, op := range ops {
				// A commit that had no response and was never read may as well not have happened.
				unseen := op.done == unanswered && op.Metadata != ""
				if !op.refused && !unseen && op.sent <= until && (!op.read || op.done <= until) {
					history = append(history, porcupine.Operation{Input: op, Call: int64(op.sent), Return: int64(op.done)})
				}
			}
			return porcupine.CheckOperations(register, history)
		}
		if linearizable(unanswered) {
			continue
		}
		byEnd := slices.SortedStableFunc(slices.Values(ops), func(a, b *offsetOp) int { return cmp.Compare(a.done, b.done) })
		i := sort.Search(len(byEnd)-1, func(i int) bool { return !linearizable(byEnd[i].done) })
		w.Violate(groupLinearizable, "partition %d: no order explains %+v", p, *byEnd[i])
	}
}
