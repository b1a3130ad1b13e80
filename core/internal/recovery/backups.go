package recovery

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxLoads is how many manifests a plan reads at a time.
const maxLoads = 32

// backupScan adds their backups to the groups of a plan.
type backupScan struct {
	service *Service
	choices []choice
	started int           // of the choices
	loading []loadingTask // in the order of the choices
	problem error         // of the first backup that could not be read
}

type loadingTask struct {
	choice   *choice
	manifest *manifest
}

// advance reports whether every backup was read or has failed.
func (b *backupScan) advance() bool {
	for {
		b.loading = slices.DeleteFunc(b.loading, b.finish)
		if b.started == len(b.choices) || len(b.loading) == maxLoads {
			return len(b.loading) == 0
		}
		for b.started < len(b.choices) && len(b.loading) < maxLoads {
			b.loading = append(b.loading, loadingTask{&b.choices[b.started], &manifest{}})
			b.started++
		}
	}
}

// finish reports whether a task has ended.
func (b *backupScan) finish(t loadingTask) bool {
	done, err := t.manifest.try(b.service, t.choice.loss.Group)
	if !done {
		return false
	}
	b.problem = cmp.Or(b.problem, err)
	t.choice.loss.WithoutStore = err != nil
	t.choice.addBackup(t.manifest)
	return true
}

// usesNode reports whether a node has to read a backup for the plan.
func (b *backupScan) usesNode(n model.NodeID) bool {
	return slices.ContainsFunc(b.choices, func(c choice) bool { return c.loss.Survivor == n })
}

// addBackup completes the loss as the survivor's node will.
func (c *choice) addBackup(saved *manifest) {
	c.hasBackup = saved.data != nil
	if saved.index > c.survivor.Applied {
		c.backupTime = saved.written
	}
	if c.loss.Kind != model.GroupPartition {
		c.loss.LastTime = c.survivor.LastTime
		if saved.index > c.survivor.LastIndex {
			c.loss.LastTime = saved.written
		}
		return
	}
	describeOffsets(&c.loss, c.survivor.ReplicaCopy, saved)
	c.damaged = slices.DeleteFunc(c.damaged, func(r call.DamagedRange) bool {
		return saved.start <= r.From && r.To <= saved.end
	})
}

// describeOffsets sets which messages a partition keeps of its survivor and its backup.
func describeOffsets(loss *call.Loss, own *call.ReplicaCopy, saved *manifest) {
	loss.Committed = max(own.Committed, saved.end)
	loss.End = own.End
	loss.LastTime = own.LastTime
	if !saved.agreesWithTail(own) {
		loss.End = saved.end
		loss.LastTime = saved.lastAppend
	}
	hasEvicted := own.Start < own.LocalStart
	if loss.WithoutStore && hasEvicted {
		loss.Committed = own.Start
	}
}
